// The controls of the try-it form.
import { givenExample, listOf, toText, type OpenApi } from "./openapi";
import { isList, type Field, type FieldValue } from "./request";
import { typeName } from "./schema";

interface ValueProps<T> {
  value: T;
  onChange: (value: T) => void;
}

function FileChooser({ onChange }: Pick<ValueProps<FieldValue>, "onChange">) {
  return <input type="file" onChange={(event) => onChange(event.currentTarget.files?.[0] ?? "")} />;
}

export function exampleText(file: OpenApi, field: Field): string {
  return [givenExample(file, field) ?? field.schema?.default].flat().map(toText).join(", ");
}

export function FieldInput({ file, field, value, onChange }: ValueProps<FieldValue> & { file: OpenApi; field: Field }) {
  const { schema = {}, credential } = field;
  const choices = (schema.type === "boolean" ? [true, false] : listOf(schema.enum)).map(toText);
  const notes = [typeName(file, schema), isList(field) && "comma-separated", field.required && "required"].filter(Boolean);
  const common = { required: field.in === "path", value: String(value) };
  function control() {
    if (field.in === "form" && (schema.items ?? schema).format === "binary") return <FileChooser onChange={onChange} />;
    if (choices.length > 0) {
      return <select {...common} onChange={(event) => onChange(event.currentTarget.value)}><option value="">Not set</option>{choices.map((choice) => <option value={choice}>{choice}</option>)}</select>;
    }
    const placeholder = credential === "basic" ? "name:password" : exampleText(file, field);
    return <input {...common} type="text" class={credential && value ? "secret" : undefined} placeholder={placeholder} autocomplete="off" spellcheck={false} onInput={(event) => onChange(event.currentTarget.value)} />;
  }
  return (
    <label class="field inline">
      <span>{field.label} {!credential && <span class="muted">{notes.join(", ")}</span>}</span>
      {control()}
    </label>
  );
}

export function BodyInput({ mediaType, examples, value, onChange }: ValueProps<FieldValue> & { mediaType: string; examples: [string, string][] }) {
  const isText = /^text\/|[/+](json|xml|yaml|graphql)\b|ndjson|urlencoded/.test(mediaType);
  return (
    <>
      {isText && examples.length > 1 && (
        <label class="field inline">
          <span>Example</span>
          <select onChange={(event) => onChange(examples[event.currentTarget.selectedIndex]?.[1] ?? "")}>{examples.map(([name]) => <option>{name}</option>)}</select>
        </label>
      )}
      {(isText || mediaType === "*/*" || examples.length > 0) && typeof value === "string" && (
        <label class="field">
          <span>Body <span class="muted">{mediaType}</span></span>
          <textarea class="mono" rows={7} spellcheck={false} value={value} onInput={(event) => onChange(event.currentTarget.value)} />
        </label>
      )}
      {!isText && <label class="field"><span>File <span class="muted">{mediaType}</span></span><FileChooser onChange={onChange} /></label>}
    </>
  );
}

export function HeaderInputs({ value: headers, onChange }: ValueProps<[string, string][]>) {
  return (
    <>
      {headers.map(([name, value], index) => (
        <div class="header-row">
          <input aria-label={`Name of header ${index + 1}`} placeholder="Name" spellcheck={false} value={name} onInput={(event) => onChange(headers.with(index, [event.currentTarget.value.trim(), value]))} />
          <input aria-label={`Value of header ${index + 1}`} placeholder="Value" autocomplete="off" spellcheck={false} value={value} onInput={(event) => onChange(headers.with(index, [name, event.currentTarget.value]))} />
          <button type="button" class="small" aria-label={`Remove header ${index + 1}`} onClick={() => onChange(headers.toSpliced(index, 1))}>Remove</button>
        </div>
      ))}
    </>
  );
}
