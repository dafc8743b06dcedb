// Request metrics as totals and charts.
import type { MessageInitShape } from "@bufbuild/protobuf";
import { Metrics, type GetMetricsRequestSchema, type Point } from "@gen/admin/v1/metrics_pb";
import { ChartLine } from "lucide";
import { call } from "../../api/rpc";
import { count, milliseconds, percent } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { useParameter } from "../../lib/router";
import { Card, Notice, Segmented } from "../../ui/basics";
import type { Series } from "../../ui/chart";
import { Chart } from "../../ui/on-demand";
import { Empty, Loaded } from "../../ui/states";
import type { Column } from "../../ui/table";

export type MetricsFilter = Omit<MessageInitShape<typeof GetMetricsRequestSchema>, "$typeName">;

export interface Range {
  label: string;
  spanSeconds: number;
  periodSeconds: number;
  periodName: string;
}

const HOUR: Range = { label: "1h", spanSeconds: 3600, periodSeconds: 60, periodName: "minute" };
const RANGES: Range[] = [
  { label: "15m", spanSeconds: 900, periodSeconds: 10, periodName: "10 seconds" },
  HOUR,
  { label: "24h", spanSeconds: 86_400, periodSeconds: 900, periodName: "15 minutes" },
  { label: "7d", spanSeconds: 604_800, periodSeconds: 7200, periodName: "2 hours" },
];
export const REFRESH_MS = 5000;

export function useRange(): Range {
  const [label] = useParameter("range");
  return RANGES.find((range) => range.label === label) ?? HOUR;
}

export function RangePicker() {
  const [, setLabel] = useParameter("range");
  return <Segmented label="Time range" options={RANGES.map((range) => range.label)} value={useRange().label} onChange={setLabel} />;
}

/** Queries the selected range as one point per item or, with `"series"`, as one per period. */
export function useMetrics(filter: MetricsFilter, shape: "total" | "series" = "total") {
  const range = useRange();
  const request = { ...filter, spanMs: BigInt(range.spanSeconds * 1000), periodS: shape === "series" ? range.periodSeconds : 0, percentiles: [50, 99] };
  return useQuery([filter, shape, range], (signal) => call(Metrics.method.get, request, signal), REFRESH_MS);
}

/** Returns the start of each period in the range, and a function that aligns points with them. */
export function timeline({ spanSeconds, periodSeconds }: Range) {
  const last = Math.floor(Date.now() / 1000 / periodSeconds) * periodSeconds;
  const length = spanSeconds / periodSeconds + 1;
  const times = Array.from({ length }, (_, index) => last - (length - 1 - index) * periodSeconds);
  const align = (points: Point[], value: (point?: Point) => number | null) => {
    const byTime = new Map(points.map((point) => [Number(point.fromMs) / 1000, point]));
    return times.map((time) => value(byTime.get(time)));
  };
  return { times, align };
}

export const counter = (field: "count" | "clientErrors" | "serverErrors") => (point?: Point) => Number(point?.[field] ?? 0);
export const latency = (index: 0 | 1) => (point?: Point) => point?.latency?.percentilesMs[index] ?? null;

/** The statistics of a range, for tiles and tables. */
const STATISTICS: [string, (point?: Point) => string][] = [
  ["Requests", (point) => count(point?.count ?? 0)],
  ["4xx errors", (point) => percent(point?.clientErrors, point?.count)],
  ["5xx errors", (point) => percent(point?.serverErrors, point?.count)],
  ["Median latency", (point) => milliseconds(point?.latency?.percentilesMs[0])],
  ["p99 latency", (point) => milliseconds(point?.latency?.percentilesMs[1])],
];

export const STATISTIC_COLUMNS = STATISTICS.map(([header, value]): Column<{ points: Point[] }> => [header, (row) => value(row.points[0]), "number"]);

export function NoTraffic() {
  return <Empty icon={ChartLine} title="No requests in this time range">Data nodes report each request within a few seconds.</Empty>;
}

export function MissingNodes({ unreachable }: { unreachable: string[] }) {
  return unreachable.length === 0 ? null : <Notice tone="warning">Some data may be missing, because these control nodes did not respond: {unreachable.join(", ")}</Notice>;
}

function Charts({ points }: { points: Point[] }) {
  const range = useRange();
  const { times, align } = timeline(range);
  const charts: [string, Series[]][] = [
    [`Requests per ${range.periodName}`, [{ label: "Requests", tone: "accent", values: align(points, counter("count")) }]],
    [`Errors per ${range.periodName}`, [
      { label: "4xx", tone: "warning", values: align(points, counter("clientErrors")) },
      { label: "5xx", tone: "danger", values: align(points, counter("serverErrors")) },
    ]],
    ["Latency in ms", [
      { label: "Median", tone: "accent", values: align(points, latency(0)) },
      { label: "p99", tone: "violet", values: align(points, latency(1)) },
    ]],
  ];
  return <div class="columns">{charts.map(([title, series]) => <Card title={title}><Chart label={title} times={times} series={series} /></Card>)}</div>;
}

export function Traffic({ filter }: { filter: MetricsFilter }) {
  const total = useMetrics(filter).data;
  return (
    <>
      <div class="tiles">
        {STATISTICS.map(([label, value]) => <div class="card"><span class="muted">{label}</span><strong>{total ? value(total.items[0]?.points[0]) : "…"}</strong></div>)}
      </div>
      <Loaded query={useMetrics(filter, "series")}>
        {({ items: [metric], unreachable }) => <><MissingNodes unreachable={unreachable} />{metric?.points.length ? <Charts points={metric.points} /> : <Card><NoTraffic /></Card>}</>}
      </Loaded>
    </>
  );
}
