// Enables CORS on a resource of a REST API, as AWS's console does.
import type { JsonObject } from "@bufbuild/protobuf";
import { Globe } from "lucide";
import { change, listAll, put, toDraft, useAll, type Item } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import { Checkbox, Text } from "../../forms/controls";
import { rejectFields } from "../../forms/form";
import { setAt, type Value } from "../../lib/json";
import { notify } from "../../ui/toasts";
import { HTTP_METHODS } from "./common";
import { hasMappings } from "./integration";

type Method = Item<"method">;

/** The header of each field, without `Access-Control-`. */
const HEADERS = { origin: "Allow-Origin", allowMethods: "Allow-Methods", allowHeaders: "Allow-Headers", maxAge: "Max-Age" };
const GATEWAY_RESPONSES = ["DEFAULT_4XX", "DEFAULT_5XX"];
const GATEWAY_ORIGIN = "gatewayresponse.header.Access-Control-Allow-Origin";
const NAME_LIST = /^\s*[\w*.-]+(\s*,\s*[\w*.-]+)*\s*$/;

/** Returns the constant headers of the resource's preflight response by field, if it allows an origin. */
function currentValues(methods: Method[]): JsonObject | undefined {
  const responses = methods.find(({ value }) => value.httpMethod === "OPTIONS")?.value.methodIntegration?.integrationResponses ?? {};
  const parameters = Object.values(responses).flatMap((response) => Object.entries(response.responseParameters));
  const constant = (name: string) => parameters.find(([key]) => key.toLowerCase() === `method.response.header.access-control-${name.toLowerCase()}`)?.[1].match(/^'(.+)'$/)?.[1];
  const values = Object.entries(HEADERS).reduce<Value>((all, [field, name]) => setAt(all, [field], constant(name)), {}) as JsonObject;
  return values.origin ? values : undefined;
}

/** Browsers compare the header with their origin character by character. */
function originProblem(origin: string): string | undefined {
  if (origin === "*") return undefined;
  if (/\S[\s,]+\S/.test(origin)) return "Enter one origin or *. Browsers do not accept a list.";
  if (origin.includes("*")) return "Enter one origin, or * alone. Browsers do not accept a pattern.";
  const url = URL.canParse(origin) ? new URL(origin) : undefined;
  if (!url?.host) return "Enter a scheme and a host, such as https://app.example.com.";
  const exact = `${url.protocol}//${url.host}`;
  return origin === exact ? undefined : `Enter ${exact}, as browsers send it: without a path or a trailing slash.`;
}

function validate({ origin, allowMethods, allowHeaders, maxAge }: JsonObject) {
  rejectFields({
    origin: originProblem(String(origin)),
    allowMethods: !NAME_LIST.test(String(allowMethods)) && "Separate the methods with commas, such as GET,POST.",
    allowHeaders: allowHeaders !== undefined && !NAME_LIST.test(String(allowHeaders)) && "Separate the header names with commas, such as Content-Type,X-Api-Key.",
    maxAge: maxAge !== undefined && !/^\d+$/.test(String(maxAge)) && "Enter a whole number of seconds, such as 600.",
  });
}

/** Adds the origin to the selected gateway responses, and removes it from those that the user has deselected. */
async function gatewayOperations(apiId: string, initial: JsonObject, values: JsonObject) {
  const stored = await listAll("gatewayResponse", [apiId]);
  return GATEWAY_RESPONSES.filter((type) => values[type] || initial[type]).map((responseType) => {
    const item = stored.find(({ value }) => value.responseType === responseType);
    const draft = item ? toDraft("gatewayResponse", item.value) : { apiId, responseType };
    const origin = values[responseType] ? `'${String(values.origin)}'` : undefined;
    return put("gatewayResponse", setAt(draft, ["responseParameters", GATEWAY_ORIGIN], origin) as JsonObject, "any");
  });
}

/** Declares constant headers in a method's response and maps them. */
function withHeaders(method: Value, status: string, headers: Record<string, Value>): JsonObject {
  const responses = [["methodResponses", status], ["methodIntegration", "integrationResponses", status]] as const;
  let result = responses.reduce((draft, path) => setAt(draft, [...path, "statusCode"], status), method);
  for (const [name, value] of Object.entries(headers)) {
    const parameter = ["responseParameters", `method.response.header.Access-Control-${name}`];
    result = setAt(result, [...responses[0], ...parameter], value === undefined ? undefined : false);
    result = setAt(result, [...responses[1], ...parameter], value === undefined ? undefined : `'${String(value)}'`);
  }
  return result as JsonObject;
}

