import type { JsonObject } from "@bufbuild/protobuf";
import { Tag } from "lucide";
import { useRef, useState } from "preact/hooks";
import { change, put, replace, toDraft, useAll, type Item } from "../api/documents";
import { ActionButton } from "../forms/action-button";
import { Tags } from "../forms/composites";
import { Text } from "../forms/controls";
import { FileInput } from "../forms/file";
import { Section } from "../forms/form";
import { count, timestamp } from "../lib/format";
import { NEW, href } from "../lib/router";
import { Card } from "../ui/basics";
import { Empty } from "../ui/states";
import { Table } from "../ui/table";
import { notify } from "../ui/toasts";
import { Collection } from "./collection";
import { SIBLINGS } from "./functions";
import { UsedBy } from "./used-by";

type LayerProps = { item: Item<"layer"> };

function PublishButton({ item }: LayerProps) {
  // A ref, because the dialog retains the `run` that it was opened with.
  const archive = useRef<File | undefined>(undefined);
  const run = async (values: JsonObject) => {
    if (!archive.current) return;
    const { sha256 } = await (await import("../api/function-code")).uploadCode(archive.current);
    const [draft, number] = [toDraft("layer", item.value), (item.value.lastVersion ?? 0) + 1];
    const versions = { ...(draft.versions as JsonObject | undefined), [number]: { ...values, code: { sha256 } } };
    notify(`Published version ${number}`, (await replace(item, { ...draft, versions })).diagnostics);
  };
  return (
    <ActionButton label="Publish version" icon={Tag} description="Functions use their current version until you select the new one in their settings." run={run}>
      <FileInput path="code" label="Zip archive" accept=".zip" required onChange={(file) => (archive.current = file)} />
      <Text path="description" label="Description" wide />
    </ActionButton>
  );
}

function Uses({ item: { value: { layerName } } }: LayerProps) {
  const query = useAll("function");
  const data = query.data?.flatMap(({ functionName: name, layers, versions }) => {
    const places = [["$LATEST", { layers }] as const, ...Object.entries(versions)].flatMap(([version, settings]) =>
      settings.layers.map(({ arn }) => arn.split(":").slice(-2)).filter(([layer]) => layer === layerName).map((parts) => `${version} uses ${parts.join(":")}`));
    return places.length > 0 ? [{ type: "Function" as const, name, href: href(["functions", name, "settings"]), detail: `Version ${places.join(", version ")}` }] : [];
  });
  return <UsedBy query={{ ...query, data }} none="No function names this layer." />;
}

function Versions({ item }: LayerProps) {
  const { layerName, versions } = item.value;
  return (
    <Card flush title="Versions" actions={<PublishButton item={item} />}>
      <Table
        label="Versions"
        rows={Object.entries(versions).reverse()}
        empty={<Empty icon={Tag} title="No published versions" />}
        columns={[
          ["Version", ([number]) => <code>{layerName}:{number}</code>],
          ["Description", ([, version]) => version.description],
          ["Runtimes", ([, version]) => version.compatibleRuntimes.join(", ")],
          ["Bytes", ([, version]) => count(version.code?.size), "number"],
          ["Published", ([, version]) => timestamp(version.createdDate), "nowrap"],
        ]}
      />
    </Card>
  );
}

export function Layers({ path }: { path: string[] }) {
  const [archive, setArchive] = useState<File>();
  const create = async (draft: JsonObject) => {
    if (!archive) return change(put("layer", draft));
    const { sha256 } = await (await import("../api/function-code")).uploadCode(archive);
    return change(put("layer", { ...draft, versions: { 1: { code: { sha256 } } } }));
  };
  return (
    <Collection
      kind="layer"
      base={["layers"]}
      path={path}
      title="Layers"
      noun="layer"
      description="A layer is a versioned archive of libraries that functions share."
      siblings={SIBLINGS}
      name={(layer) => layer.layerName}
      columns={[["Description", (layer) => layer.description], ["Versions", (layer) => Object.keys(layer.versions).length, "number"]]}
      create={create}
      consequence="Functions that use it continue to work."
      fields={
        <Section title="Layer">
          <Text path="layerName" label="Name" required fixed />
          <Text path="description" label="Description" />
          {path[0] === NEW && <FileInput path="versions" label="Zip archive of version 1" accept=".zip" required onChange={setArchive} />}
          <Tags />
        </Section>
      }
      tabs={[["versions", "Versions", Versions], ["used-by", "Used by", Uses]]}
    />
  );
}
