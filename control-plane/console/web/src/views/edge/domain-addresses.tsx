// The URLs of a domain, and the nodes that its DNS record must lead to.
import { Fleet } from "@gen/admin/v1/fleet_pb";
import { useNames, type Item } from "../../api/documents";
import { useLoopbackGateway } from "../../api/gateway";
import { call } from "../../api/rpc";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Card, Copyable, Facts } from "../../ui/basics";

export function DomainAddresses({ item: { value: domain } }: { item: Item<"domainName"> }) {
  const { domainName, certificateId, endpointType, routingMode = "API_MAPPING_ONLY" } = domain;
  const apiName = useNames("restApi");
  const port = useLoopbackGateway()?.split(":").at(-1);
  const origin = port && !certificateId && /(^|\.)localhost$/.test(domainName) ? `http://${domainName}:${port}` : `https://${domainName}`;
  const nodes = useQuery([], (signal) => call(Fleet.method.listNodes, { role: "data" }, signal)).data?.items.filter(({ state }) => state === "serving") ?? [];
  const addresses = nodes.flatMap((node) => (endpointType === "PRIVATE" ? node.privateAddress : node.edgeLocation && endpointType !== "EDGE" ? [] : node.address));
  const hosts = [...new Set(addresses.map((address) => address.replace(/:\d+$/, "")))].filter((host) => !["", "0.0.0.0", "[::]"].includes(host));
  const targets = [...(routingMode.includes("RULE") ? domain.routingRules : []), ...(routingMode.includes("MAPPING") ? domain.mappings : [])];
  const urls = targets.map(({ basePath = "", apiId, stage, ...target }) => (
    <p><Copyable text={`${origin}/${basePath}`} label="the URL" /> → <a href={href(["apis", apiId, "stages", stage ?? ""])}>{apiName(apiId)} › {stage || "all stages"}</a>{"priority" in target && " (routing rule)"}</p>
  ));
  const dns = <>{hosts.length > 0 && <code>{hosts.join(", ")}</code>}<p class="hint">The data nodes, or a load balancer in front of them.</p></>;
  return <Card><Facts entries={{ URLs: urls.length > 0 ? urls : <Copyable text={origin} label="the URL" />, "DNS target": dns }} /></Card>;
}
