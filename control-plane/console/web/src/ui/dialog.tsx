import { useId, useLayoutEffect, useRef } from "preact/hooks";
import type { Parent } from "./basics";

/** A modal dialog that is open while it is mounted. Without `onClose`, Escape does not close it. */
export function Dialog({ title, onClose, children }: Parent & { title: string; onClose?: () => void }) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    element.current?.showModal();
    return () => void setTimeout(() => opener instanceof HTMLElement && opener.isConnected && opener.focus());
  }, []);
  return (
    <dialog ref={element} aria-labelledby={id} onClose={onClose ?? (() => element.current?.showModal())}>
      <div class="stack"><h2 id={id}>{title}</h2>{children}</div>
    </dialog>
  );
}
