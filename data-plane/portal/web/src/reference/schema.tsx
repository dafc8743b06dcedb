// A JSON schema as a tree. Nested schemas render when they are opened, so recursive models stay finite.
import { useState } from "preact/hooks";
import { Prose } from "../markdown";
import { Badge, Disclosure } from "../widgets";
import { givenExample, isSentIn, listOf, mediaTypesOf, resolve, toText, type Direction, type Media, type Message, type OpenApi, type Schema } from "./openapi";

/** A longer list of values is collapsed. */
const VALUES_MAX = 20;
const CONSTRAINTS = [
  ["minimum", "Minimum"],
  ["maximum", "Maximum"],
  ["minLength", "Minimum length"],
  ["maxLength", "Maximum length"],
  ["minItems", "Minimum items"],
  ["maxItems", "Maximum items"],
  ["pattern", "Pattern"],
  ["const", "Value"],
  ["default", "Default"],
] as const;

interface Context {
  file: OpenApi;
  direction: Direction;
}

/** A property, parameter, header or alternative. */
interface Member extends Media {
  name: string;
  description?: string;
  required?: boolean;
  deprecated?: boolean;
}

export function BodyView({ message, ...context }: Context & { message: Message }) {
  const mediaTypes = mediaTypesOf(message);
  const [mediaType, setMediaType] = useState(mediaTypes[0]);
  if (!mediaType) return null;
  const schema = message.content?.[mediaType]?.schema;
  return (
    <div class="schema">
      <div class="row caption">
        <span class="grow">{typeName(context.file, schema)}</span>
        {mediaTypes.length === 1 ? <code class="muted">{mediaType}</code> : (
          <select aria-label="Media type" value={mediaType} onChange={(event) => setMediaType(event.currentTarget.value)}>{mediaTypes.map((one) => <option>{one}</option>)}</select>
        )}
      </div>
      <Prose text={resolve(context.file, schema).description} />
      <Members {...context} members={membersOf(context, schema)} />
    </div>
  );
}

export function typeName(file: OpenApi, source: Schema | undefined, depth = 0): string {
  const schema = resolve(file, source);
  const alternatives = listOf(schema.oneOf ?? schema.anyOf);
  const inner = (one: Schema | undefined) => typeName(file, one, depth + 1);
  if (Object.keys(schema.properties ?? {}).length > 0) {
    // The gateway names an inline schema after its operation.
    const model = source?.$ref?.split("/").at(-1)?.replace(/^.*Response\d{3,}$/, "");
    return toText(schema.title) || model || "object";
  }
  if (alternatives.length > 0 && alternatives.length <= 4 && depth < 3) return [...new Set(alternatives.map(inner))].join(" or ");
  if (alternatives.length > 0) return `one of ${alternatives.length} types`;
  const name = (type: string) => (type === "array" && depth < 3 ? `array of ${inner(schema.items)}` : schema.format && type !== "null" ? `${type} (${schema.format})` : type);
  const sample = schema.const ?? listOf(schema.enum)[0];
  return [schema.type ?? (sample === undefined ? "any" : typeof sample)].flat().map(name).join(" or ");
}

/** Returns the properties and alternatives of a schema, or of its items. */
function membersOf({ file, direction }: Context, source: Schema | undefined): Member[] {
  const outer = resolve(file, source);
  const schema = outer.items ? resolve(file, outer.items) : outer;
  const properties = Object.entries(schema.properties ?? {}).map(([name, property]) => ({ name, schema: property, required: listOf(schema.required).includes(name) }));
  const others = typeof schema.additionalProperties === "object" ? [{ name: "Any other name", schema: schema.additionalProperties }] : [];
  const alternatives = listOf(schema.oneOf ?? schema.anyOf).map((one, index) => ({ name: `Option ${index + 1}`, schema: one }));
  const areBareTypes = alternatives.length <= 4 && alternatives.every((one) => Object.keys(one.schema.items ?? one.schema).join() === "type");
  return [...properties.filter((one) => isSentIn(direction, one.schema)), ...others, ...(areBareTypes ? [] : alternatives)];
}

export function Members({ members, ...context }: Context & { members: Member[] }) {
  if (members.length === 0) return null;
  return <ul class="entries">{members.map((member) => <MemberView key={member.name} {...context} member={member} />)}</ul>;
}

function Values({ label, values }: { label: string; values: unknown[] }) {
  const list = () => values.map((value) => <>{" "}<code>{toText(value) || '""'}</code></>);
  if (values.length > VALUES_MAX) return <Disclosure label={`${label} ${values.length} values`}>{list}</Disclosure>;
  return values[0] === undefined ? null : <span>{label}:{list()}</span>;
}

function MemberView({ member, ...context }: Context & { member: Member }) {
  const { file } = context;
  const schema = resolve(file, member.schema);
  const members = membersOf(context, member.schema);
  return (
    <li>
      <div class="row">
        <code class="name">{member.name}</code>
        <span class="muted">{typeName(file, member.schema)}{schema.nullable && " or null"}</span>
        {member.required && <span class="required">required</span>}
        {(member.deprecated || schema.deprecated) && <Badge tone="warning">Deprecated</Badge>}
      </div>
      <Prose text={member.description ?? schema.description} />
      <div class="row muted constraints">
        <Values label="One of" values={listOf(schema.enum ?? resolve(file, schema.items).enum)} />
        {CONSTRAINTS.map(([keyword, label]) => <Values label={label} values={[schema[keyword]]} />)}
        {members.length === 0 && <Values label="Example" values={[givenExample(file, member)]} />}
      </div>
      {members.length > 0 && <Disclosure label={members[0]?.name === "Option 1" ? "Options" : "Properties"}>{() => <Members {...context} members={members} />}</Disclosure>}
    </li>
  );
}
