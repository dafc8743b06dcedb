// Controls for maps, lists of objects and optional objects.
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import type { Diagnostic } from "@gen/model/v1/document_pb";
import { Plus, Trash2 } from "lucide";
import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { isEqual, isObject } from "../lib/json";
import { Button, Dropdown, type Parent } from "../ui/basics";
import { Expression, SealedValue, emptyExpression, isSealed, type Location } from "./expression";
import { Field, Messages, Scope, useDraft, useErrors, useForm, type FieldProps } from "./form";

function Group({ label, hint, errors, children }: Parent & Omit<FieldProps, "path"> & { errors: Diagnostic[] }) {
  return (
    <fieldset class="group wide">
      <legend>{label}</legend>
      <Messages errors={errors} hint={hint} />
      {children}
    </fieldset>
  );
}

/** Blocks the form's submission while `message` is not empty. */
const validity = (message: string) => (input: HTMLInputElement | null) => input?.setCustomValidity(message);

type Pair = [string, JsonValue];

interface PairsProps extends FieldProps {
  /** The noun for one pair. */
  item: string;
  keyPlaceholder?: string;
  valuePlaceholder?: string;
  /** Makes the values booleans, with this label. */
  flag?: string;
  /** Make the keys or the values expressions with these locations. */
  keys?: readonly Location[];
  values?: readonly Location[];
  /** The heading of the keys of a mapping. Its values are headed “Source”. */
  target?: string;
}

/** A map of strings or booleans. */
export function Pairs({ path, item, keyPlaceholder = "Name", valuePlaceholder = "Value", flag, keys, values, target, ...group }: PairsProps) {
  const { get, set } = useDraft();
  const { readOnly } = useForm();
  const stored = get(path) ?? {};
  const toMap = (pairs: Pair[]) => Object.fromEntries(pairs.filter(([key]) => key));
  // The typed rows are shown while they match the draft, because a map cannot hold unnamed or duplicate keys.
  const [typed, setTyped] = useState<Pair[]>([]);
  const rows = isEqual(toMap(typed), stored) ? typed : Object.entries(stored as JsonObject);
  const commit = (pairs: Pair[]) => {
    setTyped(pairs);
    set(path, pairs.some(([key]) => key) ? toMap(pairs) : undefined);
  };
  const errors = useErrors(path, "below");
  const keyControl = ([key, value]: Pair, index: number) => {
    const [name, onChange] = [`${item} ${index + 1}`, (text: string) => commit(rows.with(index, [text, value]))];
    const problem = key ? (rows.findIndex(([other]) => other === key) < index ? "This name is used twice." : "") : value ? "Enter a name." : "";
    if (keys) return <Expression locations={keys} labels={[`Location of ${name}`, `Name of ${name}`]} problem={problem} invalid={errors.length > 0} value={key} onChange={onChange} />;
    return <input ref={validity(problem)} aria-label={`Name of ${name}`} aria-invalid={errors.length > 0} placeholder={keyPlaceholder} spellcheck={false} value={key} onInput={(event) => onChange(event.currentTarget.value)} />;
  };
  const valueControl = ([key, value]: Pair, index: number) => {
    const [name, onChange] = [`${item} ${index + 1}`, (next: JsonValue) => commit(rows.with(index, [key, next]))];
    if (flag) return <label class="row"><input type="checkbox" checked={value === true} onChange={(event) => onChange(event.currentTarget.checked)} />{flag}</label>;
    if (isSealed(value)) return <SealedValue onReplace={() => onChange(emptyExpression(values?.filter(({ suffix }) => suffix)))} />;
    // An <input> would drop line breaks.
    if (values && !/[\r\n]/.test(String(value))) return <Expression locations={values} labels={[`Source of ${name}`, `Value of ${name}`]} value={String(value)} onChange={onChange} />;
    return <textarea rows={1} aria-label={`Value of ${name}`} placeholder={valuePlaceholder} spellcheck={false} value={String(value)} onInput={(event) => onChange(event.currentTarget.value)} />;
  };
  return (
    <Group {...group} errors={errors}>
      {target && rows.length > 0 && <div class="pair headings hint"><span>{target}</span><span>Source</span></div>}
      {rows.map((pair, index) => (
        <div class="pair">
          {keyControl(pair, index)}
          {valueControl(pair, index)}
          {!readOnly && <Button variant="quiet" icon={Trash2} label={`Remove ${item} ${index + 1}`} onClick={() => commit(rows.toSpliced(index, 1))} />}
        </div>
      ))}
      {readOnly ? rows.length === 0 && <p class="muted">None</p> : <div><Button icon={Plus} onClick={() => commit([...rows, [emptyExpression(keys), flag ? false : emptyExpression(values)]])}>Add {item}</Button></div>}
    </Group>
  );
}

