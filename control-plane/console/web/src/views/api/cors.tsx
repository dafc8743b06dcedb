// Enables CORS on a resource of a REST API, as AWS's console does.
import type { JsonObject } from "@bufbuild/protobuf";
import { Globe } from "lucide";
import { change, put, toDraft, type Item } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import { Text } from "../../forms/controls";
import { setAt, type Value } from "../../lib/json";
import { notify } from "../../ui/toasts";
import { HTTP_METHODS } from "./common";
import { hasMappings } from "./integration";

type Method = Item<"method">;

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

function enable(key: JsonObject, methods: Method[], { origin, allowMethods, allowHeaders, maxAge }: JsonObject) {
  const mock = { type: "MOCK", requestTemplates: { "application/json": '{"statusCode": 200}' }, contentHandling: "CONVERT_TO_TEXT" };
  const headers = { "Allow-Origin": origin, "Allow-Methods": allowMethods, "Allow-Headers": allowHeaders, "Max-Age": maxAge };
  const preflight = withHeaders({ ...key, httpMethod: "OPTIONS", authorizationType: "NONE", methodIntegration: mock }, "200", headers);
  const mapped = methods.filter(({ value }) => value.httpMethod !== "OPTIONS" && hasMappings(value.methodIntegration?.type ?? ""));
  const updated = mapped.map(({ value }) =>
    Object.keys(value.methodIntegration?.integrationResponses ?? {}).reduce((draft, status) => withHeaders(draft, status, { "Allow-Origin": origin }), toDraft("method", value)),
  );
  // All documents of an API share one version, so the first operation checks it for all.
  const version = methods.find(({ value }) => value.httpMethod === "OPTIONS")?.version ?? 0n;
  const operations = [...updated.map((draft) => ({ draft, version: methods[0]?.version })), { draft: preflight, version }];
  return change(...operations.map(({ draft, version }, index) => put("method", draft, index === 0 || version === 0n ? version : "any")));
}

export function EnableCors({ apiId, resourceId, methods }: { apiId: string; resourceId: string; methods: Method[] }) {
  const verbs = methods.map(({ value }) => value.httpMethod);
  const allowed = verbs.includes("ANY") ? HTTP_METHODS.slice(0, -1) : [...new Set([...verbs, "OPTIONS"])];
  const proxies = methods.filter(({ value }) => value.httpMethod !== "OPTIONS" && !hasMappings(value.methodIntegration?.type ?? "")).map(({ value }) => value.httpMethod);
  const description = [
    `This ${verbs.includes("OPTIONS") ? "replaces the" : "adds an"} OPTIONS method for preflight requests, and adds Access-Control-Allow-Origin to mapped responses.`,
    proxies.length > 0 ? `The backend of ${proxies.join(", ")} must return that header itself.` : "",
  ];
  return (
    <ActionButton
      label="Enable CORS"
      icon={Globe}
      description={description.join(" ")}
      initial={{ origin: "*", allowMethods: allowed.join(","), allowHeaders: "Content-Type,Authorization,X-Api-Key,X-Amz-Date,X-Amz-Security-Token" }}
      run={async (values) => notify("CORS is enabled. Deploy the API for it to take effect.", (await enable({ apiId, resourceId }, methods, values)).diagnostics)}
    >
      <Text path="origin" label="Allowed origin" required wide />
      <Text path="allowMethods" label="Allowed methods" required wide />
      <Text path="allowHeaders" label="Allowed headers" wide />
      <Text path="maxAge" label="Maximum age in seconds" wide />
    </ActionButton>
  );
}
