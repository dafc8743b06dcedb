// Loading, empty and error states.
import { FileQuestionMark, Inbox, type IconNode } from "lucide";
import type { ComponentChildren, ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { RpcError, hasCode } from "../api/rpc";
import { capitalize } from "../lib/format";
import type { Query } from "../lib/query";
import { Button, Icon, Notice, type Parent } from "./basics";
import { DiagnosticList } from "./diagnostics";

export { DiagnosticList };

export function Loading() {
  return <div class="loading" role="status"><span class="spinner" />Loading…</div>;
}

export function Empty({ icon = Inbox, title, action, children }: Parent & { icon?: IconNode; title: string; action?: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon shape={icon} />
      <strong>{title}</strong>
      {children && <p>{children}</p>}
      {action && <div class="row">{action}</div>}
    </div>
  );
}

export function NotFound({ message = "The console has no page at this address." }: { message?: string }) {
  return <Empty icon={FileQuestionMark} title="Not found" action={<Button href="#/">Go to the overview</Button>}>{capitalize(message)}</Empty>;
}

export function ErrorNotice({ error, retry }: { error?: Error; retry?: () => void }) {
  if (!error) return null;
  const diagnostics = error instanceof RpcError ? error.diagnostics.filter((one) => one.severity !== "warning") : [];
  return (
    <Notice tone="danger">
      <div class="row spread">
        <DiagnosticList diagnostics={diagnostics.length > 0 ? diagnostics : [{ code: "", at: "", message: error.message, hint: "" }]} />
        {retry && <Button onClick={retry}>Try again</Button>}
      </div>
    </Notice>
  );
}

/** Renders the data of a query. If a reload fails, the previous data stays visible below the error. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  const { data, error, reload } = query;
  if (data === undefined && hasCode(error, "not-found")) return <NotFound message={error?.message} />;
  return <><ErrorNotice error={error} retry={reload} />{data === undefined ? !error && <Loading /> : children(data)}</>;
}

/** Returns a component whose code is loaded when it is first shown. */
export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  let Component: ComponentType<P> | undefined;
  return function Lazy(props: P) {
    const [state, setState] = useState(Component ? "loaded" : "loading");
    useEffect(() => {
      if (state === "loaded") return;
      load().then(
        (loaded) => {
          Component = loaded;
          setState("loaded");
        },
        () => setState("failed"),
      );
    }, []);
    if (Component) return <Component {...props} />;
    if (state === "loading") return <Loading />;
    const error = new Error("This part of the console could not be loaded. The control node may have been upgraded.");
    return <ErrorNotice error={error} retry={() => location.reload()} />;
  };
}
