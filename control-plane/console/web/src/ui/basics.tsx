import { Check, CircleAlert, Copy, Info, Search, TriangleAlert, type IconNode } from "lucide";
import { h, type ComponentChildren, type ComponentProps } from "preact";
import { useState } from "preact/hooks";
import { NONE } from "../lib/format";

export type Tone = "neutral" | "accent" | "success" | "warning" | "danger" | "violet";
export type Option = string | readonly [value: string, label: string];

export interface Parent {
  children?: ComponentChildren;
}

export function Icon({ shape }: { shape: IconNode }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      {shape.map(([tag, attributes]) => h(tag, attributes))}
    </svg>
  );
}

interface ButtonProps extends Parent {
  variant?: "primary" | "danger" | "quiet";
  icon?: IconNode;
  /** The accessible name of a button that shows only an icon. */
  label?: string;
  href?: string;
  submit?: boolean;
  busy?: boolean;
  disabled?: boolean;
  onClick?: () => void;
}

export function Button({ variant, icon, label, href, submit, busy, disabled, onClick, children }: ButtonProps) {
  const common = { class: `button ${variant ?? ""} ${children ? "" : "square"}`, "aria-label": label, title: label };
  const content = [busy ? <span class="spinner" /> : icon && <Icon shape={icon} />, children];
  if (href) return <a {...common} href={href}>{content}</a>;
  return <button {...common} type={submit ? "submit" : "button"} aria-busy={busy} disabled={disabled} onClick={onClick}>{content}</button>;
}

export function Badge({ tone = "neutral", children }: Parent & { tone?: Tone }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

const METHOD_TONES: Record<string, Tone> = { GET: "accent", POST: "success", PUT: "warning", PATCH: "warning", DELETE: "danger", ANY: "violet" };

export function MethodBadge({ method }: { method: string }) {
  return <span class={`badge method ${METHOD_TONES[method] ?? "neutral"}`}>{method}</span>;
}

export function StatusBadge({ status }: { status: number }) {
  return <Badge tone={status >= 500 ? "danger" : status >= 400 ? "warning" : status ? "success" : "neutral"}>{status || NONE}</Badge>;
}

export function Notice({ tone = "accent", role = tone === "danger" ? "alert" : "status", children }: Parent & { tone?: Tone; role?: "alert" | "status" }) {
  const icon = tone === "danger" ? CircleAlert : tone === "warning" ? TriangleAlert : tone === "success" ? Check : Info;
  return (
    <div class={`notice ${tone}`} role={role}>
      <Icon shape={icon} />
      <div>{children}</div>
    </div>
  );
}

export function Card({ title, actions, flush, children }: Parent & { title?: ComponentChildren; actions?: ComponentChildren; flush?: boolean }) {
  return (
    <section class="card">
      {(title || actions) && (
        <header>
          {title && <h2>{title}</h2>}
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class={flush ? "" : "card-body stack"}>{children}</div>
    </section>
  );
}

/** Labelled values. Entries without a value are omitted. */
export function Facts({ entries }: { entries: Record<string, ComponentChildren> }) {
  const present = Object.entries(entries).filter(([, value]) => value || value === 0);
  return <dl class="facts">{present.map(([label, value]) => <div key={label}><dt>{label}</dt><dd>{value}</dd></div>)}</dl>;
}

/** Preformatted text. It is focusable so that the keyboard can scroll it. */
export function Pre({ children }: Parent) {
  return <pre tabIndex={0}>{children}</pre>;
}

export function Copyable({ text, label }: { text: string; label: string }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return (
    <span class="copyable">
      <code>{text}</code>
      {isSecureContext && <Button variant="quiet" icon={copied ? Check : Copy} label={`Copy ${label}`} onClick={copy} />}
    </span>
  );
}

export function SearchBox({ label, value, onInput }: { label: string; value: string; onInput: (value: string) => void }) {
  return (
    <div class="search">
      <Icon shape={Search} />
      <input type="search" aria-label={label} placeholder={label} value={value} onInput={(event) => onInput(event.currentTarget.value)} />
    </div>
  );
}

type DropdownProps = Pick<ComponentProps<"select">, "id" | "aria-label" | "aria-describedby" | "aria-invalid" | "required" | "disabled">;

/** A `<select>` that also offers a current value which is not among `options`. */
export function Dropdown({ options, value, onChange, ...rest }: DropdownProps & { options: readonly Option[]; value: string; onChange: (value: string) => void }) {
  const pairs = options.map((option) => (typeof option === "string" ? [option, option] : option));
  if (!pairs.some(([known]) => known === value)) pairs.unshift([value, value || "Choose…"]);
  return (
    <select {...rest} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
      {pairs.map(([option, label]) => <option key={option} value={option}>{label}</option>)}
    </select>
  );
}

export function Segmented({ label, options, value, onChange }: { label: string; options: readonly string[]; value: string; onChange: (value: string) => void }) {
  return (
    <div class="segmented" role="group" aria-label={label}>
      {options.map((option) => <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>{option}</button>)}
    </div>
  );
}
