// The controls of a rollout policy, for a stage's defaults and for a single deployment.
import type { RolloutPolicy } from "@gen/model/v1/rollout_pb";
import { useAll } from "../../api/documents";
import { Optional } from "../../forms/composites";
import { Checkbox, Numeric, Text } from "../../forms/controls";
import { Field, Section, useDraft } from "../../forms/form";
import { NameList } from "../../forms/name-list";
import { SigningSecret } from "../monitor/alarm-form";

const NUMBERS = [
  ["stepSeconds", "Seconds per step", 300],
  ["maxErrorRateIncrease", "Allowed 5xx increase in points", 0.5],
  ["maxLatencyRatio", "Allowed p99 latency factor", 1.5],
  ["latencyMarginMs", "Further p99 margin in ms", 50],
  ["minRequests", "Requests per side and step", 100],
  ["timeoutSeconds", "Step timeout in seconds", 600],
  ["warmUpSeconds", "Warm-up in seconds", 0],
] as const;

/** The draft holds each step as it was typed; protobuf's JSON form accepts numbers as strings. */
function Steps({ placeholder }: { placeholder: string }) {
  const { text, set } = useDraft();
  const onInput = (typed: string) => set("steps", typed ? typed.replaceAll(" ", "").split(",") : undefined);
  return (
    <Field path="steps" label="Steps in percent">
      {(attributes) => <input {...attributes} type="text" pattern="\d+(\.\d+)?(,\d+(\.\d+)?)*" placeholder={placeholder} value={text("steps")} onInput={(event) => onInput(event.currentTarget.value)} />}
    </Field>
  );
}

function Alarms({ inherited }: { inherited: string[] }) {
  const { data, error } = useAll("alarm");
  const hint = error ? `Cannot load the alarms: ${error.message}` : data?.length === 0 ? "There are no alarms yet." : inherited.length > 0 && `Without a selection: ${inherited.join(", ")}.`;
  return <NameList path="alarms" label="Alarms that roll back" hint={hint} choices={data?.map(({ alarmName }) => alarmName) ?? []} />;
}

/** An empty field takes its value from `inherited`, and then from the defaults. */
export function PolicyFields({ inherited }: { inherited?: RolloutPolicy }) {
  return (
    <>
      <Steps placeholder={inherited?.steps.join(",") || "10,50"} />
      {NUMBERS.map(([path, label, fallback]) => <Numeric key={path} path={path} label={label} placeholder={String(inherited?.[path] ?? fallback)} decimal={!Number.isInteger(fallback)} />)}
      <Alarms inherited={inherited?.alarms ?? []} />
    </>
  );
}

export function RolloutSettings() {
  return (
    <Section title="Rollouts" description="A rollout raises a canary's share in steps, and promotes it or rolls it back.">
      <Optional path="rolloutPolicy" label="Set defaults for rollouts">
        <PolicyFields />
        <Checkbox path="automatic" label="Roll out every deployment from AWS's API and from files" wide />
      </Optional>
      <Optional path="rolloutWebhook" label="Send a webhook when a rollout ends">
        <Text path="url" label="Webhook URL" required />
        <SigningSecret />
      </Optional>
    </Section>
  );
}
