// The cache keys of REST methods. As on AWS, all requests of a method share one cached response unless its key separates them.
import { Config, MethodDetail } from "@gen/admin/v1/config_pb";
import type { Authorizer } from "@gen/model/v1/authorizer_pb";
import { Kind } from "@gen/model/v1/document_pb";
import type { Method } from "@gen/model/v1/method_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { useState } from "preact/hooks";
import { PAGE_SIZE_MAX, change, listValues, patch, toItem, type Operation } from "../../api/documents";
import { call, collect } from "../../api/rpc";
import { canWrite } from "../../api/session";
import { Field, Section, useDraft, useForm } from "../../forms/form";
import { plural } from "../../lib/format";
import { useAction, useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { Button, Notice } from "../../ui/basics";
import { ErrorNotice } from "../../ui/states";
import { notify } from "../../ui/toasts";
import { HTTP_METHODS, pathParameters } from "./common";

const FIELD = "cacheKeyParameters";
const PATH_PREFIX = "method.request.path.";
const LISTED_MAX = 10;
/** Methods in one change, whose size is limited. */
const BATCH_SIZE = 50;

export const pathKey = (path: string) => pathParameters(path).map((name) => PATH_PREFIX + name);

/** Returns the parameters that distinguish the callers of a method. */
function callerKey({ authorizationType, authorizerId, apiKeyRequired }: Method, authorizers: Authorizer[]): string[] {
  if (authorizationType === "AWS_IAM") return ["context.identity.caller"];
  if (!authorizerId) return apiKeyRequired ? ["method.request.header.x-api-key"] : [];
  const sources = authorizers.find(({ id }) => id === authorizerId)?.identitySource?.split(",") ?? [];
  const sent = sources.map((source) => source.trim().replace(/^\$request\./, "method.request.")).filter((source) => source.startsWith("method.request."));
  return sent.length > 0 ? sent : ["method.request.header.Authorization"];
}

/** Returns the parameters that a method's key needs to separate its paths and its callers. */
export function missingKey(method: Method, path: string, authorizers: Authorizer[]): string[] {
  const integration = method.methodIntegration;
  const sources = integration?.cacheKeyParameters.map((name) => integration.requestParameters[name] ?? name.replace(/^integration\./, "method.")) ?? [];
  const normalize = (name: string) => (name.includes("header.") ? name.toLowerCase() : name).replace(".multivalue", ".");
  const hasIdentity = sources.some((source) => /^context\.(authorizer|identity)\./.test(source));
  return [...pathKey(path), ...(hasIdentity ? [] : callerKey(method, authorizers))].filter((name) => !sources.map(normalize).includes(normalize(name)));
}

export const loadAuthorizers = (apiId: string, signal?: AbortSignal) => listValues("authorizer", [apiId], signal);

/** A checkbox for each parameter of the method in the draft. The scope is the method's integration. */
export function CacheKeyFields({ path }: { path: string }) {
  const { get, set } = useDraft();
  const stored = get(FIELD);
  const key = Array.isArray(stored) ? stored.map(String) : [];
  // An entry that is not a declared parameter stays in the list when it is cleared.
  const [initial] = useState(key);
  const declared = [useForm().draft.requestParameters, get("requestParameters")].flatMap((parameters) => Object.keys(parameters ?? {}));
  const names = new Set([...pathKey(path), ...declared.filter((name) => name && !name.startsWith("integration.request.path.")), ...initial, ...key]);
  const toggle = (name: string) => {
    const next = key.includes(name) ? key.filter((other) => other !== name) : [...key, name];
    set(FIELD, next.length > 0 ? next : undefined);
  };
  return (
    <Section title="Cache key" description="If a stage caches this method, requests share a response unless they differ in a selected parameter. Declare further parameters under Method request.">
      {[...names].map((name) => (
        <Field key={name} path={`${FIELD}.${key.indexOf(name)}`} label={name} inline wide>
          {(attributes) => <input {...attributes} type="checkbox" checked={key.includes(name)} onChange={() => toggle(name)} />}
        </Field>
      ))}
      {names.size === 0 && <p class="hint">This method has no parameters.</p>}
    </Section>
  );
}

/** Returns a function that decides whether a stage caches a method. The settings for all methods cover only GET. */
function cachedBy({ methodSettings }: Stage): (method: Method, path: string) => boolean {
  const normalize = (key: string) => key.replaceAll("~1", "/").replaceAll("~0", "~").replace(/^\/+/, "");
  const settings = new Map(Object.entries(methodSettings).map(([key, setting]) => [normalize(key), setting]));
  const all = settings.get("*/*");
  return ({ httpMethod, methodIntegration }, path) => {
    if (!methodIntegration || methodIntegration.type === "MOCK") return false;
    return (httpMethod === "ANY" ? HTTP_METHODS : [httpMethod]).some((name) => {
      const own = settings.get(normalize(`${path}/${name}`));
      return (own?.cachingEnabled ?? (httpMethod === "GET" && all?.cachingEnabled)) && (own?.cacheTtlInSeconds ?? all?.cacheTtlInSeconds) !== 0;
    });
  };
}

interface IncompleteKey {
  method: Method;
  path: string;
  missing: string[];
}

async function loadIncompleteKeys(stage: Stage, signal: AbortSignal): Promise<IncompleteKey[]> {
  if (!stage.cacheClusterEnabled) return [];
  const [authorizers, isCached] = [await loadAuthorizers(stage.apiId, signal), cachedBy(stage)];
  const { items } = await collect(async (pageToken) => {
    const page = await call(Config.method.list, { kind: Kind.RESOURCE, parent: [stage.apiId], pageSize: PAGE_SIZE_MAX, pageToken, methods: MethodDetail.DOCUMENTS }, signal);
    const paths = new Map(page.items.map((stored) => toItem("resource", stored).value).map(({ id, path }) => [id, path]));
    const methods = page.methods.map((stored) => toItem("method", stored).value);
    return { ...page, items: methods.map((method) => ({ method, path: paths.get(method.resourceId) ?? "" })) };
  });
  return items.flatMap(({ method, path }) => {
    const missing = isCached(method, path) ? missingKey(method, path, authorizers) : [];
    return missing.length > 0 ? [{ method, path, missing }] : [];
  });
}

/** Also removes the path parameters that were renamed. */
function completion({ method: { apiId, resourceId, httpMethod, methodIntegration }, path, missing }: IncompleteKey): Operation {
  const valid = methodIntegration?.cacheKeyParameters.filter((name) => !name.startsWith(PATH_PREFIX) || pathKey(path).includes(name)) ?? [];
  return patch("method", [apiId, resourceId, httpMethod], "/methodIntegration/cacheKeyParameters", JSON.stringify([...valid, ...missing]));
}

/** Lists the methods in the API's current definition whose cached responses different paths or callers would share. */
export function CacheKeyWarning({ stage }: { stage: Stage }) {
  const { apiId, stageName } = stage;
  const { data = [], error } = useQuery([apiId, stage.cacheClusterEnabled, stage.methodSettings], (signal) => loadIncompleteKeys(stage, signal));
  const action = useAction();
  const fix = async () => {
    for (let start = 0; start < data.length; start += BATCH_SIZE) await change(...data.slice(start, start + BATCH_SIZE).map(completion));
    navigate(href(["apis", apiId, "deploy"], { stage: stageName }));
    notify("Cache keys extended. Deploy the API to apply them.");
  };
  if (data.length === 0) return <ErrorNotice error={error} />;
  return (
    <div class="wide stack">
      <Notice tone="warning">
        <p>Different requests share one cached response on {stageName}:</p>
        <ul>
          {data.slice(0, LISTED_MAX).map(({ method: { resourceId, httpMethod }, path, missing }) => (
            <li>The cache key of <a href={href(["apis", apiId, "resources", resourceId, httpMethod])}>{httpMethod} {path}</a> omits {missing.join(" and ")}.</li>
          ))}
          {data.length > LISTED_MAX && <li>And {plural(data.length - LISTED_MAX, "more method")}.</li>}
        </ul>
        {canWrite() && <Button busy={action.busy} onClick={() => action.run(fix)}>Extend the cache keys</Button>}
      </Notice>
      <ErrorNotice error={action.error} />
    </div>
  );
}
