// Creates or edits one document, as a form or as JSON.
import type { JsonObject } from "@bufbuild/protobuf";
import type { ChangeReply } from "@gen/admin/v1/config_pb";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { ConflictError, change, fromDraft, put, replace, toDraft, toItem, type Item, type KindName } from "../api/documents";
import { canWrite } from "../api/session";
import { isEqual, isObject, merge, pretty, setAt } from "../lib/json";
import { toError, useAction } from "../lib/query";
import { useUnsavedWarning } from "../lib/router";
import { Button, Notice, Segmented, type Parent } from "../ui/basics";
import { CodeEditor, TextDiff } from "../ui/on-demand";
import { ErrorNotice } from "../ui/states";
import { notify } from "../ui/toasts";
import { Form, RemainingError } from "./form";
import { StackOwner } from "./stack-owner";

/** The path of a creation form's fields that are not part of the document, such as the plan of a new key. */
export const RELATED = "~related";

interface EditorProps<K extends KindName> extends Parent {
  kind: K;
  /** The stored document. Without it, the editor creates one from `initial`. */
  item?: Item<K>;
  initial?: JsonObject;
  /** Replaces the plain creation, for example to add related documents. The first result must be the new document. */
  create?: (draft: JsonObject, related: JsonObject) => Promise<ChangeReply>;
  /** Throws to reject a document that the control node would store, but not deploy. */
  validate?: (draft: JsonObject, original: JsonObject) => void;
  onCreated?: (item: Item<K>, reply: ChangeReply) => void;
  submitLabel?: string;
  /** Shown beside the switch between form and JSON. */
  header?: ComponentChildren;
}

/** Returns the canonical JSON of a draft, or why it is not a valid document. */
function normalize(kind: KindName, draft: JsonObject | string): JsonObject | Error {
  try {
    const value: unknown = typeof draft === "string" ? JSON.parse(draft) : setAt(draft, [RELATED], undefined);
    return isObject(value) ? toDraft(kind, fromDraft(kind, value)) : new Error("The document must be a JSON object");
  } catch (thrown) {
    return toError(thrown);
  }
}

function Conflict({ before, after, onMerge, onDiscard }: { before: JsonObject; after: JsonObject; onMerge: () => void; onDiscard: () => void }) {
  return (
    <Notice tone="danger">
      <div class="stack">
        <span><strong>Someone else changed this after you opened it.</strong> Your changes were not saved. This is what changed:</span>
        <TextDiff label="The other changes" before={pretty(before)} after={pretty(after)} />
        <div class="row">
          <Button onClick={onMerge}>Apply my changes on top</Button>
          <Button onClick={onDiscard}>Discard my changes</Button>
        </div>
      </div>
    </Notice>
  );
}

export function DocumentEditor<K extends KindName>({ kind, item, initial = {}, create, validate, onCreated, submitLabel, header, children }: EditorProps<K>) {
  // The version that the draft is based on. It follows `item` only while there are no unsaved changes.
  const [base, setBase] = useState(item);
  const original = useMemo(() => (base ? toDraft(kind, base.value) : initial), [base]);
  const [draft, setDraft] = useState(original);
  // The text of the JSON editor; absent while the form is shown.
  const [text, setText] = useState(children ? undefined : pretty(original));
  const [isReviewing, setReviewing] = useState(false);
  const action = useAction();
  const edited = useMemo(() => normalize(kind, text ?? draft), [text, draft]);
  const unedited = useMemo(() => normalize(kind, original), [original]);
  const isDirty = edited instanceof Error || unedited instanceof Error || !isEqual(edited, unedited);
  useUnsavedWarning(isDirty);

  const load = (next: Item<K> | undefined, value = next ? toDraft(kind, next.value) : initial) => {
    setBase(next);
    setDraft(value);
    setText((current) => (current === undefined ? undefined : pretty(value)));
  };
  const discard = (next: Item<K> | undefined, value?: JsonObject) => {
    load(next, value);
    action.clear();
  };
  useLayoutEffect(() => {
    if (item && base && item.version > base.version && !isDirty) load(item);
  }, [item]);

  const save = async () => {
    if (edited instanceof Error) throw edited;
    if (base && !isDirty) return notify("No changes to save");
    validate?.(edited, original);
    const related = text === undefined && isObject(draft[RELATED]) ? draft[RELATED] : {};
    const reply = await (base ? replace(base, edited) : (create?.(edited, related) ?? change(put(kind, edited))));
    const saved = toItem(kind, reply.results[0]);
    notify(base ? "Saved" : "Created", reply.diagnostics);
    setReviewing(false);
    if (base) load(saved);
    else onCreated?.(saved, reply);
  };
  const switchTo = (mode: string) =>
    action.run(async () => {
      if (edited instanceof Error) throw edited;
      setDraft(setAt(edited, [RELATED], draft[RELATED]) as JsonObject);
      setText(mode === "JSON" ? pretty(edited) : undefined);
    });

  const current = action.error instanceof ConflictError ? (action.error.current as Item<K>) : undefined;
  const theirs = current && toDraft(kind, current.value);
  const mergeChanges = () => {
    if (edited instanceof Error) return;
    discard(current, merge(original, edited, theirs) as JsonObject);
    setReviewing(true);
  };
  return (
    <Form draft={draft} setDraft={setDraft} error={action.error} readOnly={!canWrite()} isNew={!base} onSubmit={() => action.run(save)}>
      {item && <StackOwner kind={kind} ids={item.ids} />}
      <div class={`editor-header ${header ? "" : "bare"}`}>
        {header}
        {children && <Segmented label="Editor" options={["Form", "JSON"]} value={text === undefined ? "Form" : "JSON"} onChange={switchTo} />}
      </div>
      {text === undefined ? children : <CodeEditor tall label="Document as JSON" language="json" value={text} onChange={canWrite() ? setText : undefined} />}
      {!canWrite() && <><ErrorNotice error={action.error} /><p class="muted">Your role is viewer, so this form is read-only.</p></>}
      {canWrite() && (
        <div class="save-bar stack">
          {base && isDirty && isReviewing && !theirs && (
            edited instanceof Error ? <Notice tone="warning">{edited.message}</Notice> : <TextDiff label="Your changes" before={pretty(original)} after={pretty(edited)} />
          )}
          {theirs ? <Conflict before={original} after={theirs} onMerge={mergeChanges} onDiscard={() => discard(current)} /> : <RemainingError error={action.error} />}
          <div class="row">
            <Button submit variant="primary" busy={action.busy}>{submitLabel ?? (base ? "Save" : "Create")}</Button>
            {base && isDirty && (
              <>
                <Button onClick={() => setReviewing(!isReviewing)}>{isReviewing ? "Hide changes" : "Review changes"}</Button>
                <Button variant="quiet" onClick={() => discard(item && item.version > base.version ? item : base)}>Discard</Button>
                <span class="muted">Unsaved changes</span>
              </>
            )}
          </div>
        </div>
      )}
    </Form>
  );
}
