// The reference page of one operation.
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { Badge, Heading, Method, Prose, type Tone } from "../widgets";
import type { Credential, Message, OpenApi, Operation } from "./openapi";
import { SchemaView } from "./schema";
import { statusTone, TryIt } from "./try-it";

export function OperationView({ api, file, operation }: { api: CatalogApi; file: OpenApi; operation: Operation }) {
  const { method, path, parameters = [], requestBody } = operation;
  const title = operation.summary || operation.operationId;
  return (
    <div class="operation">
      <div class="document">
        <Heading>{title || `${method.toUpperCase()} ${path}`}</Heading>
        {(title || operation.deprecated) && (
          <div class="row">
            {title && <Method name={method} />}
            {title && <code>{path}</code>}
            {operation.deprecated && <Badge tone="warning">Deprecated</Badge>}
          </div>
        )}
        <Prose text={operation.description} />
        {operation.credentials.length > 0 && <Credentials credentials={operation.credentials} />}
        {parameters.length > 0 && (
          <>
            <h2>Parameters</h2>
            <ul class="entries">
              {parameters.map((parameter) => (
                <li key={parameter.in + parameter.name}>
                  <div class="row">
                    <code class="name">{parameter.name}</code>
                    <span class="muted">{parameter.in}</span>
                    {parameter.required && <span class="required">required</span>}
                  </div>
                  <Prose text={parameter.description} />
                </li>
              ))}
            </ul>
          </>
        )}
        {requestBody && (
          <>
            <h2>Request body</h2>
            <Prose text={requestBody.description} />
            <Content file={file} message={requestBody} direction="request" />
          </>
        )}
        <h2>Responses</h2>
        {Object.entries(operation.responses).map(([status, response]) => (
          <ResponseView key={status} file={file} status={status} response={response} />
        ))}
      </div>
      <TryIt api={api} file={file} operation={operation} />
    </div>
  );
}

export function Credentials({ credentials }: { credentials: Credential[] }) {
  return (
    <>
      <h2>Authentication</h2>
      <ul class="entries">
        {credentials.map((credential) => (
          <li key={credential.label}>
            <strong>{credential.kind === "custom" ? "Credential" : credential.label}</strong> in the <code>{credential.name}</code>{" "}
            {credential.in === "query" ? "query parameter" : "header"}
            {credential.scopes.length > 0 && `, with one of these scopes: ${credential.scopes.join(", ")}`}
          </li>
        ))}
      </ul>
    </>
  );
}

function ResponseView({ file, status, response }: { file: OpenApi; status: string; response: Message }) {
  const tone: Tone = status === "default" ? "neutral" : statusTone(Number(status));
  // The gateway generates these descriptions for responses without documentation.
  const isGenerated = /^(\d+|default) response( for .*)?$/i.test(response.description ?? "");
  return (
    <div class="response">
      <div class="row">
        <Badge tone={tone}>{status === "default" ? "Any status" : status}</Badge>
        {!isGenerated && <Prose text={response.description} />}
        {isGenerated && !response.content && <span class="muted">The body is not documented.</span>}
      </div>
      {Object.entries(response.headers ?? {}).map(([name, header]) => (
        <div key={name} class="row">
          <code class="name">{name}</code>
          <span class="muted">header</span>
          <Prose text={header.description} />
        </div>
      ))}
      <Content file={file} message={response} direction="response" />
    </div>
  );
}

function Content({ file, message, direction }: { file: OpenApi; message: Message; direction: "request" | "response" }) {
  return (
    <>
      {Object.entries(message.content ?? {}).map(([mediaType, { schema }]) => (
        <SchemaView key={mediaType} file={file} mediaType={mediaType} schema={schema} direction={direction} />
      ))}
    </>
  );
}
