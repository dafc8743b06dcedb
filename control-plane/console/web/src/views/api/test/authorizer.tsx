// Runs one authorizer of a REST API, without a method or a backend.
import type { JsonObject } from "@bufbuild/protobuf";
import { Apis, type TestMethodReply } from "@gen/admin/v1/api_pb";
import { FlaskConical, Play } from "lucide";
import { useState } from "preact/hooks";
import { useItem } from "../../../api/documents";
import { call } from "../../../api/rpc";
import { Pairs } from "../../../forms/composites";
import { Select, Text } from "../../../forms/controls";
import { Form, RemainingError, Section } from "../../../forms/form";
import { useAction } from "../../../lib/query";
import { Badge, Button, Card, StatusBadge } from "../../../ui/basics";
import { Empty, Loaded } from "../../../ui/states";
import { HTTP_METHODS } from "../common";
import { Steps } from "./result";

interface Target {
  apiId: string;
  authorizerId: string;
}

function TestForm({ target, name, identitySource }: { target: Target; name: string; identitySource: string }) {
  const names = [...identitySource.matchAll(/header\.([^,\s]+)/g)].map(([, header = ""]) => header);
  const [draft, setDraft] = useState<JsonObject>({ httpMethod: "GET", path: "/", headers: Object.fromEntries(names.map((header) => [header, ""])) });
  const [reply, setReply] = useState<TestMethodReply>();
  const action = useAction();
  const submit = async () => {
    const headers = Object.entries(draft.headers ?? {}).map(([header, value]) => ({ name: header, value: String(value) }));
    const stageVariables = (draft.stageVariables ?? {}) as Record<string, string>;
    setReply(undefined);
    setReply(await call(Apis.method.testMethod, { ...target, httpMethod: String(draft.httpMethod), path: String(draft.path), headers, stageVariables }));
  };
  const isRejected = reply?.steps.some((step) => step.what === "refused");
  return (
    <div class="halves">
      <Form draft={draft} setDraft={setDraft} error={action.error} onSubmit={() => action.run(submit)}>
        <Section title={`Test the authorizer ${name}`} description="The test uses the saved authorizer, and calls no backend.">
          <Select path="httpMethod" label="HTTP method" options={HTTP_METHODS.slice(0, -1)} />
          <Text path="path" label="Path and query string" required />
          <Pairs path="headers" label="Headers" item="header" />
          <Pairs path="stageVariables" label="Stage variables" item="variable" />
          <div class="wide stack"><RemainingError error={action.error} /><div><Button submit variant="primary" icon={Play} busy={action.busy}>Send</Button></div></div>
        </Section>
      </Form>
      <div aria-live="polite">
        {reply ? (
          <Card title="Decision" actions={isRejected || reply.status !== 200 ? <><Badge tone="danger">Not allowed</Badge><StatusBadge status={reply.status} /></> : <Badge tone="success">Allowed</Badge>}>
            <Steps steps={reply.steps.filter((step) => step.phase === "authorize" || step.what === "refused")} />
          </Card>
        ) : <Card><Empty icon={FlaskConical} title="No result yet">Send a credential to see the authorizer's decision.</Empty></Card>}
      </div>
    </div>
  );
}

export function AuthorizerTest(target: Target) {
  return <Loaded query={useItem("authorizer", [target.apiId, target.authorizerId])}>{({ value }) => <TestForm target={target} name={value.name} identitySource={value.identitySource ?? ""} />}</Loaded>;
}
