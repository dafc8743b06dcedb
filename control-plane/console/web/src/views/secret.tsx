// A secret that was just created. It stays in memory until the user leaves its page.
import { useEffect } from "preact/hooks";
import { Store, useStore } from "../lib/store";
import { Copyable, Notice } from "../ui/basics";

const revealed = new Store<{ id: string; value: string } | undefined>(undefined);

export function reveal(id: string, value = ""): void {
  revealed.set({ id, value });
}

export function RevealedSecret({ id, label }: { id: string; label: string }) {
  const secret = useStore(revealed);
  useEffect(() => () => void (revealed.value?.id === id && revealed.set(undefined)), [id]);
  if (secret?.id !== id) return null;
  return <Notice><p>Copy the {label} now. It is hidden when you leave this page.</p><Copyable text={secret.value} label={label} /></Notice>;
}
