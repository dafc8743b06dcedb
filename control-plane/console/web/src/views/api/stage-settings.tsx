import type { RestApi } from "@gen/model/v1/rest_api_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { fromDraft } from "../../api/documents";
import { useRouteChoices } from "../../api/routes";
import { Entries, Optional, Pairs, Tags } from "../../forms/composites";
import { Checkbox, Lines, Numeric, Select, Text, TextArea } from "../../forms/controls";
import { Field, Section, useDraft, useForm } from "../../forms/form";
import { Reference, byName } from "../../forms/references";
import { href } from "../../lib/router";
import { Dropdown } from "../../ui/basics";
import { BackendProtection } from "./backend-protection";
import { CacheKeyWarning } from "./cache-key";
import { protocolOf, type Protocol } from "./common";
import { McpFields } from "./mcp";
import { RolloutSettings } from "./rollout-fields";

/** The key of the settings that apply to all methods or routes. */
const ALL = "*/*";
const LOGGED = { requestId: "requestId", ip: "identity.sourceIp", method: "httpMethod", path: "path", status: "status", latency: "responseLatency" };
const LOGGED_FOR_WEBSOCKET = { requestId: "requestId", ip: "identity.sourceIp", connectionId: "connectionId", event: "eventType", route: "routeKey", status: "status" };

export function accessLogFormat(api: RestApi): string {
  const logged = Object.entries({ ...(protocolOf(api) === "WEBSOCKET" ? LOGGED_FOR_WEBSOCKET : LOGGED), error: "error.message", integrationError: "integrationErrorMessage" });
  return JSON.stringify(Object.fromEntries(logged.map(([name, variable]) => [name, `$context.${variable}`])));
}

/** A stage stores `/pets/GET` as `~1pets/GET`. A stored path may also omit its leading slash. */
const METHOD_KEYS = {
  display: (key: string) => key.replace(/^(?!\*\/)(?:~1)?(.*)(?=\/)/, (_, path: string) => `/${path.replaceAll("~1", "/").replaceAll("~0", "~")}`),
  store: (key: string) => key.replace(/^\/.*(?=\/)/, (path) => path.replaceAll("~", "~0").replaceAll("/", "~1")),
};

/** Returns the stage with the form's settings, unless they are incomplete. */
function useDraftStage(): Stage | undefined {
  const { draft } = useForm();
  try {
    return draft.stageName ? fromDraft("stage", draft) : undefined;
  } catch {
    return undefined;
  }
}

function MethodSetting({ protocol, at }: { protocol: Protocol; at: string[] }) {
  const hasCache = Boolean(useForm().draft.cacheClusterEnabled);
  const preview = useDraftStage();
  const inherited = at.length === 0 ? "As the stage" : undefined;
  return (
    <>
      <Numeric path={[...at, "throttlingRateLimit"]} label="Requests per second" placeholder={inherited ?? "Unlimited"} decimal />
      <Numeric path={[...at, "throttlingBurstLimit"]} label="Burst" placeholder={inherited} />
      <Select path={[...at, "loggingLevel"]} label="Execution log" none={inherited} fallback={inherited ? "" : "OFF"} options={[["OFF", "Off"], ["ERROR", "Failed requests"], ["INFO", "All requests"]]} />
      <Checkbox path={[...at, "dataTraceEnabled"]} label="Log headers and bodies too" wide />
      {protocol !== "WEBSOCKET" && !inherited && <CacheMode />}
      {protocol !== "WEBSOCKET" && hasCache && (
        <>
          {inherited && <Checkbox path="cachingEnabled" label="Cache responses" wide />}
          <Numeric path={[...at, "cacheTtlInSeconds"]} label="Cache lifetime in seconds" placeholder={inherited ?? "300"} />
          <Numeric path={[...at, "cacheStaleIfErrorSeconds"]} label="Seconds to serve stale responses" placeholder={inherited ?? "0"} hint="An expired response replaces the error of a failing backend." />
        </>
      )}
      {protocol === "REST" && !inherited && preview && <CacheKeyWarning stage={preview} isDraft />}
      <BackendProtection protocol={protocol} at={at} inherited={inherited} />
    </>
  );
}

