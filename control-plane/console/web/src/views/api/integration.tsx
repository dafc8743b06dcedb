// The backend of a method or a route. REST APIs and the other types name the same fields differently.
import type { JsonObject } from "@bufbuild/protobuf";
import { functionName, isFunctionUri, parseServiceUri, regionOf, serviceUri } from "../../api/arns";
import { useAll } from "../../api/documents";
import { Expressions, Items, Pairs } from "../../forms/composites";
import { Checkbox, Code, Numeric, Select, Text } from "../../forms/controls";
import { Field, rejectFields, useDraft } from "../../forms/form";
import { CredentialReference, FunctionReference, Reference, byName } from "../../forms/references";
import { Template } from "../../forms/templates";
import { getAt, isEqual } from "../../lib/json";
import { Dropdown, type Option } from "../../ui/basics";
import { HTTP_CACHE_KEYS } from "./backend/locations";
import { ProposedTemplate, ServiceFields, SubtypeField, SubtypeParameters } from "./backend/service";
import { SUBTYPES } from "./backend/service-actions";
import { HTTP_METHODS, type Protocol } from "./common";

/** The kinds of backend. A function and an AWS service can each have the stored type `AWS` or `AWS_PROXY`. */
const LABELS: Record<string, string> = {
  FUNCTION: "Function",
  HTTP_PROXY: "HTTP proxy",
  HTTP: "HTTP with mappings",
  SERVICE: "AWS service",
  MOCK: "Mock",
  AGGREGATE: "Aggregate of several calls",
};
const KINDS: Record<Protocol, string[]> = {
  REST: Object.keys(LABELS),
  HTTP: ["FUNCTION", "HTTP_PROXY", "SERVICE", "AGGREGATE"],
  WEBSOCKET: ["FUNCTION", "HTTP_PROXY", "HTTP", "SERVICE", "MOCK"],
};
const REST_NAMES = { type: "type", method: "httpMethod", uri: "uri", credentials: "credentials" };
const ROUTE_NAMES = { type: "integrationType", method: "integrationMethod", uri: "integrationUri", credentials: "credentialsArn" };
/** A mock takes its status from the template for the request's content type. Data nodes before release 0.3.0 ignore `$default`. */
const MOCK_TEMPLATES = Object.fromEntries(["$default", "application/json", "application/x-www-form-urlencoded", "text/plain"].map((type) => [type, '{"statusCode": 200}']));

export const CONTENT_HANDLING: Option[] = [["CONVERT_TO_BINARY", "Convert to binary"], ["CONVERT_TO_TEXT", "Convert to text"]];
export const PASSTHROUGH: Option[] = [["WHEN_NO_MATCH", "Pass it through"], ["WHEN_NO_TEMPLATES", "Pass it if there are none"], ["NEVER", "Reject it"]];

export const hasMappings = (type: string) => ["HTTP", "AWS", "MOCK"].includes(type);
const isHttp = (type: string) => type.startsWith("HTTP");

export function backendKind(type: string, uri = "", subtype = ""): string {
  if (!type.startsWith("AWS")) return type;
  return subtype || (type === "AWS" && uri && !isFunctionUri(uri)) ? "SERVICE" : "FUNCTION";
}

export const typeLabel = (type: string, uri?: string, subtype?: string) => LABELS[backendKind(type, uri, subtype)] ?? type;

/** Returns the function, the service's action or the URL that a URI names. */
export function backendName(uri = ""): string {
  const parts = parseServiceUri(uri);
  return functionName(uri) || (parts ? `${parts.service} ${parts.action}` : uri);
}

