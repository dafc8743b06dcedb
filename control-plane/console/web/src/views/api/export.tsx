import type { JsonObject } from "@bufbuild/protobuf";
import { Apis, Stages } from "@gen/admin/v1/api_pb";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { Download } from "lucide";
import { useItem } from "../../api/documents";
import { useInvokeUrl } from "../../api/gateway";
import { call } from "../../api/rpc";
import { ActionButton } from "../../forms/action-button";
import { Select, Text } from "../../forms/controls";
import { Reference } from "../../forms/references";
import { download } from "../../lib/download";
import { indented } from "../../lib/format";
import { notify } from "../../ui/toasts";
import { protocolOf } from "./common";

export function ExportButton({ api }: { api: RestApi }) {
  const run = async ({ stageName, format, extensions }: JsonObject) => {
    const request = { apiId: api.id, stageName: stageName?.toString(), format: format?.toString(), extensions: extensions ? [String(extensions)] : [] };
    const { descriptionJson, diagnostics } = await call(Apis.method.export, request);
    download(`${api.name}.json`, [indented(descriptionJson)]);
    notify("Exported", diagnostics);
  };
  return (
    <ActionButton label="Export" title="Export as OpenAPI" icon={Download} forViewers run={run}>
      <Reference kind="stage" parent={[api.id]} path="stageName" label="Version" option={(stage) => [stage.stageName, `As deployed to ${stage.stageName}`]} none="The current definition" wide />
      {protocolOf(api) === "REST" && <Select path="format" label="Format" fallback="oas30" options={[["oas30", "OpenAPI 3"], ["swagger", "Swagger 2"]]} wide />}
      <Select path="extensions" label="AWS extensions" none="All, including backend addresses" options={[["none", "None"]]} wide />
    </ActionButton>
  );
}

export function SdkButton({ stage }: { stage: Stage }) {
  const { apiId, stageName } = stage;
  const api = useItem("restApi", [apiId]).data?.value;
  const [url, hint] = useInvokeUrl(stage);
  if (!api || !url || protocolOf(api) === "WEBSOCKET" || !stage.deploymentId) return null;
  const run = async (values: JsonObject) => {
    const language = String(values.language);
    const { archive } = await call(Stages.method.generateSdk, { apiId, stageName, language, baseUrl: String(values.baseUrl) });
    download(`${api.name}-${language}.zip`, [archive as BlobPart]);
  };
  return (
    <ActionButton label="Download SDK" icon={Download} initial={{ language: "javascript", baseUrl: url }} forViewers run={run}>
      <Select path="language" label="Language" options={[["javascript", "JavaScript and TypeScript"], ["python", "Python"], ["java", "Java"], ["ruby", "Ruby"]]} wide />
      <Text path="baseUrl" label="URL that the SDK calls" hint={hint} required wide />
    </ActionButton>
  );
}
