import { Fleet } from "@gen/admin/v1/fleet_pb";
import { useQuery } from "../lib/query";
import { call } from "./rpc";

/** Returns the address of a serving data node if it listens on loopback, as under `sluice dev`. */
export function useLoopbackGateway(): string | undefined {
  const address = useQuery([], (signal) => call(Fleet.method.listNodes, { role: "data" }, signal)).data?.items.find((node) => node.state === "serving")?.address;
  return address && /^(127\.|\[::1\]|localhost)/.test(address) ? address : undefined;
}
