import { By } from "@gen/telemetry/v1/telemetry_pb";
import { useAll } from "../../api/documents";
import { useParameter } from "../../lib/router";
import { Card, Dropdown, MethodBadge } from "../../ui/basics";
import { Table } from "../../ui/table";
import { RangePicker, STATISTIC_COLUMNS, Traffic, useMetrics } from "../monitor/traffic";
import type { ApiProps } from "./common";

export function ApiMetrics({ api }: ApiProps) {
  const [stage, setStage] = useParameter("stage");
  const stages = useAll("stage", [api.id]).data?.map((one) => one.stageName) ?? [];
  const filter = { apiId: api.id, stage };
  const routes = useMetrics({ ...filter, by: By.METHOD, pageSize: 25 }).data?.items ?? [];
  return (
    <>
      <div class="row spread"><Dropdown aria-label="Stage" options={[["", "All stages"], ...stages]} value={stage} onChange={setStage} /><RangePicker /></div>
      <Traffic filter={filter} />
      {routes.length > 0 && (
        <Card flush title="Busiest routes">
          <Table
            label="Busiest routes"
            rows={routes}
            empty={null}
            columns={[["Route", ({ method, resource }) => <>{method && <MethodBadge method={method} />} {resource || "(no route)"}</>], ["Stage", (metric) => metric.stage], ...STATISTIC_COLUMNS]}
          />
        </Card>
      )}
    </>
  );
}