/** One choice for two settings: the stage's cache, and caching for all methods. */
function CacheMode() {
  const { get, set } = useDraft();
  const forAll = ["methodSettings", ALL, "cachingEnabled"];
  const choose = (mode: string) => {
    set("cacheClusterEnabled", mode !== "off");
    set(forAll, mode === "all" || undefined);
  };
  const mode = !get("cacheClusterEnabled") ? "off" : get(forAll) ? "all" : "some";
  return (
    <Field path="cacheClusterEnabled" label="Response cache">
      {(attributes) => <Dropdown {...attributes} options={[["off", "Off"], ["all", "All GET requests"], ["some", "Only where an override enables it"]]} value={mode} onChange={choose} />}
    </Field>
  );
}

export function StageFields({ api }: { api: RestApi }) {
  const protocol = protocolOf(api);
  const choices = useRouteChoices(api.id);
  const preview = useDraftStage();
  const isAutomatic = Boolean(useDraft().get("autoDeploy"));
  return (
    <>
      <Section title="Stage" description="Stage settings take effect immediately, without a deployment.">
        <Text path="stageName" label="Name" required fixed hint={protocol === "HTTP" && "The stage $default has no path prefix."} />
        <Text path="description" label="Description" />
        {useForm().isNew && !isAutomatic && (
          <Reference kind="deployment" parent={[api.id]} path="deploymentId" label="Deployment" option={(one) => [one.id, `${one.id} ${one.description ?? ""}`]} required={protocol === "REST"} hint="To publish the current definition, deploy the API instead." />
        )}
        {protocol === "REST" && (
          <Reference kind="documentationVersion" parent={[api.id]} path="documentationVersion" label="Documentation version" option={({ version }) => version} none="That of the deployment" hint={<a href={href(["apis", api.id, "documentation-versions"])}>Manage the versions</a>} />
        )}
        {protocol !== "REST" && <Checkbox path="autoDeploy" label="Deploy every change automatically" wide />}
        <Pairs path="variables" label="Stage variables" item="variable" />
        <Tags />
      </Section>
      <Section title={protocol === "REST" ? "Limits, logs and cache of all methods" : "Limits and logs of all routes"}>
        <MethodSetting protocol={protocol} at={["methodSettings", ALL]} />
        {protocol === "REST" ? (
          <Entries path="methodSettings" label="Overrides for single methods" notation={METHOD_KEYS} item="override" keyLabel="Method" choices={choices} omit={[ALL]}><MethodSetting protocol={protocol} at={[]} /></Entries>
        ) : (
          <Entries path="routeSettings" label="Overrides for single routes" item="override" keyLabel="Route" choices={choices}><MethodSetting protocol={protocol} at={[]} /></Entries>
        )}
      </Section>
      {protocol === "REST" && <RolloutSettings />}
      {protocol !== "WEBSOCKET" && <McpFields preview={preview} />}
      <Section title="Access log and tracing">
        <Optional path="accessLogSettings" label="Write an access log" initial={{ format: accessLogFormat(api) }}>
          <TextArea path="format" label="Format" required rows={3} hint="One line, in which each $context variable is replaced. It must contain $context.requestId." />
        </Optional>
        <Checkbox path="tracingEnabled" label="Trace requests" wide />
        <Lines path="redactedNames" label="Names that logs redact" hint="Headers, parameters and JSON fields." wide />
      </Section>
      <Section title="Protection and proxying">
        {protocol === "REST" && <Reference kind="webAcl" path="webAclArn" label="Web ACL" option={byName} none="None" />}
        <Reference kind="clientCertificate" path="clientCertificateId" label="Client certificate for backends" option={(one) => [one.id, `${one.id} ${one.description ?? ""}`]} none="None" />
        {protocol === "WEBSOCKET" ? (
          <>
            <Numeric path="webSocketLimits.idleTimeoutSeconds" label="Idle timeout in seconds" placeholder="600" />
            <Numeric path="webSocketLimits.connectionDurationSeconds" label="Longest connection in seconds" placeholder="7200" />
            <Numeric path="webSocketLimits.messageBytes" label="Largest message in bytes" placeholder="131072" />
            <Checkbox path="webSocketLimits.binaryMessages" label="Accept binary messages" wide />
          </>
        ) : (
          <>
            <Checkbox path="rateLimitHeaders" label="Send RateLimit and Retry-After headers" wide />
            <Checkbox path="reverseProxy" label="Act as a reverse proxy for a web application" hint="Sends X-Forwarded-Host and X-Forwarded-Prefix, and rewrites redirects." wide />
          </>
        )}
      </Section>
    </>
  );
}
