// The form that sends a request to the API, and the same request as code.
import { useState } from "preact/hooks";
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { messageOf, sentence } from "../client";
import { Link } from "../router";
import { usePortal } from "../state";
import { Badge, Choice, CodeBlock, CopyButton, Disclosure, Problem, type Tone } from "../widgets";
import { BodyInput, exampleText, FieldInput, HeaderInputs } from "./inputs";
import { examplesOf, mediaTypesOf, type OpenApi, type Operation } from "./openapi";
import { buildRequest, fieldsOf, send, type ApiRequest, type ApiResponse, type Field, type FieldValue } from "./request";
import { SAMPLES } from "./samples";

/** The credentials that were typed since the page loaded, by API and field. They are never stored. */
const typedCredentials = new Map<string, FieldValue>();
const PLACEHOLDERS: Record<string, string> = { key: "YOUR_API_KEY", basic: "YOUR_BASE64_CREDENTIALS" };
/** More optional parameters than this are collapsed. */
const OPTIONAL_MAX = 4;
let preferredLanguage = "curl";

export function statusTone(status: number): Tone {
  return status < 300 ? "success" : status < 400 ? "neutral" : status < 500 ? "warning" : "danger";
}

/** Returns the value of a key for this API that was created since the page loaded. */
function useNewKey(api: CatalogApi): string | undefined {
  const { catalog, account, keyValues } = usePortal();
  const plans = catalog.plans.filter((plan) => plan.stages.includes(`${api.apiId}/${api.stage}`));
  const subscriptions = account.value?.subscriptions.filter((one) => plans.some((plan) => plan.id === one.planId)) ?? [];
  const keys = subscriptions.flatMap((one) => one.keys).filter((key) => key.status === "ACTIVE");
  return keys.map((key) => keyValues.get(key.id)).find(Boolean);
}

