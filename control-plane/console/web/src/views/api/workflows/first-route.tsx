// Creates an HTTP or WebSocket API together with its backend, its first route and a stage.
import type { JsonObject } from "@bufbuild/protobuf";
import type { ChangeReply } from "@gen/admin/v1/config_pb";
import { functionUri } from "../../../api/arns";
import { waitUntilServed } from "../../../api/deployments";
import { change, listValues, newId, put, useAll } from "../../../api/documents";
import { DEFAULT_RUNTIME, STARTER_RUNTIMES, newFunction } from "../../../api/function-starters";
import { Select, Text } from "../../../forms/controls";
import { Section, useDraft, useForm } from "../../../forms/form";
import { NEW } from "../../../lib/router";
import { Notice, type Option } from "../../../ui/basics";
import { FIRST_STAGE, pathParameters } from "../common";

const URL_BACKEND = "~url";
const DEFAULT = "$default";

const proposedName = (api: JsonObject) => String(api.name ?? "").replace(/[^\w-]+/g, "-").replace(/^-|-$/g, "").slice(0, 64) || "backend";
const proposedStage = (api: JsonObject) => (api.protocolType === "HTTP" ? DEFAULT : FIRST_STAGE);

export function FirstRouteFields() {
  const [{ draft: api }, { text }] = [useForm(), useDraft()];
  const functions = useAll("function").data?.map(({ functionName }): Option => [functionName, `Function ${functionName}`]) ?? [];
  const [backend, isHttp] = [text("backend"), api.protocolType === "HTTP"];
  const isOpen = !isHttp || !text("authorizationType");
  return (
    <Section title="First route" description="With a backend, the API also gets a stage that deploys every change automatically.">
      <Select path="backend" label="Backend" none="None: add routes later" options={[[NEW, "A new function"], [URL_BACKEND, "A URL"], ...functions]} />
      {backend === NEW && <><Text path="functionName" label="Name of the function" placeholder={proposedName(api)} /><Select path="runtime" label="Runtime" options={STARTER_RUNTIMES} fallback={DEFAULT_RUNTIME} /></>}
      {backend === URL_BACKEND && <Text path="url" label="Backend URL" placeholder="https://backend.example.com" required hint={pathParameters(text("routeKey")).map((name) => `It can contain {${name}}. `)} />}
      {backend && (
        <>
          <Text path="routeKey" label="Route key" placeholder={DEFAULT} hint={isHttp ? "$default for all requests, or a method and a path." : "$default for all messages."} />
          <Text path="stageName" label="Stage" placeholder={proposedStage(api)} />
          {isHttp && <Select path="authorizationType" label="Authorization" none="None" options={[["AWS_IAM", "IAM"]]} />}
          <div class="wide"><Notice tone={isOpen ? "warning" : "accent"}>Live as soon as you create it.{isOpen && " Anyone can call it."}</Notice></div>
        </>
      )}
    </Section>
  );
}

/** Commits all objects as one change. The first result is the API, and the last one its stage if it has one. */
export async function createApi(api: JsonObject, first: JsonObject): Promise<ChangeReply> {
  const { backend, runtime = DEFAULT_RUNTIME, url = "", routeKey = DEFAULT, stageName = proposedStage(api), authorizationType = "NONE" } = first;
  if (!backend || !api.protocolType) return change(put("restApi", api));
  const [apiId, integrationId, isHttp] = [String(api.id ?? newId(10)), newId(), api.protocolType === "HTTP"];
  const functionName = String(backend === NEW ? (first.functionName ?? proposedName(api)) : backend);
  const [account] = await listValues("account");
  const integration = backend === URL_BACKEND
    ? { integrationType: "HTTP_PROXY", integrationMethod: isHttp ? "ANY" : "POST", integrationUri: url, payloadFormatVersion: isHttp ? "1.0" : null }
    : { integrationType: "AWS_PROXY", integrationMethod: "POST", integrationUri: functionUri(account, functionName), payloadFormatVersion: isHttp ? "2.0" : null };
  const route: JsonObject = isHttp ? { authorizationType } : { routeResponseSelectionExpression: DEFAULT, routeResponses: { [newId()]: { routeResponseKey: DEFAULT } } };
  const reply = await change(
    put("restApi", { ...api, id: apiId }),
    ...(backend === NEW ? [await newFunction({ functionName, runtime })] : []),
    put("routeIntegration", { apiId, id: integrationId, ...integration }),
    put("route", { apiId, routeKey, target: `integrations/${integrationId}`, ...route }),
    put("stage", { apiId, stageName, autoDeploy: true }),
  );
  return { ...reply, diagnostics: await waitUntilServed(apiId, reply) };
}
