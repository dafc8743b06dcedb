// Builds a request from the try-it form, and sends it through the portal's origin.
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { MARKER } from "../client";
import { listOf, resolve, type Credential, type OpenApi, type Operation, type Parameter } from "./openapi";

/** The server gives the API's response headers this prefix, so that the browser does not act on them. */
const HEADER_PREFIX = "x-api-";
const BODY_BYTES_MAX = 512 * 1024;
const TIMEOUT_MS = 60_000;

export interface Field extends Omit<Parameter, "in"> {
  in: Parameter["in"] | "form";
  id: string;
  label: string;
  credential?: Credential["kind"];
}

export type FieldValue = string | File;

/** The content of the try-it form. */
export interface Draft {
  valueOf: (field: Field) => FieldValue;
  headers: [string, string][];
  mediaType: string;
  body: FieldValue;
}

export interface ApiRequest {
  method: string;
  /** The path and query below the base URL. */
  target: string;
  headers: [string, string][];
  body?: FieldValue | FormData;
}

export interface ApiResponse {
  status: number;
  milliseconds: number;
  headers: string;
  body: string;
}

const MULTIPART = "multipart/form-data";
const SEPARATORS: Record<string, string> = { spaceDelimited: " ", pipeDelimited: "|" };

export const isList = (field: Field) => [field.schema?.type].flat().includes("array");

/** Lists the inputs for the credentials, the parameters and the properties of a form body, with their schemas resolved. */
export function fieldsOf(file: OpenApi, operation: Operation, mediaType: string): Field[] {
  const target = (field: { in: string; name: string }) => `${field.in} ${field.in === "header" ? field.name.toLowerCase() : field.name}`;
  const credentials = operation.credentials.flatMap((one) => (one.kind === "sigv4" || one.in === "cookie" ? [] : { ...one, in: one.in, id: `${one.kind} ${target(one)}`, credential: one.kind }));
  const parameters = listOf(operation.parameters).filter((parameter) => !credentials.some((credential) => target(credential) === target(parameter)));
  const form = [MULTIPART, "application/x-www-form-urlencoded"].includes(mediaType) ? resolve(file, operation.requestBody?.content?.[mediaType]?.schema) : {};
  const properties = Object.entries(form.properties ?? {}).map(([name, schema]) => ({ name, schema, in: "form" as const, required: listOf(form.required).includes(name) }));
  return [...credentials, ...[...parameters, ...properties].map((one) => ({ ...one, id: target(one), label: one.name, schema: resolve(file, one.schema) }))];
}

/** Returns the values that a query or form field sends. The user separates the items of a list with commas. */
function itemsOf(field: Field, value: string): string[] {
  const { style = "form", explode = style === "form" } = field;
  const items = isList(field) ? value.split(",").map((item) => item.trim()) : [value];
  return explode ? items : [items.join(SEPARATORS[style] ?? ",")];
}

function headerValue({ credential }: Field, value: string): string {
  if (credential === "basic") return `Basic ${value.includes(":") ? btoa(String.fromCharCode(...new TextEncoder().encode(value))) : value}`;
  return credential === "bearer" && !/^bearer /i.test(value) ? `Bearer ${value}` : value;
}

export function buildRequest(operation: Operation, fields: Field[], draft: Draft): ApiRequest {
  let path = operation.path;
  const query: string[] = [];
  const form = new FormData();
  const headers: [string, string][] = [];
  const pair = (name: string, value: FieldValue) => `${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`;
  for (const field of fields) {
    const value = draft.valueOf(field);
    if (!value) continue;
    if (value instanceof File) {
      form.append(field.name, value);
    } else if (field.in === "path") {
      const segments = field["x-sluice-greedy"] ? value.split("/") : [value];
      path = path.replace(`{${field.name}}`, () => segments.map(encodeURIComponent).join("/"));
    } else if (field.in === "query") {
      query.push(...itemsOf(field, value).map((item) => pair(field.name, item)));
    } else if (field.in === "form") {
      itemsOf(field, value).forEach((item) => form.append(field.name, item));
    } else {
      headers.push([field.name, headerValue(field, value)]);
    }
  }
  const isForm = fields.some((field) => field.in === "form");
  const body = !isForm ? draft.body : draft.mediaType === MULTIPART ? form : [...form].map((entry) => pair(...entry)).join("&");
  const mediaType = draft.mediaType.includes("*") ? (body instanceof File && body.type) || "application/octet-stream" : draft.mediaType;
  if (body && body !== form) headers.push(["Content-Type", mediaType]);
  // A later header replaces an earlier one of the same name.
  const byName = new Map([...headers, ...draft.headers].filter(([name]) => name).map((header) => [header[0].toLowerCase(), header]));
  return { method: operation.method.toUpperCase(), target: path + (query.length ? `?${query.join("&")}` : ""), headers: [...byName.values()], body: body || undefined };
}

async function readBody(response: Response): Promise<string> {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  let text = "";
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    text += decoder.decode(chunk.value, { stream: true });
    if (text.length > BODY_BYTES_MAX) {
      await reader?.cancel();
      return `${text.slice(0, BODY_BYTES_MAX)}\n… (truncated)`;
    }
  }
  try {
    // Parsing would round large numbers.
    return /\d{16}/.test(text) ? text : JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}

export async function send(api: CatalogApi, { method, target, headers, body }: ApiRequest): Promise<ApiResponse> {
  const base = `/try/${api.apiId}/${api.stage}`;
  const url = new URL(base + target, location.origin);
  if (!url.pathname.startsWith(`${base}/`)) throw new Error("the path leads outside this API");
  const start = performance.now();
  const init = { method, body, headers: [...headers, ...Object.entries(MARKER)], cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) } satisfies RequestInit;
  const request = new Request(url, init);
  const dropped = headers.find(([name]) => !request.headers.has(name));
  if (dropped) throw new Error(`browsers cannot send the header ${dropped[0]}; use the request sample instead`);
  const response = await fetch(request);
  const own = [...response.headers].filter(([name]) => name.startsWith(HEADER_PREFIX));
  return {
    status: response.status,
    body: await readBody(response),
    milliseconds: Math.round(performance.now() - start),
    headers: own.map(([name, value]) => `${name.slice(HEADER_PREFIX.length)}: ${value}`).join("\n"),
  };
}
