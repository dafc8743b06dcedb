// Builds, signs and sends requests. It uses only APIs that both browsers and Node.js have.

export class ApiError extends Error {
  constructor(response, problem = response.data?.message ?? response.text.slice(0, 200)) {
    super(`HTTP ${response.status}: ${problem}`);
    Object.assign(this, { name: new.target.name, status: response.status, data: response.data, response });
  }
}
export class BadRequestError extends ApiError {}
export class UnauthorizedError extends ApiError {}
export class ForbiddenError extends ApiError {}
export class NotFoundError extends ApiError {}
export class ConflictError extends ApiError {}
export class TooManyRequestsError extends ApiError {}
export class ServerError extends ApiError {}
export class InvalidResponseError extends ApiError {}

const ERRORS = {
  400: BadRequestError, 401: UnauthorizedError, 403: ForbiddenError, 404: NotFoundError, 409: ConflictError, 429: TooManyRequestsError,
};

const utf8 = (text) => new TextEncoder().encode(text);
const hex = (bytes) => Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
const encode = (text) => encodeURIComponent(text).replace(/[!'()*]/g, (char) => `%${hex(utf8(char)).toUpperCase()}`);
const resolve = async (value) => (typeof value === "function" ? value() : value);
const compare = (left, right) => (left < right ? -1 : Number(left > right));

function expandPath(template, values) {
  const expand = (segment) => {
    if (!segment.startsWith("{")) return segment;
    const isGreedy = segment.endsWith("+}");
    const name = segment.slice(1, isGreedy ? -2 : -1);
    if ((values.get(name) ?? null) === null) throw new TypeError(`missing required path parameter ${name}; pass it in the method's object argument`);
    const value = String(values.get(name));
    const parts = isGreedy ? value.split("/") : [value];
    // These values would address another operation.
    if (value === "" || parts.includes(".") || parts.includes("..")) {
      throw new TypeError(`path parameter ${name} must not be empty or have a "." or ".." segment, found "${value}"`);
    }
    return parts.map(encode).join("/");
  };
  return template.split("/").map(expand).join("/");
}

/** Returns the bytes and the default media type. */
function encodeBody({ body, json }) {
  if (body === undefined) return [];
  if (body instanceof Uint8Array) return [body, "application/octet-stream"];
  if (typeof body === "string" && !json) return [utf8(body), "text/plain; charset=utf-8"];
  return [utf8(JSON.stringify(body)), "application/json"];
}

async function hmac(key, text) {
  const imported = await crypto.subtle.importKey("raw", key, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return crypto.subtle.sign("HMAC", imported, utf8(text));
}

/** Adds the headers of Signature Version 4. The query of `url` must be sorted and encoded. */
async function sign(aws, method, url, headers, body) {
  if (!aws.accessKeyId || !aws.secretAccessKey || !aws.region) throw new TypeError("aws needs accessKeyId, secretAccessKey and region");
  const sha256 = async (bytes) => hex(await crypto.subtle.digest("SHA-256", bytes));
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  headers.set("x-amz-date", time);
  if (aws.sessionToken) headers.set("x-amz-security-token", aws.sessionToken);
  const signed = [["host", url.host], ...[...headers].filter(([name]) => name === "content-type" || name.startsWith("x-amz-"))];
  signed.sort(([left], [right]) => compare(left, right));
  const names = signed.map(([name]) => name).join(";");
  const path = url.pathname.split(/\/+/).map(encode).join("/");
  const lines = signed.map(([name, value]) => `${name}:${value.replace(/\s+/g, " ")}\n`).join("");
  const canonical = [method, path, url.search.slice(1), lines, names, await sha256(body ?? utf8(""))].join("\n");
  const scope = [time.slice(0, 8), aws.region, "execute-api", "aws4_request"];
  const text = ["AWS4-HMAC-SHA256", time, scope.join("/"), await sha256(utf8(canonical))].join("\n");
  let key = utf8(`AWS4${aws.secretAccessKey}`);
  for (const part of [...scope, text]) key = await hmac(key, part);
  headers.set("authorization", `AWS4-HMAC-SHA256 Credential=${aws.accessKeyId}/${scope.join("/")}, SignedHeaders=${names}, Signature=${hex(key)}`);
}

/** Returns the location, name and value of a credential. */
async function credential(client, kind) {
  if (kind === "apiKey") return ["header", "x-api-key", client.apiKey];
  if (kind === "token") return ["header", "authorization", client.token && `Bearer ${await resolve(client.token)}`];
  const [location, name] = kind.split(/:(.*)/s);
  const matches = ([own]) => (location === "header" ? own.toLowerCase() === name.toLowerCase() : own === name);
  return [location, name, Object.entries(client.credentials ?? {}).find(matches)?.[1]];
}

async function readResponse(fetched, typed) {
  const body = new Uint8Array(await fetched.arrayBuffer());
  const response = {
    status: fetched.status,
    headers: fetched.headers,
    body,
    data: null,
    get text() {
      return new TextDecoder().decode(body);
    },
  };
  try {
    if (body.length > 0) response.data = JSON.parse(response.text);
  } catch {
    if (typed && fetched.ok) throw new InvalidResponseError(response, "the response body is not valid JSON");
  }
  if (!fetched.ok) throw new (ERRORS[fetched.status] ?? (fetched.status >= 500 ? ServerError : ApiError))(response);
  return response;
}

export async function send(client, options, operation) {
  const [body, defaultType] = encodeBody(operation);
  const entries = (location, values) => Object.entries(values ?? {}).map((entry) => [location, ...entry]);
  const parameters = [
    ["header", "accept", operation.accept],
    ["header", "content-type", body && (operation.mediaType ?? defaultType)],
    ...entries("header", client.headers),
    ...(await Promise.all(operation.credentials.filter((kind) => kind !== "sigv4").map((kind) => credential(client, kind)))),
    ...operation.parameters,
    ...entries("header", options.headers),
    ...entries("query", options.query),
  ];
  const [path, query, headers] = [new Map(), [], new Headers()];
  for (const [location, name, value] of parameters) {
    if (value === undefined || value === null) continue;
    if (location === "query") query.push(...[value].flat().map((one) => [encode(name), encode(one)]));
    else (location === "path" ? path : headers).set(name, value);
  }
  const search = (pairs) => (pairs.length > 0 ? `?${pairs.map((pair) => pair.join("=")).join("&")}` : "");
  const url = client.baseUrl.replace(/\/+$/, "") + expandPath(operation.path, path);
  if (client.aws && operation.credentials.includes("sigv4")) {
    const sorted = [...query].sort((left, right) => compare(left[0], right[0]) || compare(left[1], right[1]));
    await sign(await resolve(client.aws), operation.method, new URL(url + search(sorted)), headers, body);
  }
  const signal = options.signal ?? AbortSignal.timeout(client.timeout ?? 60_000);
  // A redirect would send the credentials to another URL.
  const fetched = await (client.fetch ?? fetch)(url + search(query), { method: operation.method, headers, body, signal, redirect: "manual" });
  return readResponse(fetched, operation.typed);
}
