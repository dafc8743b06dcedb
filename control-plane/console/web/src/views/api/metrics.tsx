import { useAll } from "../../api/documents";
import { useParameter } from "../../lib/router";
import { Dropdown } from "../../ui/basics";
import { Breakdown } from "../monitor/breakdown";
import { Dashboard, useDeploymentMarks } from "../monitor/dashboard";
import { RangePicker } from "../monitor/range";
import type { ApiProps } from "./common";

export function ApiMetrics({ api }: ApiProps) {
  const [stage, setStage] = useParameter("stage");
  const stages = useAll("stage", [api.id]).data?.map((one) => one.stageName) ?? [];
  const filter = { apiId: api.id, stage };
  return (
    <>
      <div class="row"><Dropdown aria-label="Stage" options={[["", "All stages"], ...stages]} value={stage} onChange={setStage} /><RangePicker /></div>
      <Dashboard detailed filter={filter} marks={useDeploymentMarks([{ id: api.id }])} />
      <Breakdown filter={filter} groupings={["route", "stage", "key", "node"]} />
    </>
  );
}
