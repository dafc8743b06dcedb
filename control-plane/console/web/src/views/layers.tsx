import type { JsonObject } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { change, put, type Item } from "../api/documents";
import { Tags } from "../forms/composites";
import { Text } from "../forms/controls";
import { FileInput } from "../forms/file";
import { Section } from "../forms/form";
import { count, timestamp } from "../lib/format";
import { NEW } from "../lib/router";
import { Card } from "../ui/basics";
import { Empty } from "../ui/states";
import { Table } from "../ui/table";
import { Collection } from "./collection";
import { SIBLINGS } from "./functions";

function Versions({ item: { value: { layerName, versions } } }: { item: Item<"layer"> }) {
  return (
    <Card flush>
      <Table
        label="Versions"
        rows={Object.entries(versions).reverse()}
        empty={<Empty title="No versions">Add one with <code>sluice layer publish</code>.</Empty>}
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
        <Section title="Layer" description="Add further versions with the command sluice layer publish.">
          <Text path="layerName" label="Name" required fixed />
          <Text path="description" label="Description" />
          {path[0] === NEW && <FileInput path="versions" label="Zip archive of version 1" accept=".zip" required onChange={setArchive} />}
          <Tags />
        </Section>
      }
      tabs={[["versions", "Versions", Versions]]}
    />
  );
}
