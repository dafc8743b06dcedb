// Checks after each change which data nodes may still serve the old configuration.
import { Fleet } from "@gen/admin/v1/fleet_pb";
import { Store } from "../lib/store";
import { call, changeCount, hasCode } from "./rpc";

const CONFIRM_TIMEOUT_MS = 2000n;

/** The warning for the last change, or an empty string. */
export const staleWarning = new Store("");

changeCount.listeners.add(async (count) => {
  const warning = await call(Fleet.method.wait, { staleTimeoutMs: CONFIRM_TIMEOUT_MS }).then(
    (reply) => (reply.staleWarning ? `${reply.staleWarning.message}; ${reply.staleWarning.hint}` : ""),
    // A leader of release 0.4.0 rejects the request.
    (error: Error) => (hasCode(error, "invalid") ? "" : `It is unknown which data nodes serve the change: ${error.message}`),
  );
  if (count === changeCount.value) staleWarning.set(warning);
});
