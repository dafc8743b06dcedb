// A form edits a JSON draft. A control writes only its own path, and only when the user changes it, so a document's other
// fields always survive.
import { create, type JsonObject } from "@bufbuild/protobuf";
import { DiagnosticSchema } from "@gen/model/v1/document_pb";
import { createContext, type ComponentChildren } from "preact";
import { useContext, useEffect, useId, useRef, useState } from "preact/hooks";
import { RpcError } from "../api/rpc";
import { getAt, parsePath, setAt, type Path, type Value } from "../lib/json";
import type { Parent } from "../ui/basics";
import { ErrorNotice, describe, fieldOf } from "../ui/states";

export type DraftUpdate = (update: (draft: JsonObject) => JsonObject) => void;

interface FormState {
  draft: JsonObject;
  setDraft: DraftUpdate;
  error?: Error;
  readOnly?: boolean;
  /** Whether the document does not exist yet. */
  isNew?: boolean;
}

const FormContext = createContext<FormState>({ draft: {}, setDraft: () => {} });
const ScopeContext = createContext<Path>([]);

export const useForm = () => useContext(FormContext);

/** A dotted string, or segments that may contain dots. It is relative to the enclosing `Scope`. */
export type FieldPath = string | Path;

const segments = (path: FieldPath): Path => (typeof path === "string" ? path.split(".").filter(Boolean) : path);

export function Form({ onSubmit, children, ...state }: Parent & FormState & { onSubmit: () => void }) {
  const element = useRef<HTMLFormElement>(null);
  useEffect(() => {
    if (state.error) element.current?.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus();
  }, [state.error]);
  const submit = (event: Event) => {
    event.preventDefault();
    event.stopPropagation();
    onSubmit();
  };
  return (
    <form ref={element} class="stack" autocomplete="off" onSubmit={submit}>
      <FormContext.Provider value={state}>
        <ScopeContext.Provider value={[]}>{children}</ScopeContext.Provider>
      </FormContext.Provider>
    </form>
  );
}

/** Makes the paths of its children relative to `path`. The object at `path` remains even if they clear all of its fields. */
export function Scope({ path, children }: Parent & { path: FieldPath }) {
  return <ScopeContext.Provider value={[...useContext(ScopeContext), ...segments(path)]}>{children}</ScopeContext.Provider>;
}

/** Reads and writes the draft in the current scope. */
export function useDraft() {
  const { draft, setDraft } = useForm();
  const scope = useContext(ScopeContext);
  const get = (path: FieldPath) => getAt(draft, [...scope, ...segments(path)]);
  return {
    get,
    text: (path: FieldPath) => String(get(path) ?? ""),
    set: (path: FieldPath, value: Value) =>
      setDraft((current) => setAt(current, [...scope, ...segments(path)], value, scope.length + 1) as JsonObject),
  };
}

/** Returns the messages of the errors at `path` and, with `"below"`, also of those inside its value. */
export function useErrors(path: FieldPath, extent: "exact" | "below"): string[] {
  const { error } = useForm();
  const own = [...useContext(ScopeContext), ...segments(path)];
  const diagnostics = error instanceof RpcError ? error.diagnostics : [];
  const applies = (at: Path) => own.every((segment, index) => at[index] === segment) && (extent === "below" || at.length === own.length);
  return diagnostics.filter((one) => one.severity !== "warning" && applies(parsePath(fieldOf(one)))).map(describe);
}

/** Throws an error that the form shows at its fields, unless no field has a message. */
export function rejectFields(messages: Record<string, string | false | undefined>): void {
  const diagnostics = Object.entries(messages).flatMap(([at, message]) => (message ? [create(DiagnosticSchema, { at, message })] : []));
  if (diagnostics.length > 0) throw new RpcError("Some fields are invalid", "", diagnostics);
}

/** Shows an error unless the fields show all of its messages. */
export function RemainingError({ error }: { error?: Error }) {
  const [remaining, setRemaining] = useState<Error>();
  useEffect(() => {
    const shown = Array.from(document.querySelectorAll(".field-error"), (element) => element.textContent);
    const messages = error instanceof RpcError ? error.diagnostics.filter((one) => one.severity !== "warning").map(describe) : [];
    setRemaining(messages.length > 0 && messages.every((message) => shown.includes(message)) ? undefined : error);
  }, [error]);
  return <ErrorNotice error={remaining === error ? error : undefined} />;
}

export interface FieldProps {
  path: FieldPath;
  label: string;
  hint?: ComponentChildren;
  /** Spans all columns of the form. */
  wide?: boolean;
}

export interface ControlAttributes {
  id: string;
  "aria-invalid": boolean;
  "aria-describedby": string;
}

export function Messages({ id, errors, hint }: { id?: string; errors: string[]; hint?: ComponentChildren }) {
  return (
    <div id={id} class="messages">
      {errors.map((message) => <p class="field-error">{message}</p>)}
      {hint && <p class="hint">{hint}</p>}
    </div>
  );
}

interface LabelledProps extends FieldProps {
  inline?: boolean;
  extent?: "exact" | "below";
  children: (attributes: ControlAttributes) => ComponentChildren;
}

/** Adds the label, hint and errors to a control. */
export function Field({ path, label, hint, wide, inline, extent = "below", children }: LabelledProps) {
  const id = useId();
  const errors = useErrors(path, extent);
  return (
    <div class={`field ${wide ? "wide" : ""} ${inline ? "inline" : ""}`}>
      <label for={id}>{label}</label>
      {children({ id, "aria-invalid": errors.length > 0, "aria-describedby": `${id}-messages` })}
      <Messages id={`${id}-messages`} errors={errors} hint={hint} />
    </div>
  );
}

/** A grid of fields. It is disabled in a read-only form. */
export function Fields({ children }: Parent) {
  return <fieldset class="fields" role="none" disabled={useForm().readOnly}>{children}</fieldset>;
}

export function Section({ title, description, children }: Parent & { title: string; description?: ComponentChildren }) {
  return (
    <section class="card">
      <header><div><h2>{title}</h2>{description && <p class="hint">{description}</p>}</div></header>
      <div class="card-body"><Fields>{children}</Fields></div>
    </section>
  );
}