/** A list of expressions. `joined` stores it as one comma-separated text. */
export function Expressions({ path, item, locations, joined, ...group }: FieldProps & { item: string; locations: readonly Location[]; joined?: boolean }) {
  const { get, set } = useDraft();
  const { readOnly } = useForm();
  const stored = get(path) ?? [];
  const rows = Array.isArray(stored) ? stored.map(String) : String(stored).split(/,\s*/);
  const commit = (next: string[]) => set(path, next.length === 0 ? undefined : joined ? next.join(",") : next);
  const errors = useErrors(path, "below");
  return (
    <Group {...group} errors={errors}>
      {rows.map((value, index) => (
        <div class="pair single">
          <Expression locations={locations} labels={[`Location of ${item} ${index + 1}`, `Name of ${item} ${index + 1}`]} invalid={errors.length > 0} value={value} onChange={(text) => commit(rows.with(index, text))} />
          {!readOnly && <Button variant="quiet" icon={Trash2} label={`Remove ${item} ${index + 1}`} onClick={() => commit(rows.toSpliced(index, 1))} />}
        </div>
      ))}
      {readOnly ? rows.length === 0 && <p class="muted">None</p> : <div><Button icon={Plus} onClick={() => commit([...rows, emptyExpression(locations)])}>Add {item}</Button></div>}
    </Group>
  );
}

export function Tags() {
  return <Pairs path="tags" label="Tags" item="tag" />;
}

function Entry({ title, name, onRemove, children }: Parent & { title: string; name: string; onRemove: () => void }) {
  const id = useId();
  return (
    <div class="entry" role="group" aria-labelledby={id}>
      <div class="row spread">
        <strong id={id}>{title}</strong>
        {!useForm().readOnly && <Button variant="quiet" icon={Trash2} label={`Remove ${title}`} onClick={onRemove} />}
      </div>
      <Scope path={[name]}><EntryErrors /><div class="fields">{children}</div></Scope>
    </div>
  );
}

function EntryErrors() {
  return <Messages errors={useErrors([], "exact")} />;
}

/** A list of objects. `children` are the fields of one object. */
export function Items({ path, item, initial, children, ...group }: FieldProps & Parent & { item: string; initial?: (items: JsonValue[]) => JsonObject }) {
  const { get, set } = useDraft();
  const stored = get(path);
  const items = Array.isArray(stored) ? stored : [];
  // A removal shifts the items, so their controls must not retain typed text.
  const [removals, setRemovals] = useState(0);
  const removeAt = (index: number) => {
    setRemovals(removals + 1);
    set(path, items.length > 1 ? items.toSpliced(index, 1) : undefined);
  };
  return (
    <Group {...group} errors={useErrors(path, "exact")}>
      <Scope path={path}>
        {items.map((_, index) => (
          <Entry key={`${removals}-${index}`} name={String(index)} title={`${item} ${index + 1}`} onRemove={() => removeAt(index)}>{children}</Entry>
        ))}
      </Scope>
      {useForm().readOnly ? items.length === 0 && <p class="muted">None</p> : <div><Button icon={Plus} onClick={() => set(path, [...items, initial?.(items) ?? {}])}>Add {item}</Button></div>}
    </Group>
  );
}

interface EntriesProps extends FieldProps {
  item: string;
  keyLabel: string;
  /** The key that is proposed for a new entry. */
  defaultKey?: string;
  keyPlaceholder?: string;
  /** The keys that can be added, with their labels. Without it, the user types a key. */
  choices?: (readonly [key: string, label: string])[];
  initial?: (key: string) => JsonValue;
  /** Keys that the form edits elsewhere. */
  omit?: string[];
  /** Converts between the keys that users read and type, and the stored ones. */
  notation?: { display: (stored: string) => string; store: (typed: string) => string };
  children: ComponentChildren;
}