/** Rejects an edit of a method or a route's integration that would make every deployment of the API fail. */
export function validateBackend(draft: JsonObject, original: JsonObject = {}): void {
  const [scope, names] = draft.methodIntegration ? [["methodIntegration"], REST_NAMES] : [[], ROUTE_NAMES];
  const read = (document: JsonObject) => [names.type, names.uri, names.credentials].map((field) => String(getAt(document, [...scope, field]) ?? ""));
  const [type = "", uri = "", credentials] = read(draft);
  if (draft.integrationSubtype) {
    const empty = Object.entries(draft.requestParameters ?? {}).flatMap(([name, value]) => (value ? [] : [name]));
    return rejectFields({ requestParameters: empty.length > 0 && `Enter a value for ${empty.join(" and ")}.` });
  }
  if (type !== "AWS" || isEqual(read(draft), read(original)) || isFunctionUri(uri) || uri.includes("${")) return;
  const isService = Boolean(parseServiceUri(uri)?.service);
  rejectFields({
    [[...scope, names.uri].join(".")]: !isService && "This URI invokes neither a function nor a service's action. Choose the backend in the form.",
    [[...scope, names.credentials].join(".")]: isService && !credentials && "Choose the credential that signs the calls.",
  });
}

/** Returns the URI of a service that is yet to be chosen. */
const useBlankServiceUri = () => serviceUri(regionOf(useAll("account").data?.[0]), "", "action/");

function CallBackend() {
  const { text, set } = useDraft();
  const blankUri = useBlankServiceUri();
  const kind = backendKind(text("type"), text("uri"));
  return (
    <>
      <Select path="type" label="Type" fallback="HTTP" options={["HTTP", ["AWS_PROXY", "Function"], ["AWS", "AWS service"]]} onChange={(type) => set("uri", type === "AWS" ? blankUri : undefined)} />
      <Select path="httpMethod" label="HTTP method" none="Default" options={HTTP_METHODS.slice(0, -1)} />
      {kind === "FUNCTION" ? <FunctionReference path="uri" /> : kind === "SERVICE" ? <><ServiceFields path="uri" /><CredentialReference path="credentials" label="Credential" /></> : <Text path="uri" label="URL" required wide />}
    </>
  );
}

function Aggregation() {
  return (
    <>
      <Select path="aggregation.mode" label="Order of the calls" fallback="PARALLEL" options={[["PARALLEL", "In parallel"], ["SEQUENTIAL", "One at a time"]]} />
      <Items path="aggregation.calls" label="Calls" item="call">
        <Text path="name" label="Name" required hint="The key of its result in the response." />
        <CallBackend />
        <Checkbox path="optional" label="The request succeeds even if this call fails" wide />
        <Pairs path="requestParameters" label="Parameter mappings" item="mapping" />
      </Items>
      <Template path="aggregation.responseTemplate" label="Response template (optional)" />
    </>
  );
}

/** Returns functions that change an integration's kind or type, together with the fields that depend on it. */
function useBackendSwitch(protocol: Protocol) {
  const { get, text, set } = useDraft();
  const blankUri = useBlankServiceUri();
  const names = protocol === "REST" ? REST_NAMES : ROUTE_NAMES;
  const type = text(names.type);
  const setKind = (kind: string) => {
    if (!isHttp(kind) || !isHttp(type)) {
      if (get("integrationSubtype")) set("requestParameters", undefined);
      for (const field of [names.uri, names.credentials, "connectionType", "connectionId", "integrationSubtype"]) set(field, undefined);
      set(names.method, kind === "MOCK" || kind === "AGGREGATE" ? undefined : isHttp(kind) && protocol !== "WEBSOCKET" ? "ANY" : "POST");
    }
    set("aggregation", kind === "AGGREGATE" ? { calls: [{}] } : undefined);
    if (protocol === "HTTP") set("payloadFormatVersion", kind === "FUNCTION" ? "2.0" : "1.0");
    if (kind !== "SERVICE") return setType(kind === "FUNCTION" ? "AWS_PROXY" : kind);
    setType(protocol === "HTTP" ? "AWS_PROXY" : "AWS");
    if (protocol !== "HTTP") return set(names.uri, blankUri);
    set(names.method, undefined);
    set("integrationSubtype", "SQS-SendMessage");
    set("requestParameters", SUBTYPES["SQS-SendMessage"]);
  };
  const setType = (next: string) => {
    set(names.type, next);
    if (type === "MOCK" && isEqual(get("requestTemplates"), MOCK_TEMPLATES)) {
      for (const field of ["requestTemplates", "passthroughBehavior"]) set(field, undefined);
    }
    if (protocol !== "REST" || !hasMappings(next)) return;
    // Without a response mapping, these types can only fail.
    if (!get("integrationResponses")) set("integrationResponses", { 200: { statusCode: "200" } });
    if (next !== "MOCK" || get("requestTemplates")) return;
    set("requestTemplates", MOCK_TEMPLATES);
    // Passing a request through would fail with status 500.
    set("passthroughBehavior", "NEVER");
  };
  return { names, type, setKind, setType };
}

