// The metrics that an alarm can watch.
import type { Latency, Point } from "@gen/admin/v1/metrics_pb";
import { By } from "@gen/telemetry/v1/telemetry_pb";
import { throttled } from "./traffic";

interface MetricType {
  /** The usual statistics. The first is the default. */
  statistics: string[];
  by?: By;
  unit?: (statistic: string) => string;
  /** Computes one period from its points, as the leader does. Absent if the console cannot chart the metric. */
  value?: (points: Point[], statistic: string, periodSeconds: number) => number | undefined;
}

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

/** Each request is a sample of 0 or 1. */
function share(counted: (point: Point) => bigint | number | undefined, statistics = ["Sum", "Average"], samples = (point: Point): bigint | undefined => point.count): MetricType {
  const value = ([point]: Point[], statistic: string) => {
    if (!point || !samples(point)) return undefined;
    const [part, all] = [Number(counted(point) ?? 0), Number(samples(point))];
    return { Sum: part, Average: part / all, SampleCount: all, Minimum: Number(part === all), Maximum: Number(part > 0) }[statistic];
  };
  return { statistics, value, unit: (statistic) => (statistic === "Average" ? "A share of all requests: 0.05 is 5%." : "Requests per period.") };
}

function duration(measured: (point: Point) => Latency | undefined): MetricType {
  const value = ([point]: Point[], statistic: string) => {
    const latency = point && measured(point);
    if (!latency) return undefined;
    const { averageMs, minMs, maxMs, count, percentilesMs } = latency;
    return { Average: averageMs, Minimum: minMs, Maximum: maxMs, SampleCount: Number(count), Sum: averageMs * Number(count) }[statistic] ?? percentilesMs[0];
  };
  return { statistics: ["p99", "p95", "p90", "p75", "p50", "p99.9", "Average", "Minimum", "Maximum"], value, unit: () => "Milliseconds." };
}

/** Each node or target is a sample. */
function gauge(by: By, measured: (point: Point) => bigint | number | undefined, divisor = 1): MetricType {
  const value = (points: Point[], statistic: string) => {
    const samples = points.flatMap((point) => measured(point) ?? []).map((sample) => Number(sample) / divisor);
    if (samples.length === 0) return undefined;
    return { Sum: sum(samples), Average: sum(samples) / samples.length, SampleCount: samples.length, Minimum: Math.min(...samples), Maximum: Math.max(...samples) }[statistic];
  };
  return { by, value, statistics: by === By.TARGET ? ["Minimum", "Average", "Maximum"] : ["Maximum", "Average", "Minimum", "Sum"] };
}

const invocations = (point: Point) => point.function?.invocations;
const ofFunctions = (type: MetricType): MetricType => ({ ...type, by: By.ALL_FUNCTIONS });

const TOTAL: MetricType = { statistics: ["Sum"] };
const WAF: MetricType = { ...TOTAL, by: By.WAF_RULE };

export const METRICS: [name: string, label: string, type: MetricType][] = [
  ["5XXError", "5xx errors", share((point) => point.serverErrors)],
  ["4XXError", "4xx errors", share((point) => point.clientErrors)],
  ["Count", "Requests", share((point) => point.count, ["Sum"])],
  ["Rate", "Requests per second", { statistics: ["Average"], value: ([point], _, seconds) => (point?.count ? Number(point.count) / seconds : undefined) }],
  ["Latency", "Latency", duration((point) => point.latency)],
  ["IntegrationLatency", "Integration latency", duration((point) => point.integrationLatency)],
  ["CacheHitCount", "Cache hits", share((point) => point.cacheHits)],
  ["CacheMissCount", "Cache misses", share((point) => point.cacheMisses)],
  ["Throttled", "Throttled requests", share(throttled)],
  ["ThrottledBy.plan", "Throttled by a usage plan", share((point) => point.throttled[0])],
  ["ThrottledBy.method", "Throttled by a method limit", share((point) => point.throttled[1])],
  ["ThrottledBy.quota", "Throttled by a quota", share((point) => point.throttled[3])],
  ["ThrottledBy.account", "Throttled by the account limit", share((point) => point.throttled[4])],
  ["HungUp", "Client disconnects", share((point) => point.hungUp)],
  ["DataProcessed", "HTTP API: body bytes", { statistics: ["Sum", "Average", "Minimum", "Maximum"] }],
  ["ConnectCount", "WebSocket: connections", TOTAL],
  ["MessageCount", "WebSocket: messages", TOTAL],
  ["ClientError", "WebSocket: client errors", TOTAL],
  ["ExecutionError", "WebSocket: execution errors", TOTAL],
  ["IntegrationError", "WebSocket: integration errors", TOTAL],
  ["Errors", "Function: errors", ofFunctions(share((point) => point.function?.errors, undefined, invocations))],
  ["Invocations", "Function: invocations", ofFunctions(share(invocations, ["Sum"], invocations))],
  ["Throttles", "Function: throttles", ofFunctions(share((point) => point.function?.throttles))],
  ["Duration", "Function: duration", ofFunctions(duration((point) => point.function?.duration))],
  ["ConcurrentExecutions", "Function: concurrent executions", { ...gauge(By.ALL_FUNCTIONS, (point) => point.function?.concurrentExecutions), statistics: ["Maximum"] }],
  ["AllowedRequests", "Web ACL: allowed requests", WAF],
  ["BlockedRequests", "Web ACL: blocked requests", WAF],
  ["CountedRequests", "Web ACL: counted requests", WAF],
  ["HealthyPercent", "VPC link: health in percent", gauge(By.TARGET, (point) => point.healthyPercent)],
  ["node.connections", "Data node: connections", gauge(By.NODE, (point) => point.figures?.connections)],
  ["node.cpuPercent", "Data node: CPU in percent", gauge(By.NODE, (point) => point.figures?.cpuUs, 1e4)],
  ["node.residentMiB", "Data node: memory in MiB", gauge(By.NODE, (point) => point.figures?.residentBytes, 2 ** 20)],
  ["node.spooledBytes", "Data node: spooled bytes", gauge(By.NODE, (point) => point.figures?.spooledBytes)],
  ["node.droppedRecords", "Data node: dropped records", gauge(By.NODE, (point) => point.figures?.droppedRecords)],
];

export const COMPARISONS = [["GreaterThanThreshold", ">"], ["GreaterThanOrEqualToThreshold", "≥"], ["LessThanThreshold", "<"], ["LessThanOrEqualToThreshold", "≤"]] as const;

export function findMetric(name: string): MetricType & { label: string } {
  // CloudWatch calls the errors of HTTP APIs 4xx and 5xx.
  const found = METRICS.find(([known]) => known === name.replace(/^([45])xx$/, "$1XXError"));
  return found ? { label: found[1], ...found[2] } : { label: name, statistics: ["Sum", "Average", "Minimum", "Maximum", "SampleCount"] };
}

/** Returns the field of an alarm that stores a statistic. */
export function statisticField(statistic: string): "statistic" | "extendedStatistic" {
  return statistic.startsWith("p") ? "extendedStatistic" : "statistic";
}