/** A map of objects or texts. `children` are the fields of one value. */
export function Entries({ path, item, keyLabel, defaultKey = "", keyPlaceholder, choices, initial, omit = [], notation = { display: String, store: String }, children, ...group }: EntriesProps) {
  const { get, set } = useDraft();
  const stored = get(path);
  const map = isObject(stored) ? stored : {};
  const keys = Object.keys(map).filter((key) => !omit.includes(key));
  const [typed, setTyped] = useState<string>();
  const key = typed ?? (Object.hasOwn(map, defaultKey) ? "" : defaultKey);
  const canAdd = key !== "" && !Object.keys(map).map(notation.display).includes(notation.display(notation.store(key)));
  const add = () => {
    if (canAdd) set(path, { ...map, [notation.store(key)]: initial?.(key) ?? {} });
    setTyped(undefined);
  };
  const labelOf = (name: string) => choices?.find(([choice]) => choice === name)?.[1] ?? name;
  const removeKey = (removed: string) => {
    const rest = Object.entries(map).filter(([other]) => other !== removed);
    set(path, rest.length > 0 ? Object.fromEntries(rest) : undefined);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Enter") return;
    event.preventDefault();
    add();
  };
  return (
    <Group {...group} errors={useErrors(path, "exact")}>
      <Scope path={path}>
        {keys.map((name) => <Entry key={name} name={name} title={`${item} ${labelOf(notation.display(name))}`} onRemove={() => removeKey(name)}>{children}</Entry>)}
      </Scope>
      {useForm().readOnly ? keys.length === 0 && <p class="muted">None</p> : (
        <div class="row">
          {choices ? <Dropdown aria-label={`${keyLabel} of a new ${item}`} options={choices} value={key} onChange={setTyped} /> : (
            <input class="short" aria-label={`${keyLabel} of a new ${item}`} placeholder={keyPlaceholder ?? keyLabel} value={key} onInput={(event) => setTyped(event.currentTarget.value)} onKeyDown={onKeyDown} />
          )}
          <Button icon={Plus} disabled={!canAdd} onClick={add}>Add {item}</Button>
        </div>
      )}
    </Group>
  );
}

/** An object that a checkbox adds or removes. `children` are its fields. */
export function Optional({ path, label, hint, initial = {}, children }: FieldProps & Parent & { initial?: JsonObject }) {
  const { get, set } = useDraft();
  const id = useId();
  const value = get(path);
  const [removed, setRemoved] = useState<JsonValue>();
  const toggle = () => {
    setRemoved(value);
    set(path, value ? undefined : (removed ?? initial));
  };
  return (
    <>
      <div class="field inline wide">
        <label for={id}>{label}</label>
        <input id={id} type="checkbox" checked={value !== undefined} onChange={toggle} />
        <Messages errors={useErrors(path, "exact")} hint={hint} />
      </div>
      {value !== undefined && <Scope path={path}>{children}</Scope>}
    </>
  );
}

export type Alternative = readonly [member: string, label: string, fields?: () => ComponentChildren, initial?: JsonObject];

/** An object of which exactly one member is set. */
export function OneOf({ alternatives, onChange, ...field }: FieldProps & { alternatives: readonly Alternative[]; onChange?: (member: string) => void }) {
  const { get, set } = useDraft();
  const value = get(field.path);
  const member = Object.keys(isObject(value) ? value : {})[0] ?? "";
  const find = (name: string) => alternatives.find(([known]) => known === name);
  const MemberFields = find(member)?.[2];
  const choose = (name: string) => {
    set(field.path, { [name]: find(name)?.[3] ?? {} });
    onChange?.(name);
  };
  return (
    <>
      <Field {...field} extent={MemberFields ? "exact" : "below"}>
        {(attributes) => (
          <Dropdown {...attributes} required options={alternatives.map(([name, label]) => [name, label])} value={member} onChange={choose} />
        )}
      </Field>
      {MemberFields && <Scope key={member} path={field.path}><Scope path={member}><MemberFields /></Scope></Scope>}
    </>
  );
}
