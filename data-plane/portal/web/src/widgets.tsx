// Small components that several views use. All text is rendered as text, never as markup.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { usePortal } from "./state";

/** The heading of a view. It sets the window's title, and takes the focus after navigation. */
export function Heading({ children }: { children: string }) {
  const { title } = usePortal().catalog;
  const element = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (document.title !== "Developer portal") element.current?.focus({ preventScroll: true });
    document.title = children === title ? title : `${children} · ${title}`;
  }, [children, title]);
  return (
    <h1 ref={element} tabIndex={-1}>
      {children}
    </h1>
  );
}

/** Navigation beside the content. On a phone it is a drawer, which closes when a link is chosen. */
export function Sidebar({ label, children }: { label: string; children: ComponentChildren }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <div class={`sidebar ${isOpen ? "open" : ""}`} onKeyDown={(event) => event.key === "Escape" && setOpen(false)}>
      <button class="drawer-toggle" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>{label}</button>
      <nav aria-label={label} onClick={(event) => (event.target as Element).closest("a") && setOpen(false)}>{children}</nav>
    </div>
  );
}

export function Choice({ label, options, value, onChange }: { label: string; options: string[]; value: string; onChange: (value: string) => void }) {
  return (
    <div class="choice" role="group" aria-label={label}>
      {options.map((option) => <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>{option}</button>)}
    </div>
  );
}

/** Links only to web addresses, because documentation may contain any URL. */
export function ExternalLink({ url, label }: { url: string | undefined; label?: string }) {
  return url && /^https?:\/\//i.test(url) ? <a href={url}>{label ?? url}</a> : <>{label ?? url}</>;
}

/** A path that wraps at its slashes. */
export function PathText({ path }: { path: string }) {
  return <>{path.split(/(?=\/)/).map((segment) => <span class="segment">{segment}</span>)}</>;
}

export type Tone = "neutral" | "success" | "warning" | "danger";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Method({ name }: { name: string }) {
  return <span class={`method ${name}`}>{name.toUpperCase()}</span>;
}

export function Problem({ message, retry }: { message: string | undefined; retry?: () => void }) {
  if (!message) return null;
  return (
    <div class="notice danger" role="alert">
      <span>{message}</span>
      {retry && <button onClick={retry}>Try again</button>}
    </div>
  );
}

export function Loading() {
  return (
    <p class="empty" role="status">
      Loading…
    </p>
  );
}

export function CopyButton({ text, label }: { text: string; label: string }) {
  const [result, setResult] = useState("");
  useEffect(() => setResult(""), [text]);
  async function copy() {
    try {
      await navigator.clipboard.writeText(text);
      setResult("Copied");
    } catch {
      setResult("Cannot copy");
    }
  }
  return (
    <button type="button" class="small" aria-label={result || `Copy ${label}`} aria-live="polite" onClick={copy}>
      {result || "Copy"}
    </button>
  );
}

export function CopyField({ text, label }: { text: string; label: string }) {
  return (
    <div class="copy-field">
      <code>{text}</code>
      <CopyButton text={text} label={label} />
    </div>
  );
}

const LITERAL = /("(?:[^"\\\n]|\\.)*":?|'[^'\n]*'|(?<![\w./-])(?:-?\d+(?:\.\d+)?|true|false|null)(?=,|$))/m;
const HIGHLIGHTED_CHARS_MAX = 50_000;

/** Colours the keys, strings and other literals that JSON and most languages share. */
function highlight(text: string): ComponentChildren {
  if (text.length > HIGHLIGHTED_CHARS_MAX) return text;
  const kind = (part: string) => (part.endsWith(":") ? "token-key" : /^["']/.test(part) ? "token-string" : "token-literal");
  return text.split(LITERAL).map((part, index) => (index % 2 ? <span class={kind(part)}>{part}</span> : part));
}

export function CodeBlock({ text, label, copyable }: { text: string; label: string; copyable?: boolean }) {
  const block = <pre class="code" tabIndex={0} role="group" aria-label={label}>{highlight(text)}</pre>;
  return copyable ? <div class="copyable">{block}<CopyButton text={text} label="the code" /></div> : block;
}

/** A collapsible section that renders its content only while it is open. A change of `open` overrides the user's choice. */
export function Disclosure({ label, open = false, children }: { label: ComponentChildren; open?: boolean; children: () => ComponentChildren }) {
  const [isOpen, setOpen] = useState(open);
  useLayoutEffect(() => setOpen(open), [open]);
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{label}</summary>
      {isOpen && children()}
    </details>
  );
}

export function Dialog(props: { title: string; onClose: () => void; children: ComponentChildren }) {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  return (
    <dialog ref={element} aria-labelledby={titleId} onCancel={props.onClose}>
      <h2 id={titleId}>{props.title}</h2>
      {props.children}
    </dialog>
  );
}

export function formatCount(count: number | bigint): string {
  return count.toLocaleString("en-US");
}

export function counted(count: number | bigint, noun: string): string {
  return `${formatCount(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;
}
