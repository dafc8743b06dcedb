// The result of a test request.
import type { MatchRouteReply, TestMethodReply, TestStep } from "@gen/admin/v1/api_pb";
import { capitalize, indented, microseconds, phaseName } from "../../../lib/format";
import { Badge, Card, Facts, Notice, Pre, StatusBadge } from "../../../ui/basics";

const STEPS: Record<string, string> = { answer: "Response", refused: "Rejected" };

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

/** Indents the JSON in a step's text, which may follow a request line and headers. */
function formatted(text: string): string {
  const start = text.search(/^[[{]/m);
  return start < 0 ? text : text.slice(0, start) + indented(text.slice(start));
}

/** Replaces a function's event in the later steps that repeat it. */
function withoutRepeats(steps: TestStep[]): TestStep[] {
  const event = steps.find((step) => step.what === "event");
  return steps.map((step) => (event?.text && step.what === "request" ? { ...step, text: step.text.replace(event.text, "(the event)") } : step));
}

export function Steps({ steps }: { steps: TestStep[] }) {
  return steps.map((step) => (
    <div class="field">
      <span class="hint">{STEPS[step.what] ?? capitalize(step.what)}</span>
      <Pre>{formatted(step.text)}</Pre>
      {Object.keys(step.fields).length > 0 && <Facts entries={step.fields} />}
    </div>
  ));
}

function Phase({ steps }: { steps: TestStep[] }) {
  const isRejected = steps.some((step) => step.what === "refused");
  return (
    <li class={isRejected ? "rejected" : ""}>
      <details open={isRejected}>
        <summary><strong>{phaseName(steps[0]?.phase ?? "")}</strong> {isRejected && <Badge tone="danger">Rejected</Badge>} <span class="hint">after {microseconds(steps.at(-1)?.atUs)}</span></summary>
        <div class="stack"><Steps steps={steps} /></div>
      </details>
    </li>
  );
}

export function TestResult({ reply }: { reply: TestMethodReply }) {
  const rejection = reply.steps.findLast((step) => step.what === "refused");
  return (
    <>
      <Card title="Response" actions={<><span class="muted">{microseconds(reply.latencyUs)}</span><StatusBadge status={reply.status} /></>}>
        {rejection && <Notice tone="warning"><strong>Rejected in the phase “{phaseName(rejection.phase)}”.</strong> {capitalize(rejection.text)}</Notice>}
        <Pre>{indented(new TextDecoder().decode(reply.body)) || "(no body)"}</Pre>
        {reply.cut && <p class="hint">The body is truncated.</p>}
        <details><summary>Headers</summary><Pre>{reply.headers.map(({ name, value }) => `${name}: ${value}`).join("\n")}</Pre></details>
      </Card>
      <Card title="Phases"><ol class="phases">{byPhase(withoutRepeats(reply.steps)).map((steps) => <Phase steps={steps} />)}</ol></Card>
    </>
  );
}

export function MatchResult({ reply }: { reply: MatchRouteReply }) {
  return reply.items.map(({ route, reason, authorizer, pathParameters, percentTraffic }) => (
    <Card title={percentTraffic === undefined ? "Matching route" : "Matching route of the canary"}>
      {reason && <Notice tone="warning">{capitalize(reason)}</Notice>}
      {route && <Facts entries={{ Route: <code>{route.routeKey || `${route.httpMethod} ${route.path}`}</code>, Integration: route.integrationType, Backend: route.uri, Authorizer: authorizer, ...Object.fromEntries(Object.entries(pathParameters).map(([name, value]) => [`{${name}}`, value])) }} />}
    </Card>
  ));
}
