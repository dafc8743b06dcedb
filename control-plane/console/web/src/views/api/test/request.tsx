// Sends a test request through the pipeline and shows each phase.
import type { JsonObject } from "@bufbuild/protobuf";
import { Apis, type MatchRouteReply, type TestMethodReply } from "@gen/admin/v1/api_pb";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { FlaskConical, Play } from "lucide";
import { useState } from "preact/hooks";
import { call } from "../../../api/rpc";
import { canWrite } from "../../../api/session";
import { Pairs } from "../../../forms/composites";
import { Checkbox, Code, Select, Text } from "../../../forms/controls";
import { Form, RemainingError, Section, rejectFields } from "../../../forms/form";
import { Reference } from "../../../forms/references";
import { useAction } from "../../../lib/query";
import { setParameters, useParameter, useRoute } from "../../../lib/router";
import { Button, Card, Segmented } from "../../../ui/basics";
import { Empty } from "../../../ui/states";
import { HTTP_METHODS, protocolOf, type ApiProps } from "../common";
import { AuthorizerTest } from "./authorizer";
import { MatchResult, TestResult } from "./result";
import { LiveTest } from "./websocket";

const LIVE = "Live connection";

/** Viewers and WebSocket APIs get only the routing decision, for which no backend is called. */
function send(api: RestApi, draft: JsonObject, callsBackend: boolean) {
  const body = String(draft.body ?? "");
  const target = { apiId: api.id, stageName: draft.stageName?.toString() };
  if (protocolOf(api) === "WEBSOCKET") return call(Apis.method.matchRoute, { ...target, message: body });
  const request = { ...target, httpMethod: String(draft.httpMethod), path: String(draft.path) };
  const placeholders = request.path.split("?")[0]?.match(/\{[^{}/]+\}/g);
  rejectFields({ path: placeholders?.length ? `Replace ${placeholders.join(" and ")} with a value.` : undefined });
  setParameters({ method: request.httpMethod, path: request.path });
  if (!callsBackend) return call(Apis.method.matchRoute, request);
  return call(Apis.method.testMethod, {
    ...request,
    headers: Object.entries(draft.headers ?? {}).map(([name, value]) => ({ name, value: String(value) })),
    body: new TextEncoder().encode(["GET", "HEAD"].includes(request.httpMethod) ? "" : body),
    stageVariables: (draft.stageVariables ?? {}) as Record<string, string>,
    asClient: Boolean(draft.stageName && draft.asClient),
  });
}

function RequestTest({ api }: { api: RestApi }) {
  const { query } = useRoute();
  const isWebSocket = protocolOf(api) === "WEBSOCKET";
  const callsBackend = canWrite() && !isWebSocket;
  const [draft, setDraft] = useState<JsonObject>({ httpMethod: query.get("method") ?? "GET", path: query.get("path") ?? "/", body: isWebSocket ? '{"action": "hello"}' : "" });
  const [reply, setReply] = useState<TestMethodReply | MatchRouteReply>();
  const action = useAction();
  const submit = async () => {
    setReply(undefined);
    setReply(await send(api, draft, callsBackend));
  };
  return (
    <div class="halves">
      <Form draft={draft} setDraft={setDraft} error={action.error} onSubmit={() => action.run(submit)}>
        <Section title={isWebSocket ? "Message" : "Request"} description={callsBackend ? "The test calls the real backend. It skips authorization, API keys and limits, unless you select a deployed version and apply them." : "The test shows which route matches. It calls no backend."}>
          <Reference kind="stage" parent={[api.id]} path="stageName" label="Version" option={(stage) => [stage.stageName, `As deployed to ${stage.stageName}`]} none="The current definition" />
          {!isWebSocket && <Select path="httpMethod" label="HTTP method" options={HTTP_METHODS.slice(0, -1)} />}
          {!isWebSocket && <Text path="path" label="Path and query string" placeholder="/pets/7?color=red" required wide hint="Replace each path parameter, such as {id}, with a value." />}
          {callsBackend && <Pairs path="headers" label="Headers" item="header" />}
          {(isWebSocket || (callsBackend && !["GET", "HEAD"].includes(String(draft.httpMethod)))) && <Code path="body" label="Body" language="json" />}
          {callsBackend && <Pairs path="stageVariables" label="Stage variables" item="variable" />}
          {callsBackend && draft.stageName && <Checkbox path="asClient" label="Apply authorization, API keys and limits" wide />}
          <div class="wide"><Button submit variant="primary" icon={Play} busy={action.busy}>Send</Button></div>
        </Section>
        <RemainingError error={action.error} />
      </Form>
      <div class="stack" aria-live="polite">
        {reply ? ("steps" in reply ? <TestResult reply={reply} /> : <MatchResult reply={reply} />) : (
          <Card><Empty icon={FlaskConical} title="No result yet">Send a test to see what the gateway does with it.</Empty></Card>
        )}
      </div>
    </div>
  );
}

export function Test({ api }: ApiProps) {
  const [[authorizerId], [mode, setMode]] = [useParameter("authorizer"), useParameter("mode", LIVE)];
  if (authorizerId && canWrite()) return <AuthorizerTest key={authorizerId} apiId={api.id} authorizerId={authorizerId} />;
  if (protocolOf(api) !== "WEBSOCKET" || !canWrite()) return <RequestTest api={api} />;
  return (
    <>
      <div><Segmented label="Kind of test" options={[LIVE, "Route selection"]} value={mode} onChange={setMode} /></div>
      {mode === LIVE ? <LiveTest api={api} /> : <RequestTest api={api} />}
    </>
  );
}
