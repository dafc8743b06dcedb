// The subset of OpenAPI 3.0 that the portal publishes.

export interface Schema {
  $ref?: string;
  type?: string | string[];
  format?: string;
  description?: string;
  example?: unknown;
  examples?: unknown[];
  default?: unknown;
  const?: unknown;
  enum?: unknown[];
  readOnly?: boolean;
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

export interface Parameter {
  name: string;
  in: "path" | "query" | "header";
  required?: boolean;
  description?: string;
  "x-sluice-greedy"?: boolean;
}

/** A request body or a response. */
export interface Message {
  description?: string;
  headers?: Record<string, { description?: string }>;
  content?: Record<string, { schema: Schema }>;
}

interface OperationObject {
  operationId?: string;
  summary?: string;
  description?: string;
  deprecated?: boolean;
  tags?: string[];
  parameters?: Parameter[];
  requestBody?: Message;
  responses: Record<string, Message>;
  security?: Record<string, string[]>[];
}

interface SecurityScheme {
  type: string;
  name?: string;
  in?: "header" | "query";
  "x-amazon-apigateway-authtype"?: string;
}

export interface OpenApi {
  info: {
    description?: string;
    termsOfService?: string;
    contact?: { name?: string; url?: string; email?: string };
    license?: { name?: string; url?: string };
  };
  paths: Record<string, Record<string, OperationObject>>;
  components: { securitySchemes?: Record<string, SecurityScheme> };
}

export interface Credential {
  kind: "key" | "bearer" | "sigv4" | "custom";
  label: string;
  name: string;
  in: "header" | "query";
  scopes: string[];
}

export interface Operation extends OperationObject {
  /** Identifies the operation in URLs. */
  key: string;
  method: string;
  path: string;
  group: string;
  credentials: Credential[];
}

function credential(scheme: SecurityScheme | undefined, scopes: string[]): Credential {
  const header = { name: "Authorization", in: "header", scopes } as const;
  if (scheme?.type === "http") return { ...header, kind: "bearer", label: "Bearer token" };
  if (scheme?.["x-amazon-apigateway-authtype"]) return { ...header, kind: "sigv4", label: "AWS Signature Version 4" };
  const location = { name: scheme?.name ?? "", in: scheme?.in ?? "header", scopes };
  return location.name === "x-api-key" ? { ...location, kind: "key", label: "API key" } : { ...location, kind: "custom", label: location.name };
}

export function operationsOf(file: OpenApi): Operation[] {
  return Object.entries(file.paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => ({
      ...operation,
      key: `${method} ${path}`,
      method,
      path,
      group: operation.tags?.[0] ?? (path.split("/")[1] || "/"),
      credentials: Object.entries(operation.security?.[0] ?? {}).map(([name, scopes]) => credential(file.components.securitySchemes?.[name], scopes)),
    })),
  );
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
  if (schema.$ref) return seen.has(schema.$ref) ? {} : resolve(file, lookUp(file, schema.$ref), seen.add(schema.$ref));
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

/** Returns the schema's own example, or a value with placeholders. A request omits read-only properties. */
export function exampleOf(file: OpenApi, root: Schema, direction: "request" | "response"): unknown {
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
        const properties = Object.entries(schema.properties ?? {}).filter(([, property]) => direction === "response" || !property.readOnly);
        return Object.fromEntries(properties.map(([name, property]) => [name, build(property, inner)]));
      }
    }
  }
  return build(root, []) ?? {};
}
