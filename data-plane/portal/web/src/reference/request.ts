// Builds a request from the try-it form, and sends it through the portal's origin.
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { MARKER } from "../client";
import type { Credential, Operation, Parameter } from "./openapi";

/** The server gives the API's response headers this prefix, so that the browser does not act on them. */
const HEADER_PREFIX = "x-api-";
const BODY_BYTES_MAX = 512 * 1024;
const TIMEOUT_MS = 60_000;

export interface Field extends Parameter {
  id: string;
  label: string;
  credential?: Credential["kind"];
}

export interface ApiRequest {
  method: string;
  /** The path and query below the base URL. */
  target: string;
  headers: [string, string][];
  body?: string;
}

export interface ApiResponse {
  status: number;
  milliseconds: number;
  headers: string;
  body: string;
}

export function fieldsOf(operation: Operation): Field[] {
  const id = (field: { in: string; name: string }) => `${field.in} ${field.in === "header" ? field.name.toLowerCase() : field.name}`;
  const credentials = operation.credentials.filter((one) => one.kind !== "sigv4").map((one) => ({ ...one, id: id(one), credential: one.kind }));
  const parameters = (operation.parameters ?? []).map((one) => ({ ...one, id: id(one), label: one.name }));
  return [...credentials, ...parameters.filter((parameter) => !credentials.some((credential) => credential.id === parameter.id))];
}

export function buildRequest(operation: Operation, valueOf: (field: Field) => string, body: { mediaType: string; text: string }): ApiRequest {
  let path = operation.path;
  const query: string[] = [];
  const headers: [string, string][] = [];
  for (const field of fieldsOf(operation)) {
    const value = valueOf(field);
    if (!value) continue;
    if (field.in === "path") {
      const segments = field["x-sluice-greedy"] ? value.split("/") : [value];
      path = path.replace(`{${field.name}}`, () => segments.map(encodeURIComponent).join("/"));
    } else if (field.in === "query") {
      query.push(`${encodeURIComponent(field.name)}=${encodeURIComponent(value)}`);
    } else {
      headers.push([field.name, field.credential === "bearer" && !/^bearer /i.test(value) ? `Bearer ${value}` : value]);
    }
  }
  if (body.text) headers.push(["Content-Type", body.mediaType]);
  return { method: operation.method.toUpperCase(), target: path + (query.length ? `?${query.join("&")}` : ""), headers, body: body.text || undefined };
}

export function curlCommand(api: CatalogApi, request: ApiRequest): string {
  const quote = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;
  const method = { GET: "", HEAD: "--head " }[request.method] ?? `-X ${request.method} `;
  const lines = [`curl ${method}${quote(api.url + request.target)}`, ...request.headers.map(([name, value]) => `-H ${quote(`${name}: ${value}`)}`)];
  if (request.body) lines.push(`--data-raw ${quote(request.body)}`);
  return lines.join(" \\\n  ");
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
  const response = await fetch(url, init);
  const own = [...response.headers].filter(([name]) => name.startsWith(HEADER_PREFIX));
  return {
    status: response.status,
    body: await readBody(response),
    milliseconds: Math.round(performance.now() - start),
    headers: own.map(([name, value]) => `${name.slice(HEADER_PREFIX.length)}: ${value}`).join("\n"),
  };
}
