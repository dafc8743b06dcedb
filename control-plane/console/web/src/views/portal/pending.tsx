// The subscription requests that wait for an operator's decision.
import { PAGE_SIZE_MAX, listPage, listValues } from "../../api/documents";
import { plural } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Badge, Notice } from "../../ui/basics";

const REFRESH_MS = 60_000;

async function countPending(portal: string, signal: AbortSignal) {
  let count = 0;
  let pageToken: string | undefined;
  do {
    // The name of a subscription is its status.
    const page = await listPage("portalSubscription", [portal], { text: "PENDING", pageToken, pageSize: PAGE_SIZE_MAX }, signal);
    count += page.items.length;
    pageToken = page.nextPageToken;
  } while (pageToken);
  return { portal, count };
}

/** Returns the portals that have requests, with their numbers. */
export function usePending() {
  const load = async (signal: AbortSignal) => Promise.all((await listValues("portal", [], signal)).map(({ name }) => countPending(name, signal)));
  return useQuery(["pending subscriptions"], load, REFRESH_MS).data?.filter(({ count }) => count > 0) ?? [];
}

export const requestsHref = (portal: string) => href(["portals", portal, "subscriptions"], { status: "PENDING" });

export function PendingCount() {
  const total = usePending().reduce((sum, { count }) => sum + count, 0);
  return total > 0 ? <span aria-hidden="true" title={plural(total, "subscription request")}><Badge tone="warning">{total}</Badge></span> : null;
}

export function PendingRequests() {
  return <>{usePending().map(({ portal, count }) => <Notice key={portal}>The portal {portal} has <a href={requestsHref(portal)}>{plural(count, "subscription request")}</a> to review.</Notice>)}</>;
}
