// The in-flight limit, circuit breaker and retries of a method setting.
import type { Stage } from "@gen/model/v1/stage_pb";
import { Optional } from "../../forms/composites";
import { Lines, Numeric } from "../../forms/controls";
import { capitalize } from "../../lib/format";
import type { Protocol } from "./common";

/** Names the kinds of protection that any method or route of a stage has. */
export function describeProtection({ methodSettings, routeSettings }: Stage): string {
  const settings = [...Object.values(methodSettings), ...Object.values(routeSettings)];
  const kinds = [["maxInFlight", "in-flight limit"], ["breakerFailures", "circuit breaker"], ["retries", "retries"]] as const;
  return capitalize(kinds.filter(([field]) => settings.some(({ protection }) => protection?.[field])).map(([, name]) => name).join(", "));
}

/** `at` is the path of the method setting. `inherited` is the placeholder of an override's fields. */
export function BackendProtection({ protocol, at, inherited }: { protocol: Protocol; at: string[]; inherited: string | undefined }) {
  return (
    <Optional path={[...at, "protection"]} label={inherited ? "Override backend protection" : "Protect backends"} hint="Each data node counts separately for each method.">
      <Numeric path="maxInFlight" label="Most requests in flight" placeholder={inherited ?? "Unlimited"} />
      <Numeric path="maxQueued" label="Most queued requests" placeholder={inherited ?? "As many as in flight"} />
      <Numeric path="queueTimeoutMillis" label="Queue timeout in milliseconds" placeholder={inherited ?? "1000"} />
      <Numeric path="breakerFailures" label="Consecutive failures that open the circuit breaker" placeholder={inherited ?? "No breaker"} />
      <Numeric path="breakerOpenSeconds" label="Seconds until the first probe" placeholder={inherited ?? "5"} />
      <Numeric path="breakerMaxOpenSeconds" label="Most seconds between probes" placeholder={inherited ?? "60"} />
      <Lines path="failureStatuses" label="Statuses that count as failures" placeholder={inherited} hint={!inherited && "By default 500, 502, 503 and 504."} />
      {protocol !== "WEBSOCKET" && (
        <>
          <Numeric path="retries" label="Retries of an idempotent request" placeholder={inherited ?? "0"} />
          <Numeric path="retriesPerSecond" label="Most retries per second" placeholder={inherited ?? "10"} />
          <Lines path="retryStatuses" label="Statuses to retry" placeholder={inherited} hint={!inherited && "By default 502, 503 and 504."} />
        </>
      )}
    </Optional>
  );
}
