// The reference page of one operation.
import { useState } from "preact/hooks";
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { excerpt, Prose } from "../markdown";
import { Badge, Choice, CodeBlock, CopyButton, Disclosure, ExternalLink, Heading, Method, PathText } from "../widgets";
import { examplesOf, mediaTypesOf, type Credential, type Message, type OpenApi, type Operation } from "./openapi";
import { BodyView, Members } from "./schema";
import { statusTone, TryIt } from "./try-it";

const LOCATIONS = [["path", "Path parameters"], ["query", "Query parameters"], ["header", "Request headers"]] as const;

export function OperationView({ api, file, operation }: { api: CatalogApi; file: OpenApi; operation: Operation }) {
  const { method, path, parameters = [], requestBody, externalDocs } = operation;
  const title = operation.summary || operation.operationId;
  const responses = Object.entries(operation.responses);
  return (
    <div class="operation">
      <div class="document">
        <Heading>{title || `${method.toUpperCase()} ${path}`}</Heading>
        {title && <div class="endpoint"><Method name={method} /><code><PathText path={path} /></code></div>}
        {operation.deprecated && <div class="row"><Badge tone="warning">Deprecated</Badge></div>}
        <Prose text={operation.description} />
        {externalDocs && <p><ExternalLink url={externalDocs.url} label={externalDocs.description} /></p>}
        {operation.credentials.length > 0 && <Credentials alternatives={operation.alternatives} />}
        {LOCATIONS.map(([location, heading]) => {
          const members = parameters.filter((parameter) => parameter.in === location);
          return members.length > 0 && <><h2>{heading}</h2><Members file={file} direction="request" members={members} /></>;
        })}
        {requestBody && (
          <>
            <h2>Request body</h2>
            <Prose text={requestBody.description} />
            <BodyView file={file} message={requestBody} direction="request" />
          </>
        )}
        <h2>Responses</h2>
        {responses.map(([status, response], index) => (
          <ResponseView key={status} file={file} status={status !== "default" ? status : responses.length > 1 ? "Other" : "Any status"} response={response} open={index === 0} />
        ))}
      </div>
      <div class="stack">
        <TryIt api={api} file={file} operation={operation} />
        <ResponseExamples file={file} responses={responses} />
      </div>
    </div>
  );
}

export function Credentials({ alternatives }: { alternatives: Credential[][] }) {
  return (
    <>
      <h2>Authentication</h2>
      {alternatives.map((credentials, index) => (
        <>
          {index > 0 && <p class="muted">{credentials.length > 0 ? "or" : "or no credentials"}</p>}
          {credentials.length > 0 && <ul class="entries">{credentials.map((credential) => <CredentialView credential={credential} />)}</ul>}
        </>
      ))}
    </>
  );
}

function CredentialView({ credential: { kind, label, name, in: location, scopes, scheme } }: { credential: Credential }) {
  const flows = Object.values(scheme?.flows ?? {}).flatMap((flow) => [[flow.authorizationUrl, "Authorization URL"], [flow.tokenUrl, "Token URL"]] as const);
  const urls = new Map<string | undefined, string>([...flows, [scheme?.openIdConnectUrl, "Discovery URL"]]);
  // A JWT or Cognito authorizer accepts any one scope, whereas OpenAPI requires all.
  const quantity = scheme?.flows || scheme?.openIdConnectUrl ? "these scopes" : "one of these scopes";
  return (
    <li>
      <p>
        <strong>{kind === "custom" ? "Credential" : label}</strong> in the <code>{name}</code> {location === "query" ? "query parameter" : location}
        {scopes.length > 0 && `, with ${quantity}: ${scopes.join(", ")}`}
      </p>
      {scheme?.description && <Disclosure label="Details">{() => <Prose text={scheme.description} />}</Disclosure>}
      {[...urls].map(([url, purpose]) => url && <p class="muted">{purpose}: <code>{url}</code></p>)}
    </li>
  );
}

function ResponseView({ file, status, response, open }: { file: OpenApi; status: string; response: Message; open: boolean }) {
  const badge = <Badge tone={/^\d/.test(status) ? statusTone(Number(status[0]) * 100) : "neutral"}>{status}</Badge>;
  // The gateway generates these descriptions for responses without documentation.
  const description = (response.description ?? "").replace(/^(\d..|default) response( for .*)?$/i, "").trim();
  const headers = Object.entries(response.headers ?? {}).map(([name, header]) => ({ ...header, name }));
  if (!response.content && headers.length === 0) {
    return <div class="response plain">{badge}{description ? <Prose text={description} /> : <span class="muted">The body is not documented.</span>}</div>;
  }
  const summary = excerpt(description);
  return (
    <div class="response">
      <Disclosure open={open} label={<>{badge} {summary}</>}>
        {() => (
          <div class="stack">
            {summary !== description.replaceAll("`", "") && <Prose text={description} />}
            {headers.length > 0 && <h3>Headers</h3>}
            <Members file={file} direction="response" members={headers} />
            {headers.length > 0 && response.content && <h3>Body</h3>}
            <BodyView file={file} message={response} direction="response" />
          </div>
        )}
      </Disclosure>
    </div>
  );
}

function ResponseExamples({ file, responses }: { file: OpenApi; responses: [string, Message][] }) {
  const all = responses.map(([status, response]) => ({ status, examples: examplesOf(file, response, mediaTypesOf(response)[0] ?? "", "response") }));
  const statuses = all.filter(({ examples }) => examples.length > 0).map(({ status }) => status);
  const [{ status, index }, choose] = useState({ status: statuses[0], index: 0 });
  const examples = all.find((one) => one.status === status)?.examples ?? [];
  const text = examples[index]?.[1] ?? "";
  if (!status) return null;
  return (
    <section class="card sample">
      <div class="row">
        <h2 class="grow">Example response</h2>
        <Choice label="Status" options={statuses} value={status} onChange={(chosen) => choose({ status: chosen, index: 0 })} />
        <CopyButton text={text} label="the example" />
      </div>
      {examples.length > 1 && (
        <select aria-label="Name of the example" value={index} onChange={(event) => choose({ status, index: event.currentTarget.selectedIndex })}>
          {examples.map(([name], position) => <option value={position}>{name}</option>)}
        </select>
      )}
      <CodeBlock label="Example response" text={text} />
    </section>
  );
}
