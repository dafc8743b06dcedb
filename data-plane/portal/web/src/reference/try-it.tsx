// The form that sends a request to the API.
import { useState } from "preact/hooks";
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { messageOf, sentence } from "../client";
import { Link } from "../router";
import { usePortal } from "../state";
import { Badge, CodeBlock, CopyButton, Problem, type Tone } from "../widgets";
import { exampleOf, type OpenApi, type Operation } from "./openapi";
import { buildRequest, curlCommand, fieldsOf, send, type ApiResponse, type Field } from "./request";

/** The credentials that were typed since the page loaded, by API and field. They are never stored. */
const typedCredentials = new Map<string, string>();

export function statusTone(status: number): Tone {
  return status < 300 ? "success" : status < 400 ? "neutral" : status < 500 ? "warning" : "danger";
}

function initialBody(file: OpenApi, operation: Operation) {
  const [mediaType = "application/json", media] = Object.entries(operation.requestBody?.content ?? {})[0] ?? [];
  return { mediaType, text: media && mediaType.endsWith("json") ? JSON.stringify(exampleOf(file, media.schema, "request"), null, 2) : "" };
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
  const [values, setValues] = useState<Record<string, string>>({});
  const [body, setBody] = useState(() => (/^(get|head)$/.test(operation.method) ? { mediaType: "", text: "" } : initialBody(file, operation)));
  const [state, setState] = useState<{ busy?: boolean; response?: ApiResponse; error?: string }>({});
  const needsSignature = operation.credentials.some((credential) => credential.kind === "sigv4");
  const unavailable = api.tryItUnavailable || (needsSignature ? "this operation needs an AWS signature; call it with an SDK or Postman" : "");
  const valueOf = (field: Field) => values[field.id] ?? typedCredentials.get(`${api.apiId} ${field.id}`) ?? (field.credential === "key" ? newKey : undefined) ?? "";
  const placeholderOf = (field: Field) => (field.credential ? `YOUR_${field.credential === "key" ? "API_KEY" : "TOKEN"}` : valueOf(field));
  const curl = curlCommand(api, buildRequest(operation, placeholderOf, body));

  function change(field: Field, value: string) {
    if (field.credential) typedCredentials.set(`${api.apiId} ${field.id}`, value);
    setValues((old) => ({ ...old, [field.id]: value }));
  }
  async function submit(event: Event) {
    event.preventDefault();
    setState({ busy: true });
    setState(await send(api, buildRequest(operation, valueOf, body)).then((response) => ({ response }), (error) => ({ error: messageOf(error) })));
  }
  return (
    <section class="card try-it" aria-labelledby="try-it">
      <h2 id="try-it">Try it</h2>
      {unavailable && <p class="notice">{sentence(unavailable)}</p>}
      <form class="stack" onSubmit={submit}>
        {fieldsOf(operation)
          .filter((field) => !(unavailable && field.credential))
          .map((field) => (
            <div key={field.id} class="field">
              <label class="field">
                <span>
                  {field.label} {!field.credential && <span class="muted">{field.required ? `${field.in}, required` : field.in}</span>}
                </span>
                <input
                  type="text"
                  class={field.credential ? "secret" : undefined}
                  autocomplete="off"
                  spellcheck={false}
                  required={field.in === "path"}
                  value={valueOf(field)}
                  onInput={(event) => change(field, event.currentTarget.value)}
                />
              </label>
              {field.credential === "key" && hasSignIn && !valueOf(field) && (
                <span class="muted">
                  Create one under <Link to="/account">My keys</Link>.
                </span>
              )}
            </div>
          ))}
        {body.mediaType && (operation.requestBody || /^p/.test(operation.method)) && (
          <label class="field">
            <span>
              Body <span class="muted">{body.mediaType}</span>
            </span>
            <textarea class="mono" rows={7} spellcheck={false} value={body.text} onInput={(event) => setBody({ ...body, text: event.currentTarget.value })} />
          </label>
        )}
        {!unavailable && (
          <button class="primary" disabled={state.busy}>
            {state.busy ? "Sending…" : "Send request"}
          </button>
        )}
      </form>
      <Problem message={state.error} />
      <div role="status">{state.response && <Result response={state.response} />}</div>
      <div class="row">
        <h3 class="grow">curl</h3>
        <CopyButton text={curl} label="the curl command" />
      </div>
      <CodeBlock text={curl} label="curl command" />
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
