import { Alarms as AlarmService } from "@gen/admin/v1/alarm_pb";
import type { Alarm } from "@gen/model/v1/alarm_pb";
import type { Item } from "../../api/documents";
import { call } from "../../api/rpc";
import { Pairs, Tags } from "../../forms/composites";
import { Checkbox, Lines, Numeric, Select, Text } from "../../forms/controls";
import { Section } from "../../forms/form";
import { capitalize, timestamp } from "../../lib/format";
import { Card, Facts } from "../../ui/basics";
import { Empty } from "../../ui/states";
import { PagedTable } from "../../ui/table";
import { Collection } from "../collection";
import { AlarmState, useAlarms } from "./overview";
import { REFRESH_MS } from "./traffic";

const METRICS = ["Count", "4XXError", "5XXError", "Latency", "IntegrationLatency", "CacheHitCount", "CacheMissCount", "Throttled", "HungUp", "HealthyPercent"];
const COMPARISONS = [["GreaterThanThreshold", ">"], ["GreaterThanOrEqualToThreshold", "≥"], ["LessThanThreshold", "<"], ["LessThanOrEqualToThreshold", "≤"]] as const;

function condition(alarm: Alarm): string {
  const sign = COMPARISONS.find(([name]) => name === alarm.comparisonOperator)?.[1];
  return `${alarm.extendedStatistic ?? alarm.statistic} of ${alarm.metricName} ${sign} ${alarm.threshold} for ${alarm.evaluationPeriods} × ${alarm.period} s`;
}

function History({ item: { value: alarm } }: { item: Item<"alarm"> }) {
  const { alarmName } = alarm;
  const line = useAlarms().data?.find((one) => one.alarm?.alarmName === alarmName);
  return (
    <>
      <Card>
        <Facts entries={{ State: line && <AlarmState state={line.stateValue} />, Condition: condition(alarm), Reason: line && capitalize(line.stateReason), "Evaluation is delayed": line?.waitsFor }} />
      </Card>
      <Card flush title="State changes">
        <PagedTable
          label="State changes"
          source={[alarmName]}
          refreshMs={REFRESH_MS}
          load={(pageToken, signal) => call(AlarmService.method.describeHistory, { alarmName, pageToken }, signal)}
          empty={<Empty title="The state has not changed yet" />}
          columns={[
            ["Time", (change) => timestamp(change.timeMs), "nowrap"],
            ["New state", (change) => <AlarmState state={change.newStateValue} />],
            ["Reason", (change) => change.reason],
            ["Webhooks", (change) => change.actions.map((action) => `${action.outcome} ${action.error}`.trim()).join(", ")],
          ]}
        />
      </Card>
    </>
  );
}

const fields = (
  <>
    <Section title="Metric">
      <Text path="alarmName" label="Name" required fixed />
      <Text path="alarmDescription" label="Description" />
      <Text path="metricName" label="Metric" suggestions={METRICS} required />
      <Select path="statistic" label="Statistic" none="A percentile" options={["Sum", "Average", "Minimum", "Maximum", "SampleCount"]} />
      <Text path="extendedStatistic" label="Percentile" placeholder="p99" hint="For latencies, instead of a statistic." />
      <Pairs path="dimensions" label="Dimensions" item="dimension" keyPlaceholder="ApiId, Stage, Resource or Method" hint="Without dimensions, the alarm covers all requests." />
    </Section>
    <Section title="Condition">
      <Select path="comparisonOperator" label="Comparison" options={COMPARISONS.map(([name, sign]) => [name, `${sign} threshold`])} required />
      <Numeric path="threshold" label="Threshold" decimal required />
      <Numeric path="period" label="Period in seconds" required hint="10, 20, 30 or a multiple of 60." />
      <Numeric path="evaluationPeriods" label="Evaluation periods" required />
      <Numeric path="datapointsToAlarm" label="Periods that must breach" placeholder="All" />
      <Select path="treatMissingData" label="Periods without data" fallback="missing" options={[["missing", "Are missing"], ["notBreaching", "Do not breach"], ["breaching", "Breach"], ["ignore", "Leave the state unchanged"]]} />
    </Section>
    <Section title="Webhooks">
      <Checkbox path="actionsEnabled" label="Send webhooks" fallback wide />
      <Lines path="alarmActions" label="URLs for the state ALARM" />
      <Lines path="okActions" label="URLs for the state OK" />
      <Lines path="insufficientDataActions" label="URLs for insufficient data" />
      <Text path="signingSecret" label="Signing secret" secret placeholder="whsec_…" />
      <Tags />
    </Section>
  </>
);

export function Alarms({ path }: { path: string[] }) {
  const states = useAlarms().data;
  const state = ({ alarmName }: Alarm) => states?.find((line) => line.alarm?.alarmName === alarmName)?.stateValue;
  return (
    <Collection
      kind="alarm"
      base={["alarms"]}
      path={path}
      title="Alarms"
      noun="alarm"
      description="An alarm watches a metric and sends webhooks when its state changes."
      name={(alarm) => alarm.alarmName}
      columns={[["State", (alarm) => states && <AlarmState state={state(alarm) ?? ""} />], ["Condition", condition], ["Description", (alarm) => alarm.alarmDescription]]}
      initial={{ metricName: "5XXError", statistic: "Sum", comparisonOperator: "GreaterThanThreshold", threshold: 0, period: 60, evaluationPeriods: 1 }}
      fields={fields}
      tabs={[["history", "History", History]]}
    />
  );
}
