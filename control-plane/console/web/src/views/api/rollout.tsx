// The state of a stage's rollout, the figures of its last decision, and an operator's actions.
import { RolloutAction } from "@gen/admin/v1/config_pb";
import type { Rollout } from "@gen/model/v1/rollout_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { ChevronsUp, Pause, Play, Undo2 } from "lucide";
import { useEffect } from "preact/hooks";
import { waitUntilServed } from "../../api/deployments";
import { change, getItem } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import { capitalize, count, milliseconds, percent, timestamp } from "../../lib/format";
import { reloadQueries, useQuery } from "../../lib/query";
import { Badge, Card, Facts, type Tone } from "../../ui/basics";
import { Table } from "../../ui/table";
import { notify } from "../../ui/toasts";

const POLL_MS = 2000;
const TONES: Record<string, Tone> = { RUNNING: "accent", WAITING: "warning", PAUSED: "warning", PROMOTED: "success", ROLLED_BACK: "danger", FAILED: "danger" };

export const isActive = (rollout?: Rollout): boolean => ["RUNNING", "WAITING", "PAUSED"].includes(rollout?.state ?? "");

/** The states of a rollout whose deployment was taken out of service. */
const REJECTIONS: Record<string, string> = { ROLLED_BACK: "was rolled back", FAILED: "failed", ABORTED: "was aborted" };

export const isRejected = (rollout?: Rollout): boolean => (rollout?.state ?? "") in REJECTIONS;

/** Completes a sentence whose subject is a rejected rollout. */
export const describeRejection = ({ state, updatedMs, reason }: Rollout) => `${REJECTIONS[state]} at ${timestamp(updatedMs)}: ${reason}.`;

export function RolloutBadge({ rollout: { state } }: { rollout: Rollout }) {
  return <Badge tone={TONES[state]}>{capitalize(state.toLowerCase().replace("_", " "))}</Badge>;
}

type RolloutProps = { stage: Stage; rollout: Rollout };

function Actions({ stage: { apiId, stageName }, rollout }: RolloutProps) {
  const run = (action: RolloutAction, message: string) => async () => {
    const reply = await change({ kind: { case: "controlRollout", value: { apiId, stageName, action, expectedDeploymentId: rollout.deploymentId } } });
    notify(message, await waitUntilServed(apiId, reply));
  };
  return (
    <>
      {rollout.state === "PAUSED" ? (
        <ActionButton key="resume" label="Resume" icon={Play} description="The current step starts again." run={run(RolloutAction.RESUME, "Rollout resumed")} />
      ) : (
        <ActionButton key="pause" label="Pause" icon={Pause} description="The rollout stays at its step. A worse canary is still rolled back." run={run(RolloutAction.PAUSE, "Rollout paused")} />
      )}
      <ActionButton label="Abort" icon={Undo2} description="All requests return to the baseline." run={run(RolloutAction.ABORT, "Rollout aborted")} />
      <ActionButton label="Promote" title="Promote the canary now?" icon={ChevronsUp} variant="primary" description="The remaining steps are skipped, and the canary serves all requests." run={run(RolloutAction.PROMOTE, "Canary promoted")} />
    </>
  );
}

/** Reloads the page's data when the leader has changed the rollout. */
function useLeaderChanges({ stage, rollout }: RolloutProps): void {
  const ids = [stage.apiId, stage.stageName];
  const polled = useQuery(ids, (signal) => getItem("stage", ids, signal), isActive(rollout) ? POLL_MS : 0).data?.value.rollout?.updatedMs;
  useEffect(() => {
    if (polled !== undefined && polled > rollout.updatedMs) reloadQueries();
  }, [polled]);
}

export function RolloutCard(props: RolloutProps) {
  useLeaderChanges(props);
  const { rollout } = props;
  const steps = rollout.policy?.steps ?? [];
  const stepEndMs = Number(rollout.stepStartedMs) + 1000 * (rollout.policy?.stepSeconds ?? 0);
  const sides = [{ label: "Baseline", id: rollout.baselineDeploymentId, ...rollout.baseline }, { label: "Canary", id: rollout.deploymentId, ...rollout.canary }];
  const title = <>Rollout <RolloutBadge rollout={rollout} /></>;
  return (
    <Card title={title} actions={isActive(rollout) && <Actions {...props} />}>
      <Facts
        entries={{
          Deployment: <code>{rollout.deploymentId}</code>,
          Step: `${rollout.step} of ${steps.length} (${steps.map((step) => `${step}%`).join(", ")})`,
          Reason: capitalize(rollout.reason),
          Changed: timestamp(rollout.updatedMs),
          "Step ends": rollout.state === "RUNNING" && timestamp(stepEndMs),
          Alarms: rollout.policy?.alarms.join(", "),
        }}
      />
      {rollout.canary && (
        <Table
          label="Figures of the last decision"
          rows={sides}
          empty={null}
          columns={[
            ["Last decision", (side) => <><strong>{side.label}</strong> <code>{side.id}</code></>],
            ["Requests", (side) => count(side.requests), "number"],
            ["5xx", (side) => percent(side.errors, side.requests), "number"],
            ["p99", (side) => milliseconds(side.p99Ms), "number"],
          ]}
        />
      )}
    </Card>
  );
}
