import { Console, type GetCallerReply } from "@gen/admin/v1/console_pb";
import { reloadQueries } from "../lib/query";
import { Store } from "../lib/store";
import { call, hasCode, isSignedOut, request, storeCsrfToken } from "./rpc";

const RETURN_KEY = "sluice.returnTo";

export interface SignInMethods {
  required: boolean;
  oidc: boolean;
}

export const caller = new Store<GetCallerReply | undefined>(undefined);

/** The console hides what a role cannot do. The control node enforces it. */
export function canWrite(): boolean {
  return caller.value?.role === "deployer" || isAdmin();
}

export function isAdmin(): boolean {
  return caller.value?.role === "admin";
}

/** Whether the caller is limited to one team. */
export function isMember(): boolean {
  return Boolean(caller.value?.team);
}

async function identify(): Promise<void> {
  caller.set(await call(Console.method.getCaller, {}));
  isSignedOut.set(false);
}

/** Completes a sign-in if this page is the identity provider's redirect. Returns why it failed, if it did. */
export function finishSingleSignOn(): string | undefined {
  const meta = (name: string) => document.querySelector<HTMLMetaElement>(`meta[name="sluice-${name}"]`)?.content;
  const [token, error] = [meta("csrf-token"), meta("sign-in-error")];
  if (token) storeCsrfToken(token);
  if (token || error) {
    history.replaceState(null, "", `./${sessionStorage.getItem(RETURN_KEY) ?? ""}`);
    dispatchEvent(new HashChangeEvent("hashchange"));
  }
  return error;
}

export function beginSingleSignOn(): void {
  sessionStorage.setItem(RETURN_KEY, location.hash);
  location.assign("login");
}

/** Resumes the session if there is one. */
export async function resume(): Promise<SignInMethods> {
  const identified = identify().catch((error) => {
    if (!hasCode(error, "unauthenticated")) throw error;
  });
  const [response] = await Promise.all([request("session"), identified]);
  return (await response.json()) as SignInMethods;
}

export async function signIn(token: string): Promise<void> {
  const response = await request("session", { method: "POST", body: token });
  storeCsrfToken(((await response.json()) as { csrfToken: string }).csrfToken);
  await identify();
  reloadQueries();
}

export async function signOut(): Promise<void> {
  try {
    await request("session", { method: "DELETE" });
  } finally {
    storeCsrfToken("");
    caller.set(undefined);
    isSignedOut.set(true);
  }
}
