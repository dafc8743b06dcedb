// The subset of OpenAPI 3.0 that the portal publishes.

export interface Schema {
  $ref?: string;
  type?: string | string[];
  title?: string;
  format?: string;
  description?: string;
  example?: unknown;
  examples?: unknown[];
  default?: unknown;
  const?: unknown;
  enum?: unknown[];
  readOnly?: boolean;
  writeOnly?: boolean;
  nullable?: boolean;
  deprecated?: boolean;
  additionalProperties?: Schema | boolean;
  required?: string[];
  properties?: Record<string, Schema>;
  items?: Schema;
  allOf?: Schema[];
  oneOf?: Schema[];
  anyOf?: Schema[];
  minimum?: number;
  maximum?: number;
  minLength?: number;
  maxLength?: number;
  minItems?: number;
  maxItems?: number;
  pattern?: string;
}

/** The type and examples of a parameter, header or media type. */
export interface Media {
  schema?: Schema;
  example?: unknown;
  examples?: Record<string, { summary?: string; value: unknown }>;
}

export type Direction = "request" | "response";

export interface ExternalDocs {
  url?: string;
  description?: string;
}

export interface Parameter extends Media {
  name: string;
  in: "path" | "query" | "header";
  required?: boolean;
  description?: string;
  deprecated?: boolean;
  style?: string;
  explode?: boolean;
  "x-sluice-greedy"?: boolean;
}

/** A request body or a response. */
export interface Message {
  description?: string;
  headers?: Record<string, Media & { description?: string }>;
  content?: Record<string, Media>;
}

interface OperationObject {
  operationId?: string;
  summary?: string;
  description?: string;
  deprecated?: boolean;
  tags?: string[];
  externalDocs?: ExternalDocs;
  parameters?: Parameter[];
  requestBody?: Message;
  responses: Record<string, Message>;
  security?: Record<string, string[]>[];
}

interface SecurityScheme {
  type: string;
  name?: string;
  in?: Credential["in"];
  scheme?: string;
  description?: string;
  flows?: Record<string, { authorizationUrl?: string; tokenUrl?: string }>;
  openIdConnectUrl?: string;
  "x-amazon-apigateway-authtype"?: string;
}

export interface OpenApi {
  info: {
    description?: string;
    termsOfService?: string;
    contact?: { name?: string; url?: string; email?: string };
    license?: { name?: string; url?: string };
  };
  externalDocs?: ExternalDocs;
  tags?: { name: string; description?: string; "x-displayName"?: string }[];
  paths: Record<string, Record<string, OperationObject>>;
  components: { securitySchemes?: Record<string, SecurityScheme> };
}

export interface Credential {
  kind: "key" | "bearer" | "basic" | "sigv4" | "custom";
  label: string;
  name: string;
  in: "header" | "query" | "cookie";
  scopes: string[];
  scheme?: SecurityScheme;
}

export interface Operation extends OperationObject {
  /** Identifies the operation in URLs. */
  key: string;
  method: string;
  path: string;
  group: string;
  /** The sets of credentials of which a request needs one. */
  alternatives: Credential[][];
  /** The credentials of all alternatives. */
  credentials: Credential[];
}

function credential(scheme: SecurityScheme | undefined, scopes: string[]): Credential {
  const common = { name: scheme?.name ?? "Authorization", in: scheme?.in ?? "header", scopes, scheme };
  if (scheme?.scheme === "basic") return { ...common, kind: "basic", label: "User name and password" };
  if (scheme?.scheme === "bearer") return { ...common, kind: "bearer", label: "Bearer token" };
  if (scheme?.type === "oauth2" || scheme?.type === "openIdConnect") return { ...common, kind: "bearer", label: "OAuth 2.0 access token" };
  if (scheme?.["x-amazon-apigateway-authtype"]) return { ...common, kind: "sigv4", label: "AWS Signature Version 4" };
  return common.name === "x-api-key" ? { ...common, kind: "key", label: "API key" } : { ...common, kind: "custom", label: common.name };
}

export function distinct(credentials: Credential[]): Credential[] {
  return [...new Map(credentials.map((one) => [`${one.in} ${one.label}`, one])).values()];
}

/** Lists the operations in the order of the file's tags. */
export function operationsOf(file: OpenApi): Operation[] {
  const ranks = new Map(file.tags?.map((tag, index) => [tag.name, index]));
  const operations = Object.entries(file.paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => {
      const alternatives = listOf(operation.security).map((all) => Object.entries(all).map(([name, scopes]) => credential(file.components.securitySchemes?.[name], scopes)));
      const group = operation.tags?.[0] ?? (path.split("/")[1] || "/");
      return { ...operation, key: `${method} ${path}`, method, path, group, alternatives, credentials: distinct(alternatives.flat()) };
    }),
  );
  return operations.sort((left, right) => (ranks.get(left.group) ?? ranks.size) - (ranks.get(right.group) ?? ranks.size));
}

