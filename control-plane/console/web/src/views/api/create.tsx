import type { JsonObject } from "@bufbuild/protobuf";
import { Apis } from "@gen/admin/v1/api_pb";
import { useState } from "preact/hooks";
import { useAll } from "../../api/documents";
import { RpcError, chunks, stream } from "../../api/rpc";
import { canWrite } from "../../api/session";
import { Checkbox, Select, Text, TextArea } from "../../forms/controls";
import { DocumentEditor } from "../../forms/document-editor";
import { FileInput } from "../../forms/file";
import { Form, Section, useDraft } from "../../forms/form";
import { Reference, byName } from "../../forms/references";
import { plural } from "../../lib/format";
import { reloadQueries, useAction } from "../../lib/query";
import { href, navigate, useParameter } from "../../lib/router";
import { Button, Notice } from "../../ui/basics";
import { Page } from "../../ui/page";
import { ErrorNotice } from "../../ui/states";
import { notify } from "../../ui/toasts";

const TYPES = [
  ["", "REST API", "Resources and methods, with request validation, mapping templates, API keys, caching and canaries."],
  ["HTTP", "HTTP API", "Routes that proxy to backends and functions, with built-in CORS and automatic deployment."],
  ["WEBSOCKET", "WebSocket API", "Persistent connections whose messages are routed by their content."],
] as const;

function NewApiFields() {
  const { text, set } = useDraft();
  const isNameUsed = useAll("restApi").data?.some((api) => api.name === text("name"));
  const choose = (type: string) => {
    set("protocolType", type || undefined);
    set("routeSelectionExpression", type === "WEBSOCKET" ? "$request.body.action" : undefined);
  };
  return (
    <Section title="API">
      <div class="choices wide" role="radiogroup" aria-label="Type">
        {TYPES.map(([type, label, description]) => (
          <label>
            <input type="radio" name="type" checked={text("protocolType") === type} onChange={() => choose(type)} />
            <span><strong>{label}</strong><span class="hint">{description}</span></span>
          </label>
        ))}
      </div>
      <Text path="name" label="Name" required />
      <Text path="description" label="Description" />
      {isNameUsed && <div class="wide"><Notice tone="warning">An API with this name exists already. If you create another, CLI commands need an ID to select either one.</Notice></div>}
      {text("protocolType") === "WEBSOCKET" && <Text path="routeSelectionExpression" label="Route selection expression" required />}
    </Section>
  );
}

export function CreateApi() {
  return (
    <Page title="Create API" parents={[["APIs", "#/apis"]]}>
      <DocumentEditor kind="restApi" onCreated={({ value }) => navigate(href(["apis", value.id]))}><NewApiFields /></DocumentEditor>
    </Page>
  );
}

async function importFile(file: File, draft: JsonObject) {
  const option = (name: string) => draft[name]?.toString();
  const apiId = option("apiId");
  const start = {
    fileName: file.name,
    size: BigInt(file.size),
    apiId,
    mode: apiId && (option("mode") ?? "merge"),
    name: option("name"),
    backend: option("backend"),
    basepath: option("basepath"),
    failOnWarnings: draft.failOnWarnings === true,
  };
  const protocolType = !apiId && option("protocolType");
  const replies = await stream(Apis.method.import, [
    { kind: { case: "start", value: start } },
    ...(protocolType ? [{ kind: { case: "protocolType", value: protocolType } } as const] : []),
    ...(await chunks(file)).map((value) => ({ kind: { case: "chunk", value } }) as const),
  ]);
  const last = replies.at(-1)?.kind;
  if (last?.case !== "result") throw new RpcError("The import ended without a result");
  return last.value;
}

export function ImportApi() {
  const [apiId] = useParameter("api");
  const [draft, setDraft] = useState<JsonObject>(apiId ? { apiId } : {});
  const [file, setFile] = useState<File>();
  const action = useAction();
  const submit = async () => {
    const result = await importFile(file ?? new File([String(draft.text)], "definition"), draft);
    reloadQueries();
    navigate(href(["apis", result.apiId]));
    notify(`Imported ${result.routes === undefined ? plural(result.methods, "method") : plural(result.routes, "route")}`, result.diagnostics);
  };
  return (
    <Page title="Import OpenAPI" description="OpenAPI 3 or Swagger 2, as JSON or YAML, with AWS's extensions." parents={[["APIs", "#/apis"]]}>
      <Form draft={draft} setDraft={setDraft} error={action.error} readOnly={!canWrite()} onSubmit={() => action.run(submit)}>
        <Section title="Definition">
          <FileInput path="file" label="File" accept=".json,.yaml,.yml,.gz,.zst" onChange={setFile} />
          {!file && <TextArea path="text" label="Or paste the definition" rows={10} required />}
        </Section>
        <Section title="Options">
          <Reference kind="restApi" path="apiId" label="Import into" option={byName} none="A new API" />
          {draft.apiId ? (
            <Select path="mode" label="Mode" fallback="merge" options={[["merge", "Merge with the current definition"], ["overwrite", "Overwrite the current definition"]]} />
          ) : (
            <Select path="protocolType" label="Type" none="As the file implies" options={[["REST", "REST API"], ["HTTP", "HTTP API"]]} />
          )}
          <Text path="name" label="Name" placeholder={draft.apiId ? "Unchanged" : "The file's title"} />
          <Text path="backend" label="Backend URL" placeholder="https://backend.example.com" hint="Operations without an integration are proxied to it." />
          <Select path="basepath" label="Base path of the file" fallback="ignore" options={[["ignore", "Ignore it"], ["prepend", "Prepend it to all paths"], ["split", "Prepend all but its first segment"]]} />
          <Checkbox path="failOnWarnings" label="Reject the file if there are warnings" wide />
        </Section>
        {canWrite() && <div class="save-bar stack"><ErrorNotice error={action.error} /><div><Button submit variant="primary" busy={action.busy}>Import</Button></div></div>}
      </Form>
    </Page>
  );
}
