import { Fleet } from "@gen/admin/v1/fleet_pb";
import { useQuery } from "../lib/query";
import { getItem, listValues } from "./documents";
import { call } from "./rpc";

/** Returns the address of a serving data node if it listens on loopback, as under `sluice dev`. Not every caller may list the nodes. */
async function loopbackGateway(signal: AbortSignal): Promise<string | undefined> {
  const nodes = await call(Fleet.method.listNodes, { role: "data" }, signal).catch(() => undefined);
  const address = nodes?.items.find((node) => node.state === "serving")?.address;
  return address && /^(127\.|\[::1\]|localhost)/.test(address) ? address : undefined;
}

export const useLoopbackGateway = () => useQuery([], loopbackGateway).data;

/** Returns the URL of a stage, which is empty until it is known, and a hint if the user must complete it. */
export function useInvokeUrl({ apiId, stageName }: { apiId: string; stageName: string }): [url: string, hint?: string] {
  const { data, error } = useQuery([apiId], (signal) => Promise.all([listValues("account", [], signal), loopbackGateway(signal), getItem("restApi", [apiId], signal)]));
  if (!data) return ["", error?.message];
  const [[account], address, api] = data;
  const isWebSocket = api.value.protocolType === "WEBSOCKET";
  const url = (base: string) => `${isWebSocket ? base.replace(/^http/, "ws") : base}${stageName === "$default" && !isWebSocket ? "" : `/${stageName}`}`;
  if (account?.executeApiUrl) return [url(account.executeApiUrl.replace("://", `://${apiId}.`).replace(/\/$/, ""))];
  if (address) return [url(`http://${address}/_aws/execute-api/${apiId}`)];
  return [url(`https://${apiId}.execute-api.DOMAIN`), "DOMAIN is any domain whose subdomains point to the data nodes. You can set it in the cluster's settings."];
}