export const isJson = (mediaType: string) => /json\s*(;|$)/.test(mediaType);
export const isSentIn = (direction: Direction, schema: Schema) => !(direction === "request" ? schema.readOnly : schema.writeOnly);
export const toText = (value: unknown) => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));

/** Returns the media types of a body, JSON first. */
export function mediaTypesOf(message: Message | undefined): string[] {
  return Object.keys(message?.content ?? {}).sort((left, right) => Number(isJson(right)) - Number(isJson(left)));
}

/** Returns the first example that the file gives for a parameter. */
export function givenExample(file: OpenApi, media: Media): unknown {
  const schema = resolve(file, media.schema);
  return media.example ?? Object.values(media.examples ?? {})[0]?.value ?? schema.example ?? listOf(schema.examples)[0];
}

/** Returns the names and texts of a body's examples. A JSON body without one gets them from its schema. */
export function examplesOf(file: OpenApi, message: Message | undefined, mediaType: string, direction: Direction): [name: string, text: string][] {
  const media = message?.content?.[mediaType];
  const format = (value: unknown) => (typeof value === "string" && (!isJson(mediaType) || /^\s*[[{]/.test(value)) ? value : JSON.stringify(value, null, 2));
  if (media?.examples) return Object.entries(media.examples).map(([name, { summary, value }]) => [summary ?? name, format(value)]);
  if (media?.example !== undefined) return [["Example", format(media.example)]];
  if (!media || !isJson(mediaType)) return [];
  const full = format(exampleOf(file, media.schema, direction, "all"));
  const minimal = direction === "request" ? format(exampleOf(file, media.schema, direction, "required")) : full;
  return minimal === full ? [["Example", full]] : [["Required fields", minimal], ["All fields", full]];
}

/** A model's author may have put any JSON where a list belongs. */
export function listOf<T>(value: T[] | undefined): T[] {
  return Array.isArray(value) ? value : [];
}

function lookUp(file: OpenApi, reference: string): Schema {
  const names = reference.split("/").slice(1).map((name) => name.replaceAll("~1", "/").replaceAll("~0", "~"));
  return names.reduce<unknown>((value, name) => (value as Record<string, unknown> | undefined)?.[name], file) ?? {};
}

/** Follows references and merges `allOf`. Each reference is followed once, so cycles end. */
export function resolve(file: OpenApi, schema: Schema | undefined, seen = new Set<string>()): Schema {
  if (typeof schema !== "object" || schema === null) return {};
  const { $ref, ...siblings } = schema;
  if ($ref) return seen.has($ref) ? {} : { ...resolve(file, lookUp(file, $ref), seen.add($ref)), ...siblings };
  return listOf(schema.allOf).reduce<Schema>((merged, item) => {
    const part = resolve(file, item, seen);
    const required = [...listOf(merged.required), ...listOf(part.required)];
    return { ...part, ...merged, required, properties: { ...merged.properties, ...part.properties } };
  }, schema);
}

const PLACEHOLDERS = new Map([
  ["date-time", "2026-01-01T00:00:00Z"],
  ["date", "2026-01-01"],
  ["email", "user@example.com"],
  ["uri", "https://example.com"],
  ["uuid", "00000000-0000-4000-8000-000000000000"],
]);

/**
 * Returns the schema's own example, or a value with placeholders. A request omits read-only properties.
 * An object that requires no property has all of them, because an empty one would show nothing.
 */
function exampleOf(file: OpenApi, root: Schema | undefined, direction: Direction, fields: "all" | "required"): unknown {
  let budget = 300;
  function build(source: Schema | undefined, open: string[]): unknown {
    if (budget-- <= 0 || (source?.$ref && open.includes(source.$ref))) return undefined;
    const inner = source?.$ref ? [...open, source.$ref] : open;
    const schema = resolve(file, source);
    const given = schema.example ?? listOf(schema.examples)[0] ?? schema.default ?? schema.const ?? listOf(schema.enum)[0];
    if (given !== undefined) return given;
    const alternative = listOf(schema.oneOf ?? schema.anyOf)[0];
    if (alternative && !schema.properties) return build(alternative, inner);
    switch ([schema.type].flat()[0]) {
      case "string":
        return PLACEHOLDERS.get(schema.format ?? "") ?? "string";
      case "integer":
      case "number":
        return schema.minimum ?? 0;
      case "boolean":
        return true;
      case "null":
        return null;
      case "array":
        return [build(schema.items, inner)].filter((item) => item !== undefined);
      default: {
        const properties = Object.entries(schema.properties ?? {}).filter(([, property]) => isSentIn(direction, property));
        const required = fields === "required" ? properties.filter(([name]) => listOf(schema.required).includes(name)) : [];
        return Object.fromEntries((required.length > 0 ? required : properties).map(([name, property]) => [name, build(property, inner)]));
      }
    }
  }
  return build(root, []) ?? {};
}
