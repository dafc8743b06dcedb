// The reference of one stage: a list of operations beside the overview or one operation.
import { useCallback, useMemo, useState } from "preact/hooks";
import type { CatalogApi } from "@gen/portal/v1/portal_pb";
import { request } from "../client";
import { apiPath, Link } from "../router";
import { useLoaded, usePortal } from "../state";
import { Badge, CopyField, Disclosure, Heading, Loading, Method, Problem, Prose } from "../widgets";
import { operationsOf, type OpenApi, type Operation } from "./openapi";
import { Credentials, OperationView } from "./operation";

/** A longer list is shown as collapsed groups. */
const EXPANDED_MAX = 40;

export function ApiView({ api, operationKey }: { api: CatalogApi; operationKey: string | null }) {
  const path = api.downloads[0]?.path;
  const file = useLoaded(
    useCallback(async () => {
      if (!path) throw new Error("the reference of this API is too large for the portal");
      return (await (await request(path)).json()) as OpenApi;
    }, [path]),
  );
  const operations = useMemo(() => (file.value ? operationsOf(file.value) : []), [file.value]);
  const operation = operations.find((candidate) => candidate.key === operationKey);
  return (
    <div class="reference">
      <Sidebar api={api} operations={operations} current={operation} />
      <main id="content">
        <Problem message={file.error} retry={path ? file.reload : undefined} />
        {!file.value && !file.error && <Loading />}
        {file.value && operationKey && !operation && <Problem message="This API has no such operation." />}
        {file.value && operation && <OperationView key={operation.key} api={api} file={file.value} operation={operation} />}
        {!operation && (file.value || file.error) && <Overview api={api} file={file.value} operations={operations} />}
      </main>
    </div>
  );
}

function operationUrl(api: CatalogApi, operation: Operation): string {
  return `${apiPath(api)}?${new URLSearchParams({ operation: operation.key })}`;
}

function Sidebar({ api, operations, current }: { api: CatalogApi; operations: Operation[]; current: Operation | undefined }) {
  const [search, setSearch] = useState("");
  const words = search.toLowerCase().split(/\s+/);
  const found = operations.filter((operation) => {
    const text = `${operation.key} ${operation.summary ?? ""} ${operation.operationId ?? ""}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const groups = new Map<string, Operation[]>();
  for (const operation of found) groups.set(operation.group, [...(groups.get(operation.group) ?? []), operation]);
  return (
    <nav class="sidebar" aria-label="Operations">
      <Link to={apiPath(api)} class="overview" current={!current}>
        {api.title}
      </Link>
      <input type="search" aria-label="Search operations" placeholder="Search operations" value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
      {search && found.length === 0 && <p class="muted">No operation matches.</p>}
      {[...groups].map(([name, members]) => (
        <Disclosure key={name} label={name} open={found.length <= EXPANDED_MAX || groups.size === 1 || name === current?.group}>
          {() =>
            members.map((operation) => (
              <Link key={operation.key} to={operationUrl(api, operation)} current={operation === current}>
                <Method name={operation.method} /> <span>{operation.path}</span>
              </Link>
            ))
          }
        </Disclosure>
      ))}
    </nav>
  );
}

/** Links only to web addresses, because documentation may contain any URL. */
function ExternalLink({ url, label }: { url: string | undefined; label: string | undefined }) {
  return url && /^https?:\/\//i.test(url) ? <a href={url}>{label ?? url}</a> : <>{label ?? url}</>;
}

function Overview({ api, file, operations }: { api: CatalogApi; file: OpenApi | undefined; operations: Operation[] }) {
  const plans = usePortal().catalog.plans.filter((plan) => plan.stages.includes(`${api.apiId}/${api.stage}`));
  const credentials = new Map(operations.flatMap((operation) => operation.credentials).map((one) => [one.label, { ...one, scopes: [] }]));
  const { contact, license, termsOfService } = file?.info ?? {};
  return (
    <div class="document">
      <div class="row">
        <Heading>{api.title}</Heading>
        {api.stage !== "$default" && <Badge>{api.stage}</Badge>}
        {api.version && <Badge>Version {api.version}</Badge>}
      </div>
      <Prose text={file?.info.description ?? api.description} />
      <h2>Base URL</h2>
      <CopyField text={api.url} label="the base URL" />
      {credentials.size > 0 && <Credentials credentials={[...credentials.values()]} />}
      {plans.length > 0 && (
        <p>
          Included in these <Link to="/plans">plans</Link>: {plans.map((plan) => plan.name).join(", ")}.
        </p>
      )}
      {api.downloads.length > 0 && <h2>Downloads</h2>}
      <div class="row">
        {api.downloads.map((download) => (
          <a key={download.path} class="button" href={download.path} download="">
            {download.label}
          </a>
        ))}
      </div>
      {operations.length > 0 && operations.length <= EXPANDED_MAX && (
        <>
          <h2>Operations</h2>
          <ul class="entries">
            {operations.map((operation) => (
              <li key={operation.key} class="row">
                <Method name={operation.method} />
                <Link to={operationUrl(api, operation)} class="mono">
                  {operation.path}
                </Link>
                <span class="muted">{operation.summary}</span>
              </li>
            ))}
          </ul>
        </>
      )}
      {(contact || license || termsOfService) && <h2>About</h2>}
      <div class="row spaced">
        {contact && <span>Contact: <ExternalLink url={contact.url} label={contact.name} /> {contact.email}</span>}
        {license && <span>License: <ExternalLink url={license.url} label={license.name} /></span>}
        {termsOfService && <span>Terms: <ExternalLink url={termsOfService} label={undefined} /></span>}
      </div>
    </div>
  );
}
