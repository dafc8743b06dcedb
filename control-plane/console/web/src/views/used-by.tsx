// Finds the objects that use a stage, a function or a VPC link.
import type { RouteLine } from "@gen/admin/v1/api_pb";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { functionName } from "../api/arns";
import { listValues, type Item } from "../api/documents";
import { listRoutes, routeName } from "../api/routes";
import { useQuery, type Query } from "../lib/query";
import { objectHref } from "../lib/remedies";
import { href } from "../lib/router";
import { Card } from "../ui/basics";
import { Loaded } from "../ui/states";
import { Table } from "../ui/table";

interface Use {
  type: "Usage plan" | "Domain" | "Portal" | "Method" | "Route" | "Authorizer" | "Function";
  name: string;
  href: string;
  detail?: string;
}

const CONCURRENT_APIS = 4;

/** Collects the results of `read` for every API. */
export async function scanApis<T>(signal: AbortSignal, read: (api: RestApi) => Promise<T[]>): Promise<T[]> {
  const apis = (await listValues("restApi", [], signal)).sort((a, b) => a.name.localeCompare(b.name));
  const results: T[][] = [];
  for (let start = 0; start < apis.length; start += CONCURRENT_APIS) results.push(...(await Promise.all(apis.slice(start, start + CONCURRENT_APIS).map(read))));
  return results.flat();
}

/** Loads the uses of one stage, or of all stages of an API. */
export function useStageUses(apiId: string, stageName?: string): Query<Use[]> {
  return useQuery([apiId, stageName], async (signal) => {
    const [plans, domains, portals] = await Promise.all([listValues("usagePlan", [], signal), listValues("domainName", [], signal), listValues("portal", [], signal)]);
    // A mapping without a stage serves all of them.
    const refers = (target: { apiId: string; stage?: string }) => target.apiId === apiId && (!stageName || !target.stage || target.stage === stageName);
    return [
      ...domains.flatMap(({ domainName: name, mappings, routingRules }) =>
        [...mappings, ...routingRules].filter(refers).map(({ basePath = "", ...target }): Use => ({ type: "Domain", name, href: href(["domains", name]), detail: `${"priority" in target ? "Routing rule" : "Mapping"} for /${basePath}` }))),
      ...plans.filter((plan) => plan.apiStages.some(refers)).map(({ id, name, description }): Use => ({ type: "Usage plan", name, href: href(["plans", id]), detail: description })),
      ...portals.filter((portal) => portal.stages.some(refers)).map(({ name, domainName }): Use => ({ type: "Portal", name, href: href(["portals", name]), detail: domainName })),
    ];
  });
}

/** Searches an API's current definition, stages and canaries for routes whose `field` matches after stage variables are substituted. */
async function routeUses(api: RestApi, field: "uri" | "connectionId", matches: (value: string) => boolean, signal: AbortSignal): Promise<Use[]> {
  const places = new Map<string, string[]>();
  const search = async (place: string, variables: Record<string, string>, deploymentId?: string) => {
    const resolve = (route: RouteLine) => route[field].replace(/\$\{stageVariables\.(\w+)\}/g, (reference, name: string) => variables[name] ?? reference);
    const routes = (await listRoutes(api.id, signal, deploymentId)).filter((route) => matches(resolve(route)));
    for (const name of routes.map(routeName)) places.set(name, [...(places.get(name) ?? []), place]);
  };
  await search("current definition", {});
  for (const { stageName, deploymentId, variables, canarySettings: canary } of await listValues("stage", [api.id], signal)) {
    if (deploymentId) await search(`stage ${stageName}`, variables, deploymentId);
    if (canary) await search(`canary of ${stageName}`, { ...variables, ...canary.stageVariableOverrides }, canary.deploymentId);
  }
  return [...places].map(([name, found]) => ({ type: api.protocolType ? "Route" : "Method", name: `${api.name} › ${name}`, href: objectHref(api.id, "route", name), detail: `In ${found.join(", ")}` }));
}

export function UseTable({ uses, none }: { uses: Use[]; none?: string }) {
  return (
    <Table
      label="Used by"
      cards
      rows={uses}
      empty={none && <p class="card-body muted">{none}</p>}
      columns={[["Name", (use) => <a href={use.href}>{use.name}</a>], ["Type", (use) => use.type, "nowrap"], ["Details", (use) => use.detail]]}
    />
  );
}

export function UsedBy({ query, none }: { query: Query<Use[]>; none: string }) {
  return <Card flush title="Used by"><Loaded query={query}>{(uses) => <UseTable uses={uses} none={none} />}</Loaded></Card>;
}

export function FunctionUses({ item: { ids } }: { item: Item<"function"> }) {
  const invokes = (uri = "") => functionName(uri).split(":")[0] === ids[0];
  const query = useQuery([ids], (signal) => scanApis(signal, async (api) => {
    const authorizers = (await listValues("authorizer", [api.id], signal)).filter(({ authorizerUri }) => invokes(authorizerUri));
    const uses = authorizers.map(({ id, name }): Use => ({ type: "Authorizer", name: `${api.name} › ${name}`, href: href(["apis", api.id, "authorizers", id]), detail: "In current definition" }));
    return [...(await routeUses(api, "uri", invokes, signal)), ...uses];
  }));
  return <><UsedBy query={query} none="No method, route or authorizer invokes this function." /><p class="hint">Calls from aggregations and from other functions are not listed.</p></>;
}

export function VpcLinkUses({ item: { ids } }: { item: Item<"vpcLink"> }) {
  const query = useQuery([ids], (signal) => scanApis(signal, (api) => routeUses(api, "connectionId", (id) => id === ids[0], signal)));
  return <UsedBy query={query} none="No method or route names this VPC link." />;
}
