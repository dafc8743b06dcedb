// The locations that parameters and mappings can refer to.
import type { Location } from "../../../forms/expression";

const HEADERS = ["Accept", "Accept-Language", "Authorization", "Content-Type", "User-Agent"];
const CONTEXT = ["requestId", "stage", "httpMethod", "path", "identity.sourceIp", "identity.apiKeyId", "authorizer.principalId", "authorizer.claims.sub"];
const CONSTANT: Location = { prefix: "'", suffix: "'", label: "Fixed value" };
const TEXT: Location = { prefix: "", label: "Text" };

export const header = (base: string): Location => ({ prefix: `${base}header.`, label: "Header", suggestions: HEADERS });
const query = (base: string): Location => ({ prefix: `${base}querystring.`, label: "Query string" });
const body = (base: string): Location[] => [{ prefix: `${base}body.`, label: "Body field" }, { prefix: `${base}body`, label: "Whole body", nameless: true }];
const variables = (sigil: string, suggestions = CONTEXT): Location[] => [{ prefix: `${sigil}context.`, label: "Context", suggestions }, { prefix: `${sigil}stageVariables.`, label: "Stage variable" }];

export const parameters = (base: string): Location[] => [query(base), header(base), { prefix: `${base}path.`, label: "Path" }];

/** Suggests the names of the `declared` expressions at their locations. */
export function suggesting(locations: Location[], declared: string[]): Location[] {
  return locations.map((location) => {
    const suggestions = declared.filter((name) => name.startsWith(location.prefix)).map((name) => name.slice(location.prefix.length));
    return suggestions.length > 0 ? { ...location, suggestions } : location;
  });
}

function edits({ prefix, label }: Location): Location[] {
  return Object.entries({ overwrite: "Set", append: "Append", remove: "Remove" }).map(([action, verb]) => ({ prefix: `${action}:${prefix}`, label: `${verb} ${label.toLowerCase()}` }));
}

export const INTEGRATION_PARAMETERS = parameters("integration.request.");
export const REST_SOURCES = [...parameters("method.request."), ...body("method.request."), ...variables(""), CONSTANT];
export const REST_RESPONSE_SOURCES = [CONSTANT, header("integration.response."), ...body("integration.response."), ...variables("")];
export const GATEWAY_RESPONSE_SOURCES = [CONSTANT, ...parameters("method.request."), ...variables("")];
export const WEBSOCKET_SOURCES = [...variables("", ["connectionId", "routeKey", "requestId"]), query("route.request."), header("route.request."), ...body("route.request."), CONSTANT];
export const HTTP_REQUEST_EDITS = [...edits(header("")), ...edits(query("")), { prefix: "overwrite:path", label: "Set the path", nameless: true }];
export const HTTP_RESPONSE_EDITS = [...edits(header("")), { prefix: "overwrite:statuscode", label: "Set the status", nameless: true }];
export const HTTP_CACHE_KEYS = [...parameters("$request."), ...variables("$")];
export const HTTP_SOURCES = [TEXT, ...HTTP_CACHE_KEYS, ...body("$request.")];
export const HTTP_RESPONSE_SOURCES = [TEXT, header("$response."), ...body("$response.").slice(0, 1), ...variables("$")];
export const IDENTITY_LOCATIONS = {
  REST: [header("method.request."), query("method.request."), ...variables("")],
  HTTP: [header("$request."), query("$request."), ...variables("$")],
  WEBSOCKET: [header("route.request."), query("route.request."), ...variables("")],
};
