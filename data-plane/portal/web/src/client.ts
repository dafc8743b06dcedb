// Requests to the portal's own server.
import { create, fromBinary, toBinary, type MessageInitShape } from "@bufbuild/protobuf";
import { ActionSchema, CatalogSchema, ChangeReplySchema, DeveloperAccountSchema } from "@gen/portal/v1/portal_pb";

/** Marks a request as coming from the portal's own pages. Other sites cannot send it. */
export const MARKER = { "x-portal-request": "1" };

export class RequestError extends Error {
  constructor(
    message: string,
    readonly status = 0,
  ) {
    super(message);
  }
}

export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}

export function messageOf(error: unknown): string {
  return sentence(error instanceof Error ? error.message : String(error));
}

export async function request(path: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(path, init).catch(() => {
    throw new RequestError("the portal cannot be reached; check your connection");
  });
  if (response.ok) return response;
  const body = (await response.json().catch(() => ({}))) as { message?: string };
  throw new RequestError(body.message ?? `the portal returned status ${response.status}`, response.status);
}

async function bytes(path: string, init?: RequestInit): Promise<Uint8Array> {
  return new Uint8Array(await (await request(path, init)).arrayBuffer());
}

export async function getCatalog() {
  return fromBinary(CatalogSchema, await bytes("/api/catalog"));
}

/** Returns null for a visitor who is not signed in. */
export async function getAccount() {
  const account = fromBinary(DeveloperAccountSchema, await bytes("/api/account"));
  return account.displayName ? account : null;
}

export type ActionInit = MessageInitShape<typeof ActionSchema>;

export async function postAction(action: ActionInit) {
  const body = toBinary(ActionSchema, create(ActionSchema, action));
  return fromBinary(ChangeReplySchema, await bytes("/api/actions", { method: "POST", headers: MARKER, body }));
}

export async function signOut() {
  await request("/auth/logout", { method: "POST", headers: MARKER });
  location.assign("/");
}

export function signInUrl(returnPath = location.pathname + location.search): string {
  return `/auth/login?return=${encodeURIComponent(returnPath)}`;
}
