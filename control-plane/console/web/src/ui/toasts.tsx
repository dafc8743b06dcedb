import type { Diagnostic } from "@gen/model/v1/document_pb";
import { X } from "lucide";
import { Store, useStore } from "../lib/store";
import { Button, Notice } from "./basics";
import { DiagnosticList } from "./diagnostics";

interface Toast {
  message: string;
  warnings: Diagnostic[];
}

const VISIBLE_MS = 4000;
const current = new Store<Toast | undefined>(undefined);

/** Confirms an action. A message with warnings stays until it is dismissed or replaced. */
export function notify(message: string, warnings: Diagnostic[] = []): void {
  const toast = { message, warnings };
  current.set(toast);
  if (warnings.length === 0) setTimeout(() => current.value === toast && current.set(undefined), VISIBLE_MS);
}

export function Toasts() {
  const toast = useStore(current);
  return (
    <div class="toasts" aria-live="polite">
      {toast && (
        <Notice tone={toast.warnings.length > 0 ? "warning" : "success"}>
          <div class="row spread">
            <strong>{toast.message}</strong>
            <Button variant="quiet" icon={X} label="Dismiss" onClick={() => current.set(undefined)} />
          </div>
          {toast.warnings.length > 0 && <div class="scroll" tabIndex={0}><DiagnosticList diagnostics={toast.warnings} /></div>}
        </Notice>
      )}
    </div>
  );
}