/** The type of an integration and the address of its backend. */
export function BackendFields({ protocol }: { protocol: Protocol }) {
  const { get, text, set } = useDraft();
  const { names, type, setKind, setType } = useBackendSwitch(protocol);
  const subtype = text("integrationSubtype");
  const kind = backendKind(type, text(names.uri), subtype);
  const httpMethod = <Select path={names.method} label="HTTP method of the backend" options={HTTP_METHODS} required />;
  const credential = <CredentialReference path={names.credentials} label="Credential" />;
  return (
    <>
      <Field path={names.type} label="Integration type">
        {(attributes) => <Dropdown {...attributes} required options={KINDS[protocol].map((known) => [known, typeLabel(known)])} value={kind} onChange={setKind} />}
      </Field>
      {kind === "FUNCTION" && <FunctionReference path={names.uri} />}
      {kind === "FUNCTION" && (protocol === "HTTP" ? <Select path="payloadFormatVersion" label="Payload format" options={["2.0", "1.0"]} /> : (
        <Field path="proxy" label="Lambda proxy integration" hint="The function receives the whole request and returns the whole response. Clear this to use mapping templates." inline wide>
          {(attributes) => <input {...attributes} type="checkbox" checked={type === "AWS_PROXY"} onChange={(event) => setType(event.currentTarget.checked ? "AWS_PROXY" : "AWS")} />}
        </Field>
      ))}
      {kind === "SERVICE" && subtype && <><SubtypeField />{credential}<SubtypeParameters /></>}
      {kind === "SERVICE" && !subtype && <><ServiceFields path={names.uri} />{httpMethod}{credential}<ProposedTemplate path={names.uri} byKey={protocol === "WEBSOCKET"} /></>}
      {isHttp(type) && (
        <>
          {httpMethod}
          <Reference kind="vpcLink" path="connectionId" label="VPC link" option={byName} none="None" onChange={(link) => set("connectionType", link ? "VPC_LINK" : undefined)} />
          <Text path={names.uri} label="Backend URL" placeholder="https://backend.example.com/pets" required wide />
        </>
      )}
      {type === "MOCK" && protocol === "REST" && get("integrationResponses.200") && (
        <Code path={["integrationResponses", "200", "responseTemplates", "application/json"]} label="Response body" language="velocity" hint="The JSON template for status 200. Headers and other statuses are in the method's Integration responses." />
      )}
      {type === "AGGREGATE" && <Aggregation />}
    </>
  );
}

/** Timeout, streaming and caching. */
export function TransportFields({ protocol }: { protocol: Protocol }) {
  const type = useDraft().text(protocol === "REST" ? "type" : "integrationType");
  return (
    <>
      <Numeric path="timeoutInMillis" label="Timeout in milliseconds" placeholder={protocol === "HTTP" ? "30000" : "29000"} />
      {protocol !== "WEBSOCKET" && type.endsWith("_PROXY") && <Select path="responseTransferMode" label="Response transfer" fallback="BUFFERED" options={[["BUFFERED", "Buffered"], ["STREAM", "Streamed"]]} />}
      {protocol !== "WEBSOCKET" && type.startsWith("HTTP") && <Select path="requestTransferMode" label="Request transfer" none="Default" options={[["BUFFERED", "Buffered"], ["STREAM", "Streamed"]]} />}
      {protocol !== "WEBSOCKET" && type === "HTTP_PROXY" && (
        <>
          <Select path="backendProtocol" label="Backend protocol" fallback="HTTP1" options={[["HTTP1", "HTTP/1.1"], ["HTTP2", "HTTP/2 (for gRPC)"]]} />
          <Checkbox path="webSocketPassthrough" label="Pass WebSocket upgrades through" wide />
        </>
      )}
      {protocol === "HTTP" && <Expressions path="cacheKeyParameters" label="Cache key" item="cache key parameter" locations={HTTP_CACHE_KEYS} />}
    </>
  );
}
