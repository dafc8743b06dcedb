import { create, type JsonObject } from "@bufbuild/protobuf";
import { FunctionVersionSchema } from "@gen/model/v1/function_pb";
import { Tag } from "lucide";
import { update, type Item } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import { Text } from "../../forms/controls";
import { Card } from "../../ui/basics";
import { Empty } from "../../ui/states";
import { Table } from "../../ui/table";
import { notify } from "../../ui/toasts";

async function publish(item: Item<"function">, values: JsonObject) {
  const { timeout, runtime, handler, environment, memorySize, lastModified, lambdaSettings, layers, versions, lastVersion = 0 } = item.value;
  let { code } = item.value;
  if (code?.zipFile) {
    // Versions share an uploaded archive, but each would copy an inline one.
    const { downloadCode, uploadCode } = await import("../../api/function-code");
    code = await uploadCode(await downloadCode(code));
  }
  const description = values.description?.toString() ?? item.value.description;
  const version = create(FunctionVersionSchema, { description, timeout, code, runtime, handler, environment, memorySize, lastModified, lambdaSettings, layers });
  notify(`Published version ${lastVersion + 1}`, (await update(item, { code, versions: { ...versions, [lastVersion + 1]: version } })).diagnostics);
}

export function Versions({ item }: { item: Item<"function"> }) {
  const { code, versions, aliases } = item.value;
  if (!code) return <Card><Empty icon={Tag} title="The function's external server manages its versions" /></Card>;
  const aliasesOf = (number: string) => Object.entries(aliases).flatMap(([name, alias]) => (alias.functionVersion === number || number in alias.additionalVersionWeights ? [name] : []));
  const button = (
    <ActionButton label="Publish version" icon={Tag} description="A version is an immutable copy of the saved code and settings." run={(values) => publish(item, values)}>
      <Text path="description" label="Description" wide />
    </ActionButton>
  );
  return (
    <Card flush title="Versions" actions={button}>
      <Table
        label="Versions"
        rows={Object.entries(versions).reverse()}
        empty={<Empty icon={Tag} title="No published versions">Integrations and aliases can refer to a version, which later edits do not change.</Empty>}
        columns={[["Version", ([number]) => number], ["Description", ([, version]) => version.description], ["Runtime", ([, version]) => version.runtime], ["Aliases", ([number]) => aliasesOf(number).join(", ")]]}
      />
    </Card>
  );
}
