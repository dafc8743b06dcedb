// Finds the method or route that a failed request matched. The request's record has only the path that the client sent.
import { Apis, type RequestStory } from "@gen/admin/v1/api_pb";
import { Errors, type ErrorGroup } from "@gen/admin/v1/logs_pb";
import { functionName } from "../../api/arns";
import { call } from "../../api/rpc";

export interface MatchedRoute {
  /** Such as `GET /pets/{id}`. */
  name: string;
  /** The function that it invokes on the stage, if any. */
  functionName?: string;
}

const nameOf = ({ method, resource }: ErrorGroup) => (resource.startsWith("/") ? `${method} ${resource}` : resource);

/** The path may start with a stage's name or a base path, so only its end is compared. */
function couldMatch({ method, resource }: ErrorGroup, { httpMethod, path }: RequestStory): boolean {
  if (!resource.startsWith("/")) return true;
  const segment = (text: string) => (text.endsWith("+}") ? ".+" : text.startsWith("{") ? "[^/]+" : text.replace(/\W/g, "\\$&"));
  return [httpMethod, "ANY"].includes(method) && new RegExp(`${resource.replace(/\/$/, "").split("/").map(segment).join("/")}/?$`).test(path);
}

/** Looks the request up among the errors of its minute, which are grouped by route. Returns nothing unless the route is certain. */
export async function findRoute(record: RequestStory, signal: AbortSignal): Promise<MatchedRoute | undefined> {
  const { apiId, stageName, status, timestamp, requestId, httpMethod } = record;
  if (!apiId) return undefined;
  const filter = { apiId, stage: stageName, statusMin: status, statusMax: status, fromMs: timestamp, toMs: timestamp + 1n };
  const groups = (await call(Errors.method.list, filter, signal)).items.filter(({ phase }) => phase === record.phase);
  const sampled = groups.filter(({ samples }) => samples.some((sample) => sample.requestId === requestId));
  const [group, ...others] = sampled.length > 0 ? sampled : groups.filter((one) => couldMatch(one, record));
  if (!group?.resource || others.some((other) => nameOf(other) !== nameOf(group))) return undefined;
  // A path with a placeholder for each parameter selects the same route on the stage.
  const path = group.resource.startsWith("/") ? group.resource.replace(/\{[^}]*\}/g, "~") : "/~";
  // The stage or its method may have been deleted since.
  const matches = await call(Apis.method.matchRoute, { apiId, stageName, httpMethod, path }, signal).catch(() => undefined);
  const route = matches?.items[0]?.route;
  const invoked = route && (route.path || route.routeKey) === group.resource ? functionName(route.uri).split(":")[0] : "";
  return { name: nameOf(group), functionName: invoked?.includes("$") ? undefined : invoked };
}
