// The state that all views share, and the hooks that load it.
import { createContext } from "preact";
import { useCallback, useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Catalog, ChangeReply, DeveloperAccount } from "@gen/portal/v1/portal_pb";
import { messageOf, postAction, RequestError, type ActionInit } from "./client";

export interface Loaded<T> {
  /** Undefined until the first load has succeeded. */
  value: T | undefined;
  error: string | undefined;
  reload: () => Promise<void>;
}

/** Loads a value whenever `load` changes. A reload keeps the old value visible. */
export function useLoaded<T>(load: () => Promise<T>): Loaded<T> {
  const [state, setState] = useState<{ value?: T; error?: string }>({});
  const latest = useRef(0);
  const reload = useCallback(async () => {
    const turn = ++latest.current;
    const result = await load().then(
      (value) => ({ value, error: undefined }),
      (error: unknown) => ({ error: messageOf(error) }),
    );
    if (turn === latest.current) setState((old) => ({ ...old, ...result }));
  }, [load]);
  useEffect(() => void reload(), [reload]);
  return { value: state.value, error: state.error, reload };
}

export interface Portal {
  catalog: Catalog;
  account: Loaded<DeveloperAccount | null>;
  /** The values of the keys that were created since the page loaded, by key ID. They are never stored. */
  keyValues: Map<string, string>;
}

export const PortalContext = createContext<Portal | null>(null);

export function usePortal(): Portal {
  const portal = useContext(PortalContext);
  if (!portal) throw new Error("the portal is not loaded");
  return portal;
}

/** Runs a developer's actions, and reloads the account after each. `run` returns undefined if the action failed. */
export function useAction() {
  const { account, keyValues } = usePortal();
  const [state, setState] = useState<{ busy: boolean; error?: string }>({ busy: false });
  async function run(action: ActionInit): Promise<ChangeReply | undefined> {
    setState({ busy: true });
    try {
      const reply = await postAction(action);
      if (reply.keyValue) keyValues.set(reply.keyId, reply.keyValue);
      await account.reload();
      setState({ busy: false });
      return reply;
    } catch (error) {
      setState({ busy: false, error: messageOf(error) });
      if (error instanceof RequestError && error.status !== 503) await account.reload();
      return undefined;
    }
  }
  return { ...state, run };
}
