// A JSON schema as a tree. Nested schemas render when they are opened, so recursive models stay finite.
import { CodeBlock, Disclosure, Prose } from "../widgets";
import { exampleOf, listOf, resolve, type OpenApi, type Schema } from "./openapi";

const CONSTRAINTS = [
  ["minimum", "Minimum"],
  ["maximum", "Maximum"],
  ["minLength", "Minimum length"],
  ["maxLength", "Maximum length"],
  ["minItems", "Minimum items"],
  ["maxItems", "Maximum items"],
  ["pattern", "Pattern"],
  ["default", "Default"],
] as const;

export function SchemaView(props: { file: OpenApi; mediaType: string; schema: Schema; direction: "request" | "response" }) {
  const { file, mediaType, schema } = props;
  return (
    <div class="schema">
      <div class="row caption">
        <span class="grow">{typeName(file, schema)}</span>
        <code class="muted">{mediaType}</code>
      </div>
      <Prose text={resolve(file, schema).description} />
      <Members file={file} members={membersOf(file, schema)} />
      {mediaType.endsWith("json") && (
        <Disclosure label="Example">{() => <CodeBlock label="Example" text={JSON.stringify(exampleOf(file, schema, props.direction), null, 2)} />}</Disclosure>
      )}
    </div>
  );
}

function typeName(file: OpenApi, source: Schema | undefined, depth = 0): string {
  const schema = resolve(file, source);
  if (schema.type === "array" && depth < 3) return `array of ${typeName(file, schema.items, depth + 1)}`;
  const model = schema.properties && source?.$ref?.split("/").at(-1);
  const type = [schema.type ?? (schema.properties ? "object" : "any")].flat().join(" or ");
  return model ?? (schema.format ? `${type} (${schema.format})` : type);
}

interface Member {
  name: string;
  schema: Schema;
  required: boolean;
}

/** Returns the properties and alternatives of a schema, or of its items. */
function membersOf(file: OpenApi, source: Schema): Member[] {
  const outer = resolve(file, source);
  const schema = outer.type === "array" ? resolve(file, outer.items) : outer;
  const properties = Object.entries(schema.properties ?? {}).map(([name, property]) => ({ name, schema: property, required: listOf(schema.required).includes(name) }));
  const alternatives = listOf(schema.oneOf ?? schema.anyOf).map((one, index) => ({ name: `Alternative ${index + 1}`, schema: one, required: false }));
  return [...properties, ...alternatives];
}

function Members({ file, members }: { file: OpenApi; members: Member[] }) {
  if (members.length === 0) return null;
  return (
    <ul class="entries">
      {members.map((member) => (
        <MemberView key={member.name} file={file} member={member} />
      ))}
    </ul>
  );
}

function MemberView({ file, member }: { file: OpenApi; member: Member }) {
  const schema = resolve(file, member.schema);
  const members = membersOf(file, member.schema);
  const constraints = CONSTRAINTS.filter(([keyword]) => schema[keyword] !== undefined).map(([keyword, label]) => `${label}: ${JSON.stringify(schema[keyword])}`);
  if (schema.enum) constraints.unshift(`One of: ${listOf(schema.enum).map((value) => JSON.stringify(value)).join(", ")}`);
  return (
    <li>
      <div class="row">
        <code class="name">{member.name}</code>
        <span class="muted">{typeName(file, member.schema)}</span>
        {member.required && <span class="required">required</span>}
        {schema.readOnly && <span class="muted">read-only</span>}
      </div>
      <Prose text={schema.description} />
      {constraints.length > 0 && <p class="muted constraints">{constraints.join(" · ")}</p>}
      {members.length > 0 && <Disclosure label="Properties">{() => <Members file={file} members={members} />}</Disclosure>}
    </li>
  );
}