export function TryIt({ api, file, operation }: { api: CatalogApi; file: OpenApi; operation: Operation }) {
  const { hasSignIn } = usePortal().catalog;
  const newKey = useNewKey(api);
  const mediaTypes = /^(get|head)$/.test(operation.method) ? [] : mediaTypesOf(operation.requestBody);
  const examples = (mediaType: string) => examplesOf(file, operation.requestBody, mediaType, "request");
  const initial = (mediaType: string): { mediaType: string; body: FieldValue } => ({ mediaType, body: examples(mediaType)[0]?.[1] ?? "" });
  const [{ mediaType, body }, setContent] = useState(() => initial(mediaTypes[0] ?? (/^p/.test(operation.method) ? "application/json" : "")));
  const [values, setValues] = useState<Record<string, FieldValue>>({});
  const [headers, setHeaders] = useState<[string, string][]>([]);
  const [state, setState] = useState<{ busy?: boolean; response?: ApiResponse; error?: string }>({});
  const unavailable = api.tryItUnavailable || unsupportedCredential(operation);
  const fields = fieldsOf(file, operation, mediaType);
  const optional = fields.filter((field) => !field.credential && !field.required);
  const collapsed = optional.length > OPTIONAL_MAX ? optional : [];
  const defaultOf = (field: Field) => (field.credential === "key" ? (newKey ?? "") : field.required ? exampleText(file, field) : "");
  const valueOf = (field: Field) => values[field.id] ?? typedCredentials.get(`${api.apiId} ${field.id}`) ?? defaultOf(field);
  const isInSample = (field: Field) => valueOf(field) || operation.alternatives[0]?.some((credential) => credential.label === field.label);
  const placeholderOf = (field: Field) => (field.credential && isInSample(field) ? (PLACEHOLDERS[field.credential] ?? "YOUR_TOKEN") : valueOf(field));

  function input(field: Field) {
    function change(value: FieldValue) {
      if (field.credential) typedCredentials.set(`${api.apiId} ${field.id}`, value);
      setValues((old) => ({ ...old, [field.id]: value }));
    }
    return <FieldInput key={field.id} file={file} field={field} value={valueOf(field)} onChange={change} />;
  }
  async function submit(event: Event) {
    event.preventDefault();
    if (unavailable) return;
    setState({ busy: true });
    const request = buildRequest(operation, fields, { valueOf, headers, mediaType, body });
    setState(await send(api, request).then((response) => ({ response }), (error) => ({ error: messageOf(error) })));
  }
  return (
    <>
      <section class="card try-it" aria-labelledby="try-it">
        <h2 id="try-it">Try it</h2>
        {unavailable && <p class="notice">{sentence(unavailable)}</p>}
        <form class="stack" onSubmit={submit}>
          {!unavailable && fields.filter((field) => field.credential).map(input)}
          {!unavailable && hasSignIn && fields.some((field) => field.credential === "key" && !valueOf(field)) && <p class="muted">Create a key under <Link to="/account">My keys</Link>.</p>}
          {mediaTypes.length > 1 && (
            <label class="field inline">
              <span>Content type</span>
              <select value={mediaType} onChange={(event) => setContent(initial(event.currentTarget.value))}>{mediaTypes.map((one) => <option>{one}</option>)}</select>
            </label>
          )}
          {fields.filter((field) => !field.credential && !collapsed.includes(field)).map(input)}
          {collapsed.length > 0 && <Disclosure label={`${collapsed.length} optional parameters`}>{() => <div class="stack">{collapsed.map(input)}</div>}</Disclosure>}
          {mediaType && !fields.some((field) => field.in === "form") && (
            <BodyInput key={mediaType} mediaType={mediaType} examples={examples(mediaType)} value={body} onChange={(value) => setContent({ mediaType, body: value })} />
          )}
          <HeaderInputs value={headers} onChange={setHeaders} />
          <div class="row">
            {!unavailable && <button class="primary grow" disabled={state.busy}>{state.busy ? "Sending…" : "Send request"}</button>}
            <button type="button" onClick={() => setHeaders([...headers, ["", ""]])}>Add header</button>
          </div>
        </form>
        <Problem message={state.error} />
        <div role="status">{state.response && <Result response={state.response} />}</div>
      </section>
      <Sample api={api} request={buildRequest(operation, fields, { valueOf: placeholderOf, headers, mediaType, body })} />
    </>
  );
}

/** Returns why the portal cannot send the operation's credentials, or "" if it can. */
function unsupportedCredential({ credentials, alternatives }: Operation): string {
  if (credentials.some((credential) => credential.kind === "sigv4")) return "this operation needs an AWS signature; call it with an SDK or Postman";
  const needsCookie = alternatives.length > 0 && alternatives.every((all) => all.some((credential) => credential.in === "cookie"));
  return needsCookie ? "this operation needs a cookie, which the portal cannot send" : "";
}

function Sample({ api, request }: { api: CatalogApi; request: ApiRequest }) {
  const [language, setLanguage] = useState(preferredLanguage);
  const text = SAMPLES.get(language)?.(api.url + request.target, request) ?? "";
  return (
    <section class="card sample">
      <div class="row">
        <h2 class="grow">Request</h2>
        <Choice label="Language" options={[...SAMPLES.keys()]} value={language} onChange={(chosen) => setLanguage((preferredLanguage = chosen))} />
        <CopyButton text={text} label="the sample" />
      </div>
      <CodeBlock text={text} label="Request sample" />
    </section>
  );
}

function Result({ response }: { response: ApiResponse }) {
  return (
    <div class="stack">
      <div class="row">
        <h3>Response</h3>
        <Badge tone={statusTone(response.status)}>{response.status}</Badge>
        <span class="muted">{response.milliseconds} ms</span>
      </div>
      {response.body ? <CodeBlock text={response.body} label="Response body" /> : <p class="muted">The response has no body.</p>}
      {response.headers && (
        <details>
          <summary>Headers</summary>
          <CodeBlock text={response.headers} label="Response headers" />
        </details>
      )}
    </div>
  );
}
