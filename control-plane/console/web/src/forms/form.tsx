// A form edits a JSON draft. A control writes only its own path, and only when the user changes it, so a document's other
// fields always survive.
import { create, type JsonObject } from "@bufbuild/protobuf";
import { DiagnosticSchema, type Diagnostic } from "@gen/model/v1/document_pb";
import { createContext, type ComponentChildren } from "preact";
import { useContext, useEffect, useId, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { RpcError } from "../api/rpc";
import { getAt, isEqual, parsePath, setAt, type Path, type Value } from "../lib/json";
import { Store, useStore } from "../lib/store";
import type { Parent } from "../ui/basics";
import { DiagnosticText, fieldOf } from "../ui/diagnostics";
import { ErrorNotice } from "../ui/states";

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
/** The draft that caused the form's error. */
const RejectedDraft = createContext<JsonObject>({});
const ScopeContext = createContext<Path>([]);

export const useForm = () => useContext(FormContext);

/** A dotted string, or segments that may contain dots. It is relative to the enclosing `Scope`. */
export type FieldPath = string | Path;

const segments = (path: FieldPath): Path => (typeof path === "string" ? path.split(".").filter(Boolean) : path);

export function Form({ onSubmit, children, ...state }: Parent & FormState & { onSubmit: () => void }) {
  const element = useRef<HTMLFormElement>(null);
  useEffect(() => {
    if (!state.error) return;
    element.current?.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus();
    element.current?.querySelector(".field-error")?.scrollIntoView({ block: "nearest" });
  }, [state.error]);
  const rejected = useMemo(() => state.draft, [state.error]);
  const submit = (event: Event) => {
    event.preventDefault();
    event.stopPropagation();
    onSubmit();
  };
  return (
    <form ref={element} class="stack" autocomplete="off" onSubmit={submit}>
      <FormContext.Provider value={state}>
        <RejectedDraft.Provider value={rejected}><ScopeContext.Provider value={[]}>{children}</ScopeContext.Provider></RejectedDraft.Provider>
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

const errorsOf = (error?: Error) => (error instanceof RpcError ? error.diagnostics.filter((one) => one.severity !== "warning") : []);

/** Returns the errors whose fields the user has not edited since. */
function useUncorrected(error?: Error): Diagnostic[] {
  const [{ draft }, rejected] = [useForm(), useContext(RejectedDraft)];
  return errorsOf(error).filter((one) => {
    const path = parsePath(fieldOf(one));
    return isEqual(getAt(draft, path), getAt(rejected, path));
  });
}

/** Returns the errors at `path` and, with `"below"`, also those inside its value. */
export function useErrors(path: FieldPath, extent: "exact" | "below"): Diagnostic[] {
  const own = [...useContext(ScopeContext), ...segments(path)];
  const applies = (at: Path) => own.every((segment, index) => at[index] === segment) && (extent === "below" || at.length === own.length);
  return useUncorrected(useForm().error).filter((one) => applies(parsePath(fieldOf(one))));
}

/** Throws an error that the form shows at its fields, unless no field has a message. */
export function rejectFields(messages: Record<string, string | false | undefined>): void {
  const diagnostics = Object.entries(messages).flatMap(([at, message]) => (message ? [create(DiagnosticSchema, { at, message })] : []));
  if (diagnostics.length > 0) throw new RpcError("Some fields are invalid", "", diagnostics);
}

/** The errors that mounted fields show, once for each such field. */
const errorsAtFields = new Store<Diagnostic[]>([]);

function FieldError({ error }: { error: Diagnostic }) {
  useLayoutEffect(() => {
    errorsAtFields.set([...errorsAtFields.value, error]);
    return () => errorsAtFields.set(errorsAtFields.value.toSpliced(errorsAtFields.value.indexOf(error), 1));
  }, [error]);
  return <div class="field-error"><DiagnosticText problem={error} atField /></div>;
}

/** Shows the parts of an error that no field shows. */
export function RemainingError({ error }: { error?: Error }) {
  const shown = useStore(errorsAtFields);
  const remaining = useUncorrected(error).filter((one) => !shown.includes(one));
  if (errorsOf(error).length === 0) return <ErrorNotice error={error} />;
  return remaining.length > 0 ? <ErrorNotice error={new RpcError("", "", remaining)} /> : null;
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

export function Messages({ id, errors, hint }: { id?: string; errors: Diagnostic[]; hint?: ComponentChildren }) {
  return (
    <div id={id} class="messages">
      {errors.map((error) => <FieldError error={error} />)}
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
