// The stages that a web ACL protects.
import type { JsonObject } from "@bufbuild/protobuf";
import { Plus } from "lucide";
import { waitUntilServed } from "../../api/deployments";
import { listAll, update, type Item } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import { Select } from "../../forms/controls";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Card } from "../../ui/basics";
import { Empty, Loaded } from "../../ui/states";
import { Table } from "../../ui/table";
import { notify } from "../../ui/toasts";
import { scanApis } from "../used-by";

interface Row {
  name: string;
  stage: Item<"stage">;
}

async function setWebAcl({ name, stage }: Row, webAclArn?: string) {
  notify(`${webAclArn ? "Attached to" : "Detached from"} ${name}`, await waitUntilServed(stage.value.apiId, await update(stage, { webAclArn })));
}

function StageList({ aclId, rows }: { aclId: string; rows: Row[] }) {
  const attached = rows.filter(({ stage }) => stage.value.webAclArn?.split("/").at(-1) === aclId);
  const options = rows.filter((row) => !attached.includes(row)).map(({ name, stage }) => [stage.ids.join(), stage.value.webAclArn ? `${name} (replaces its web ACL)` : name] as const);
  const attach = async ({ key }: JsonObject) => {
    const row = rows.find(({ stage }) => stage.ids.join() === key);
    if (!row) throw new Error("The list of stages has changed. Open this dialog again.");
    await setWebAcl(row, aclId);
  };
  const button = <ActionButton label="Attach to a stage" icon={Plus} description="The rules apply immediately." run={attach}><Select path="key" label="Stage" options={options} required wide /></ActionButton>;
  return (
    <Card flush title="Protected stages" actions={button}>
      <Table
        label="Protected stages"
        rows={attached}
        rowKey={({ stage }) => stage.ids.join()}
        empty={<Empty title="This web ACL protects no stage" />}
        columns={[
          ["Stage", ({ name, stage: { value } }) => <a href={href(["apis", value.apiId, "stages", value.stageName])}>{name}</a>],
          ["Actions", (row) => <ActionButton label="Detach" title={`Detach from ${row.name}?`} description="The stage's requests will no longer be inspected." run={() => setWebAcl(row)} />, "actions"],
        ]}
      />
    </Card>
  );
}

export function ProtectedStages({ item }: { item: Item<"webAcl"> }) {
  const query = useQuery([], (signal) => scanApis(signal, async (api) => (await listAll("stage", [api.id], signal)).map((stage) => ({ stage, name: `${api.name} › ${stage.value.stageName}` }))));
  return <Loaded query={query}>{(rows) => <StageList aclId={item.value.id} rows={rows} />}</Loaded>;
}
