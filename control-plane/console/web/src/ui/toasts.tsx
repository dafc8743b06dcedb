import type { Diagnostic } from "@gen/model/v1/document_pb";
import { X } from "lucide";
import { staleWarning } from "../api/stale-nodes";
import { capitalize, plural } from "../lib/format";
import { groupProblems, summarize, type ProblemGroup } from "../lib/problem-groups";
import { Store, useStore } from "../lib/store";
import { Button, Notice } from "./basics";
import { GroupList } from "./diagnostics";
import { Dialog } from "./dialog";

interface Toast {
  message: string;
  groups: ProblemGroup[];
}

const VISIBLE_MS = 4000;
const current = new Store<Toast | undefined>(undefined);
const details = new Store<Toast | undefined>(undefined);

// `navigate` does not cause this event, so a toast outlasts the navigation that completes its action.
addEventListener("hashchange", () => [current, details].forEach((store) => store.set(undefined)));

/** Confirms an action. A message with warnings stays until it is dismissed or replaced, or the user opens another page. */
export function notify(message: string, warnings: Diagnostic[] = []): void {
  const toast = { message, groups: groupProblems(warnings) };
  current.set(toast);
  if (warnings.length === 0) setTimeout(() => current.value === toast && current.set(undefined), VISIBLE_MS);
}

function Line({ toast }: { toast: Toast }) {
  const { level, count } = summarize(toast.groups);
  const first = level === "note" ? undefined : toast.groups[0]?.problems[0];
  return (
    <Notice tone={first ? "warning" : "success"}>
      <div class="row spread">
        <strong>{toast.message}</strong>
        {first && <span class="excerpt">{capitalize(first.message).replaceAll("`", "")}</span>}
        {count > 0 && <button type="button" class="link" onClick={() => details.set(toast)}>{plural(count, first ? "warning" : "note")}</button>}
        <Button variant="quiet" icon={X} label="Dismiss" onClick={() => current.set(undefined)} />
      </div>
    </Notice>
  );
}

/** Stays on every page until it is dismissed, or all nodes confirm a later change. */
function StaleNodes() {
  const warning = useStore(staleWarning);
  if (!warning) return null;
  return (
    <Notice tone="warning">
      <div class="row spread">
        <span>{capitalize(warning)}</span>
        <Button variant="quiet" icon={X} label="Dismiss the warning" onClick={() => staleWarning.set("")} />
      </div>
    </Notice>
  );
}

export function Toasts() {
  const [toast, opened] = [useStore(current), useStore(details)];
  const close = () => details.set(undefined);
  return (
    <>
      <div class="toasts" aria-live="polite"><StaleNodes />{toast && <Line toast={toast} />}</div>
      {opened && <Dialog title={opened.message} onClose={close}><GroupList groups={opened.groups} /><div class="row end"><Button onClick={close}>Close</Button></div></Dialog>}
    </>
  );
}