function methodOperations(key: JsonObject, methods: Method[], values: JsonObject) {
  const mock = { type: "MOCK", requestTemplates: { "application/json": '{"statusCode": 200}' }, contentHandling: "CONVERT_TO_TEXT" };
  const headers = Object.fromEntries(Object.entries(HEADERS).map(([field, name]) => [name, values[field]]));
  const preflight = withHeaders({ ...key, httpMethod: "OPTIONS", authorizationType: "NONE", methodIntegration: mock }, "200", headers);
  const mapped = methods.filter(({ value }) => value.httpMethod !== "OPTIONS" && hasMappings(value.methodIntegration?.type ?? ""));
  const updated = mapped.map(({ value }) =>
    Object.keys(value.methodIntegration?.integrationResponses ?? {}).reduce((draft, status) => withHeaders(draft, status, { [HEADERS.origin]: values.origin }), toDraft("method", value)),
  );
  // All documents of an API share one version, so the first operation checks it for all.
  const version = methods.find(({ value }) => value.httpMethod === "OPTIONS")?.version ?? 0n;
  const operations = [...updated.map((draft) => ({ draft, version: methods[0]?.version })), { draft: preflight, version }];
  return operations.map(({ draft, version }, index) => put("method", draft, index === 0 || version === 0n ? version : "any"));
}

export function EnableCors({ apiId, resourceId, methods }: { apiId: string; resourceId: string; methods: Method[] }) {
  const gatewayResponses = useAll("gatewayResponse", [apiId]);
  if (!gatewayResponses.data && !gatewayResponses.error) return null;
  const verbs = methods.map(({ value }) => value.httpMethod);
  const allowed = verbs.includes("ANY") ? HTTP_METHODS.slice(0, -1) : [...new Set([...verbs, "OPTIONS"])];
  const proxies = methods.filter(({ value }) => value.httpMethod !== "OPTIONS" && !hasMappings(value.methodIntegration?.type ?? "")).map(({ value }) => value.httpMethod);
  const description = [
    `This ${verbs.includes("OPTIONS") ? "replaces the" : "adds an"} OPTIONS method for preflight requests, and adds Access-Control-Allow-Origin to mapped responses.`,
    proxies.length > 0 ? `The backend of ${proxies.join(", ")} must return that header itself.` : "",
  ];
  const current = currentValues(methods);
  const covered = gatewayResponses.data?.filter((response) => current && response.responseParameters[GATEWAY_ORIGIN] === `'${String(current.origin)}'`) ?? [];
  const initial = {
    ...(current ?? { origin: "*", allowMethods: allowed.join(","), allowHeaders: "Content-Type,Authorization,X-Api-Key,X-Amz-Date,X-Amz-Security-Token" }),
    ...Object.fromEntries(covered.map((response) => [response.responseType, true])),
  };
  const run = async (values: JsonObject) => {
    validate(values);
    const reply = await change(...methodOperations({ apiId, resourceId }, methods, values), ...(await gatewayOperations(apiId, initial, values)));
    notify("CORS is enabled. Deploy the API for it to take effect.", reply.diagnostics);
  };
  return (
    <ActionButton
      label="Enable CORS"
      icon={Globe}
      description={description.join(" ")}
      initial={initial}
      run={run}
    >
      <Text path="origin" label="Allowed origin" required wide hint="One origin, such as https://app.example.com, or * for all." />
      <Text path="allowMethods" label="Allowed methods" required wide hint={current && `This resource has ${allowed.join(",")}.`} />
      <Text path="allowHeaders" label="Allowed headers" wide />
      <Text path="maxAge" label="Maximum age in seconds" wide />
      <Checkbox path="DEFAULT_4XX" label="Default 4XX" wide />
      <Checkbox path="DEFAULT_5XX" label="Default 5XX" wide hint="These gateway responses let the origin read the gateway's own errors, such as 403 and 504. They apply to the whole API, except for error types with their own gateway response." />
    </ActionButton>
  );
}
