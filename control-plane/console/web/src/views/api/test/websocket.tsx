// Connects the browser to a deployed stage of a WebSocket API, as a client would.
import type { JsonObject } from "@bufbuild/protobuf";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { Plug, Rocket, Send, Unplug } from "lucide";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useAll } from "../../../api/documents";
import { useInvokeUrl } from "../../../api/gateway";
import { useRoutes } from "../../../api/routes";
import { Pairs } from "../../../forms/composites";
import { Code, Select, Text } from "../../../forms/controls";
import { Form, RemainingError, Section, rejectFields } from "../../../forms/form";
import { indented, plural, timestamp } from "../../../lib/format";
import { setAt } from "../../../lib/json";
import { useAction } from "../../../lib/query";
import { href } from "../../../lib/router";
import { Badge, Button, Card, Pre } from "../../../ui/basics";
import { Empty, Loaded } from "../../../ui/states";

const ENTRIES_MAX = 200;
const TEXT_CHARS_MAX = 32_768;
const TONES = { Connected: "success", Sent: "accent", Received: "violet", Closed: "neutral", Failed: "danger" } as const;

interface Entry {
  event: keyof typeof TONES;
  text: string;
  time: number;
}

function useConnection() {
  const socket = useRef<WebSocket | undefined>(undefined);
  const [state, setState] = useState<"closed" | "connecting" | "open">("closed");
  const [entries, setEntries] = useState<Entry[]>([]);
  const record = (event: Entry["event"], whole: string) => {
    const text = whole.length > TEXT_CHARS_MAX ? `${whole.slice(0, TEXT_CHARS_MAX)}… (truncated)` : indented(whole);
    setEntries((earlier) => [...earlier.slice(1 - ENTRIES_MAX), { event, text, time: Date.now() }]);
  };
  const connect = (url: URL, protocols: string[]) => {
    const opened = (socket.current = new WebSocket(url, protocols));
    let isAccepted = false;
    setState("connecting");
    opened.onopen = () => {
      isAccepted = true;
      setState("open");
      // The query string may contain a token.
      record("Connected", `${url.origin}${url.pathname} ${opened.protocol}`);
    };
    opened.onmessage = ({ data }: MessageEvent<string | Blob>) => record("Received", typeof data === "string" ? data : `(${plural(data.size, "byte")} of binary data)`);
    opened.onclose = ({ code, reason }) => {
      setState("closed");
      if (isAccepted) record("Closed", `Code ${code} ${reason}`);
      else record("Failed", "The handshake failed. Either the gateway rejected it, or this browser cannot reach the URL or does not trust its certificate.");
    };
  };
  const send = (text: string) => {
    socket.current?.send(text);
    record("Sent", text);
  };
  const close = () => socket.current?.close(1000);
  useEffect(() => close, []);
  return { state, entries, connect, send, close, clear: () => setEntries([]) };
}

function Transcript({ apiId, entries, onClear }: { apiId: string; entries: Entry[]; onClear: () => void }) {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void element.current?.scrollTo(0, element.current.scrollHeight), [entries]);
  if (entries.length === 0) return <Card><Empty icon={Plug} title="No messages yet">Messages in both directions appear here, including those that a backend posts to the connection.</Empty></Card>;
  return (
    <Card title="Messages" actions={<Button onClick={onClear}>Clear</Button>}>
      <div ref={element} class="transcript" role="log" aria-label="Messages" tabIndex={0}>
        {entries.map(({ event, text, time }) => (
          <div class="field">
            <div class="row"><Badge tone={TONES[event]}>{event}</Badge><span class="hint">{timestamp(time)}</span></div>
            {event === "Failed" ? <p>{text} <a href={href(["apis", apiId, "errors"])}>See the API's errors</a></p> : <Pre>{text}</Pre>}
          </div>
        ))}
      </div>
    </Card>
  );
}

/** Returns a message that selects a route, if the selection expression is a field of the body. */
function sampleMessage({ routeSelectionExpression = "" }: RestApi, routeKey: string): string {
  return JSON.stringify(setAt({}, (/request\.body\.([\w.]+)/.exec(routeSelectionExpression)?.[1] ?? "action").split("."), routeKey));
}

function Client({ api, stages }: { api: RestApi; stages: string[] }) {
  const [draft, setDraft] = useState<JsonObject>({ stageName: stages[0] ?? "", message: sampleMessage(api, "hello") });
  const [stageUrl, urlHint] = useInvokeUrl({ apiId: api.id, stageName: String(draft.stageName) });
  const routeKeys = useRoutes(api.id).map(({ routeKey }) => routeKey).filter((key) => !key.startsWith("$"));
  const [connection, action] = [useConnection(), useAction()];
  const isClosed = connection.state === "closed";
  const connect = async () => {
    const address = String(draft.url ?? stageUrl);
    rejectFields({ url: !(/^wss?:\/\//.test(address) && URL.canParse(address)) && "Enter a URL that starts with ws:// or wss://." });
    const url = new URL(address);
    for (const [name, value] of Object.entries(draft.query ?? {})) url.searchParams.append(name, String(value));
    connection.connect(url, String(draft.protocols ?? "").split(/[\s,]+/).filter(Boolean));
  };
  return (
    <div class="halves">
      <Form draft={draft} setDraft={setDraft} error={action.error} onSubmit={() => isClosed && action.run(connect)}>
        {isClosed ? (
          <Section title="Connection" description="Your browser connects to the deployed stage, so authorization and limits apply. Browsers cannot add headers to a handshake.">
            <Select path="stageName" label="Stage" options={stages} />
            <Text path="protocols" label="Subprotocols" placeholder="None" />
            <Text path="url" label="URL" placeholder={stageUrl} required={Boolean(urlHint)} hint={urlHint ?? "Enter another URL to use a custom domain."} wide />
            <Pairs path="query" label="Query string" item="parameter" />
            <div class="wide stack"><RemainingError error={action.error} /><div><Button submit variant="primary" icon={Plug} disabled={!stageUrl && !draft.url}>Connect</Button></div></div>
          </Section>
        ) : (
          <Section title={connection.state === "open" ? "Send a message" : "Connecting…"}>
            {routeKeys.length > 0 && <Select path="route" label="Sample for a route" options={routeKeys} onChange={(key) => setDraft((current) => ({ ...current, message: sampleMessage(api, key) }))} />}
            <Code path="message" label="Message" language="json" />
            <div class="wide row">
              <Button variant="primary" icon={Send} disabled={connection.state !== "open"} onClick={() => connection.send(String(draft.message ?? ""))}>Send</Button>
              <Button icon={Unplug} onClick={connection.close}>Disconnect</Button>
            </div>
          </Section>
        )}
      </Form>
      <Transcript apiId={api.id} entries={connection.entries} onClear={connection.clear} />
    </div>
  );
}

export function LiveTest({ api }: { api: RestApi }) {
  return (
    <Loaded query={useAll("stage", [api.id])}>
      {(stages) => stages.length > 0 ? <Client api={api} stages={stages.map(({ stageName }) => stageName)} /> : (
        <Card><Empty icon={Rocket} title="A connection needs a stage" action={<Button href={href(["apis", api.id, "deploy"])}>Deploy the API</Button>} /></Card>
      )}
    </Loaded>
  );
}
