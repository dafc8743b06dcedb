// Controls for single values. An empty control removes its field from the draft.
import { useState } from "preact/hooks";
import { Dropdown, type Option } from "../ui/basics";
import type { Language } from "../ui/code-editor";
import { CodeEditor } from "../ui/on-demand";
import { Field, Messages, useDraft, useErrors, useForm, type FieldProps } from "./form";

interface InputProps extends FieldProps {
  placeholder?: string;
  required?: boolean;
  /** The field cannot change after the document is created. */
  fixed?: boolean;
}

export function Text({ placeholder, required, fixed, secret, suggestions, ...field }: InputProps & { secret?: boolean; suggestions?: readonly string[] }) {
  const { text, set } = useDraft();
  const { isNew } = useForm();
  const value = text(field.path);
  // An <input> would drop line breaks.
  if (/[\r\n]/.test(value)) return <TextArea {...field} />;
  return (
    <Field {...field}>
      {(attributes) => (
        <>
          <input
            {...attributes}
            {...(secret ? { type: "password", autocomplete: "new-password" } : { type: "text", list: suggestions && `${attributes.id}-list` })}
            spellcheck={false}
            placeholder={placeholder}
            required={required}
            readOnly={fixed && !isNew}
            value={value}
            onInput={(event) => set(field.path, event.currentTarget.value || undefined)}
          />
          {suggestions && <datalist id={`${attributes.id}-list`}>{suggestions.map((option) => <option value={option} />)}</datalist>}
        </>
      )}
    </Field>
  );
}

export function TextArea({ placeholder, required, rows = 4, ...field }: InputProps & { rows?: number }) {
  const { text, set } = useDraft();
  return (
    <Field wide {...field}>
      {(attributes) => (
        <textarea {...attributes} rows={rows} spellcheck={false} placeholder={placeholder} required={required} value={text(field.path)} onInput={(event) => set(field.path, event.currentTarget.value || undefined)} />
      )}
    </Field>
  );
}

/** The draft holds the number as it was typed; protobuf's JSON form accepts numbers as strings. */
export function Numeric({ placeholder, required, decimal, ...field }: InputProps & { decimal?: boolean }) {
  const { text, set } = useDraft();
  return (
    <Field {...field}>
      {(attributes) => (
        <input {...attributes} type="number" step={decimal ? "any" : 1} placeholder={placeholder} required={required} value={text(field.path)} onInput={(event) => set(field.path, event.currentTarget.value || undefined)} />
      )}
    </Field>
  );
}

/** `fallback` is the value of an absent field. */
export function Checkbox({ fallback = false, ...field }: FieldProps & { fallback?: boolean }) {
  const { get, set } = useDraft();
  return (
    <Field inline {...field}>
      {(attributes) => <input {...attributes} type="checkbox" checked={Boolean(get(field.path) ?? fallback)} onChange={(event) => set(field.path, event.currentTarget.checked)} />}
    </Field>
  );
}

export interface SelectProps extends Omit<InputProps, "placeholder"> {
  options: readonly Option[];
  /** The option that an absent field is equivalent to. */
  fallback?: string;
  /** The label of an option that removes the field. */
  none?: string;
  /** Updates the fields that depend on this one. */
  onChange?: (value: string) => void;
}

export function Select({ options, fallback = "", none, required, fixed, onChange, ...field }: SelectProps) {
  const { text, set } = useDraft();
  const { isNew } = useForm();
  const choose = (value: string) => {
    set(field.path, value || undefined);
    onChange?.(value);
  };
  return (
    <Field {...field}>
      {(attributes) => (
        <Dropdown {...attributes} options={none ? [["", none], ...options] : options} required={required} disabled={fixed && !isNew} value={text(field.path) || fallback} onChange={choose} />
      )}
    </Field>
  );
}

/** A list of strings, one per line. `member` wraps each in an object with that field. */
export function Lines({ placeholder, required, member, ...field }: InputProps & { member?: string }) {
  const { get, set } = useDraft();
  const stored = get(field.path);
  const items = (Array.isArray(stored) ? stored : []).map((item) => String(member ? (item as Record<string, string>)[member] : item));
  const parse = (text: string) => text.split("\n").filter((line) => line.trim());
  // The typed text is shown while it matches the draft, so that blank lines do not vanish.
  const [typed, setTyped] = useState("");
  const value = parse(typed).join("\n") === items.join("\n") ? typed : items.join("\n");
  const onInput = (text: string) => {
    const lines = parse(text).map((line) => (member ? { [member]: line } : line));
    setTyped(text);
    set(field.path, lines.length > 0 ? lines : undefined);
  };
  return (
    <Field {...field} hint={<>{field.hint} One per line.</>}>
      {(attributes) => (
        <textarea {...attributes} rows={Math.min(12, Math.max(2, value.split("\n").length))} spellcheck={false} placeholder={placeholder} required={required} value={value} onInput={(event) => onInput(event.currentTarget.value)} />
      )}
    </Field>
  );
}

/** `keepEmpty` stores an empty text instead of removing the field. */
export function Code({ path, label, hint, language, keepEmpty }: FieldProps & { language: Language; keepEmpty?: boolean }) {
  const { text, set } = useDraft();
  const errors = useErrors(path, "below");
  const onChange = (value: string) => set(path, value || (keepEmpty ? "" : undefined));
  return (
    <div class={`field wide ${errors.length > 0 ? "invalid" : ""}`}>
      <span class="label">{label}</span>
      <CodeEditor label={label} language={language} value={text(path)} onChange={useForm().readOnly ? undefined : onChange} />
      <Messages errors={errors} hint={hint} />
    </div>
  );
}
