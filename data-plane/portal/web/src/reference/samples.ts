// Writes a request as code.
import type { ApiRequest } from "./request";

/** JSON's string syntax is valid in Python and JavaScript. */
const literal = (text: string) => JSON.stringify(text);

function curl(url: string, { method, headers, body }: ApiRequest): string {
  const quote = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;
  const option = { GET: "", HEAD: "--head " }[method] ?? `-X ${method} `;
  const lines = [`curl ${option}${quote(url)}`, ...headers.map(([name, value]) => `-H ${quote(`${name}: ${value}`)}`)];
  if (body instanceof FormData) body.forEach((value, name) => lines.push(value instanceof File ? `-F ${quote(`${name}=@${value.name}`)}` : `--form-string ${quote(`${name}=${value}`)}`));
  else if (body instanceof File) lines.push(`--data-binary ${quote(`@${body.name}`)}`);
  else if (body) lines.push(`--data-raw ${quote(body)}`);
  return lines.join(" \\\n  ");
}

function python(url: string, { method, headers, body }: ApiRequest): string {
  const open = (file: File) => `open(${literal(file.name)}, "rb")`;
  const lines = [`${literal(url)},`];
  if (headers.length > 0) lines.push("headers={", ...headers.map(([name, value]) => `    ${literal(name)}: ${literal(value)},`), "},");
  if (body instanceof FormData) lines.push("files=[", ...[...body].map(([name, value]) => `    (${literal(name)}, ${value instanceof File ? open(value) : `(None, ${literal(value)})`}),`), "],");
  else if (body instanceof File) lines.push(`data=${open(body)},`);
  else if (body) lines.push(`data='''${body.replace(/['\\]/g, "\\$&")}'''.encode(),`);
  return `import requests\n\nresponse = requests.${method.toLowerCase()}(\n    ${lines.join("\n    ")}\n)\nprint(response.text)`;
}

function javascript(url: string, { method, headers, body }: ApiRequest): string {
  const open = (file: File) => `await openAsBlob(${literal(file.name)})`;
  const parts = body instanceof FormData ? [...body] : [];
  const setup = body instanceof File || parts.some(([, value]) => value instanceof File) ? ['import { openAsBlob } from "node:fs";', ""] : [];
  const lines = [`method: "${method}",`];
  if (headers.length > 0) lines.push("headers: {", ...headers.map(([name, value]) => `  ${literal(name)}: ${literal(value)},`), "},");
  if (body instanceof FormData) {
    setup.push("const body = new FormData();", ...parts.map(([name, value]) => `body.append(${literal(name)}, ${value instanceof File ? `${open(value)}, ${literal(value.name)}` : literal(value)});`));
    lines.push("body,");
  } else if (body) {
    lines.push(`body: ${body instanceof File ? open(body) : `\`${body.replace(/[`\\]|\$(?=\{)/g, "\\$&")}\``},`);
  }
  return [...setup, `const response = await fetch(${literal(url)}, {\n  ${lines.join("\n  ")}\n});`, "console.log(await response.text());"].join("\n");
}

export const SAMPLES = new Map([["curl", curl], ["Python", python], ["JavaScript", javascript]]);
