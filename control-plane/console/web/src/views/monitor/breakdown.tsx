// The busiest APIs, routes, keys, nodes or targets.
import type { Metric } from "@gen/admin/v1/metrics_pb";
import { By } from "@gen/telemetry/v1/telemetry_pb";
import { findItem } from "../../api/documents";
import { useQuery } from "../../lib/query";
import { href, useParameter } from "../../lib/router";
import { Card, Dropdown } from "../../ui/basics";
import { Loaded } from "../../ui/states";
import { Table, type Column } from "../../ui/table";
import { useRange } from "./range";
import { NoTraffic, RouteName, STATISTIC_COLUMNS, errorsHref, useMetrics, type MetricsFilter } from "./traffic";

type Grouping = "api" | "route" | "stage" | "key" | "node" | "target";

function KeyName({ id }: { id: string }) {
  const key = useQuery([id], (signal) => findItem("apiKey", [id], signal)).data;
  return key ? <a href={href(["keys", id])}>{key.value.name || id}</a> : <>{id}</>;
}

interface BreakdownProps {
  filter: MetricsFilter;
  groupings: [Grouping, ...Grouping[]];
  /** Needed only for the grouping by API. */
  apiName?: (id: string) => string;
}

export function Breakdown({ filter, groupings, apiName = String }: BreakdownProps) {
  const range = useRange();
  const errors = (metric: Metric) => errorsHref(metric, range);
  const api = ({ apiId }: Metric) => (apiId ? <a href={href(["apis", apiId, "metrics"], range.parameters)}>{apiName(apiId)}</a> : "No matching API");
  const specs: Record<Grouping, [noun: string, by: By, ...columns: Column<Metric>[]]> = {
    api: ["API", By.API, ["API", api, "nowrap"]],
    route: ["route", By.METHOD, ["Route", (metric) => <a href={errors(metric)} title="Show errors"><RouteName {...metric} /></a>, "nowrap"], ["Stage", (metric) => metric.stage, "nowrap"]],
    stage: ["stage", By.STAGE, ["Stage", (metric) => <a href={errors(metric)} title="Show errors">{metric.stage}</a>]],
    key: ["API key", By.KEY, ["API key", ({ keyId }) => (keyId ? <KeyName id={keyId} /> : "Other keys")], ["Stage", (metric) => metric.stage, "nowrap"]],
    node: ["data node", By.NODE, ["Data node", (metric) => <code>{metric.nodeId}</code>]],
    target: ["VPC link target", By.TARGET, ["Target", (metric) => <a href={href(["vpc-links", metric.vpcLinkId])}>{metric.target}</a>, "nowrap"]],
  };
  const [selected, select] = useParameter("by");
  const grouping = groupings.find((known) => known === selected) ?? groupings[0];
  const [noun, by, ...columns] = specs[grouping];
  const title = `Busiest ${noun}s`;
  const picker = <Dropdown aria-label="Group by" options={groupings.map((one) => [one, `By ${specs[one][0]}`])} value={grouping} onChange={select} />;
  return (
    <Card flush title={title} actions={picker}>
      <Loaded query={useMetrics({ ...filter, by, pageSize: filter.apiId ? 25 : 8 })}>
        {({ items }) => <Table label={title} rows={items} empty={<NoTraffic />} rowHref={["api", "route", "stage"].includes(grouping) ? errors : undefined} columns={[...columns, ...STATISTIC_COLUMNS]} />}
      </Loaded>
    </Card>
  );
}
