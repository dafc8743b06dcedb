import { Apis, type RouteLine } from "@gen/admin/v1/api_pb";
import { useQuery } from "../lib/query";
import { PAGE_SIZE_MAX } from "./documents";
import { call, collect } from "./rpc";

export const routeName = ({ routeKey, httpMethod, path }: RouteLine) => routeKey || `${httpMethod} ${path}`;

/** Lists the methods or routes of a deployment or, by default, of the API's current definition. */
export async function listRoutes(apiId: string, signal?: AbortSignal, deploymentId?: string): Promise<RouteLine[]> {
  return (await collect((pageToken) => call(Apis.method.listRoutes, { apiId, deploymentId, pageSize: PAGE_SIZE_MAX, pageToken }, signal))).items;
}

/** Returns the keys by which stages and plans refer to an API's methods or routes, each with its name. */
export function useRouteChoices(apiId: string) {
  return useRoutes(apiId).map((route) => [route.routeKey || `${route.path}/${route.httpMethod}`, routeName(route)] as const);
}

export function useRoutes(apiId: string): RouteLine[] {
  return useQuery([apiId], async (signal) => (apiId ? listRoutes(apiId, signal) : [])).data ?? [];
}
