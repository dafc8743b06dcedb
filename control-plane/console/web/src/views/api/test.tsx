// Sends a test request through the pipeline and shows each phase.
import type { JsonObject } from "@bufbuild/protobuf";
import { Apis, type MatchRouteReply, type TestMethodReply, type TestStep } from "@gen/admin/v1/api_pb";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { FlaskConical, Play } from "lucide";
import { useState } from "preact/hooks";
import { call } from "../../api/rpc";
import { canWrite } from "../../api/session";
import { Pairs } from "../../forms/composites";
import { Checkbox, Code, Select, Text } from "../../forms/controls";
import { Form, RemainingError, Section, rejectFields } from "../../forms/form";
import { Reference } from "../../forms/references";
import { capitalize, indented, microseconds } from "../../lib/format";
import { useAction } from "../../lib/query";
import { setParameters, useRoute } from "../../lib/router";
import { Badge, Button, Card, Facts, Notice, Pre, StatusBadge } from "../../ui/basics";
import { Empty } from "../../ui/states";
import { HTTP_METHODS, protocolOf, type ApiProps } from "./common";

const PHASES: Record<string, string> = { map_request: "Map the request", map_response: "Map the response" };
const STEPS: Record<string, string> = { answer: "Response", refused: "Rejected" };

const phaseLabel = (phase: string) => PHASES[phase] ?? capitalize(phase);

/** Groups consecutive steps of the same phase. */
function byPhase(steps: TestStep[]): TestStep[][] {
  const groups: TestStep[][] = [];
  for (const step of steps) {
    const last = groups.at(-1);
    if (last?.[0]?.phase === step.phase) last.push(step);
    else groups.push([step]);
  }
  return groups;
}

function Phase({ steps }: { steps: TestStep[] }) {
  const isRejected = steps.some((step) => step.what === "refused");
  return (
    <li class={isRejected ? "rejected" : ""}>
      <div class="row"><h3>{phaseLabel(steps[0]?.phase ?? "")}</h3>{isRejected && <Badge tone="danger">Rejected</Badge>}<span class="hint">after {microseconds(steps.at(-1)?.atUs)}</span></div>
      {steps.map((step) => (
        <div class="field">
          <span class="hint">{STEPS[step.what] ?? capitalize(step.what)}</span>
          <Pre>{indented(step.text)}</Pre>
          {Object.keys(step.fields).length > 0 && <Facts entries={step.fields} />}
        </div>
      ))}
    </li>
  );
}

function TestResult({ reply }: { reply: TestMethodReply }) {
  const rejection = reply.steps.findLast((step) => step.what === "refused");
  return (
    <>
      <Card title="Response" actions={<><span class="muted">{microseconds(reply.latencyUs)}</span><StatusBadge status={reply.status} /></>}>
        {rejection && <Notice tone="warning"><strong>Rejected in the phase “{phaseLabel(rejection.phase)}”.</strong> {capitalize(rejection.text)}</Notice>}
        <Pre>{indented(new TextDecoder().decode(reply.body)) || "(no body)"}</Pre>
        {reply.cut && <p class="hint">The body is truncated.</p>}
        <details><summary>Headers</summary><Pre>{reply.headers.map(({ name, value }) => `${name}: ${value}`).join("\n")}</Pre></details>
      </Card>
      <Card title="Phases"><ol class="phases">{byPhase(reply.steps).map((steps) => <Phase steps={steps} />)}</ol></Card>
    </>
  );
}

function MatchResult({ reply }: { reply: MatchRouteReply }) {
  return reply.items.map(({ route, reason, authorizer, pathParameters, percentTraffic }) => (
    <Card title={percentTraffic === undefined ? "Matching route" : "Matching route of the canary"}>
      {reason && <Notice tone="warning">{capitalize(reason)}</Notice>}
      {route && <Facts entries={{ Route: <code>{route.routeKey || `${route.httpMethod} ${route.path}`}</code>, Integration: route.integrationType, Backend: route.uri, Authorizer: authorizer, ...Object.fromEntries(Object.entries(pathParameters).map(([name, value]) => [`{${name}}`, value])) }} />}
    </Card>
  ));
}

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

export function Test({ api }: ApiProps) {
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
      </Form>
      <div class="stack" aria-live="polite">
        <RemainingError error={action.error} />
        {reply ? ("steps" in reply ? <TestResult reply={reply} /> : <MatchResult reply={reply} />) : !action.error && (
          <Card><Empty icon={FlaskConical} title="No result yet">Send a test to see what the gateway does with it.</Empty></Card>
        )}
      </div>
    </div>
  );
}
