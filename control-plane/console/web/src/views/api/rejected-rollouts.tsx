// The rollouts that rejected changes which the next deployment would publish again.
import { toJson, type JsonObject } from "@bufbuild/protobuf";
import { Apis } from "@gen/admin/v1/api_pb";
import { RolloutPolicySchema, type Rollout } from "@gen/model/v1/rollout_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { call, hasCode } from "../../api/rpc";
import { href } from "../../lib/router";
import { Notice } from "../../ui/basics";
import { describeRejection, isRejected } from "./rollout";

export interface Rejection {
  stage: Stage;
  rollout: Rollout;
  /** Whether the API's current definition is the one that was rejected. */
  isCurrent: boolean;
}

async function equalsDefinition(apiId: string, from: string, signal: AbortSignal): Promise<boolean> {
  try {
    return (await call(Apis.method.diff, { apiId, from }, signal)).differences.length === 0;
  } catch (error) {
    if (hasCode(error, "not-found")) return false;
    throw error;
  }
}

export function loadRejections(stages: Stage[], signal: AbortSignal): Promise<Rejection[]> {
  const rejected = stages.flatMap((stage) => (stage.rollout && isRejected(stage.rollout) ? [{ stage, rollout: stage.rollout }] : []));
  return Promise.all(rejected.map(async (one) => ({ ...one, isCurrent: await equalsDefinition(one.stage.apiId, one.rollout.deploymentId, signal) })));
}

/**
 * Returns the rejection that concerns a deployment to `target`: one of the current definition on any stage, or the stage's own
 * until it is deployed again, because an edited definition may still contain the rejected changes.
 */
export function findRejection(rejections: Rejection[], target?: Stage): Rejection | undefined {
  const own = rejections.find(({ stage }) => stage === target);
  if (own && own.stage.deploymentId === own.rollout.baselineDeploymentId) return own;
  // A stage that serves the rejected deployment has overruled its rollout.
  const current = rejections.filter(({ stage, rollout, isCurrent }) => isCurrent && stage.deploymentId !== rollout.deploymentId);
  return current.find((one) => one === own) ?? current[0];
}

/** Returns the draft of a rollout with the policy that rejected the changes. */
export function repeatRollout({ rollout: { policy } }: Rejection): JsonObject {
  return { policy: policy ? toJson(RolloutPolicySchema, { ...policy, automatic: undefined }) : {} };
}

export function RejectionNotice({ rejection: { stage: { apiId, stageName }, rollout, isCurrent }, hasChanges }: { rejection: Rejection; hasChanges: boolean }) {
  return (
    <Notice tone="warning">
      <p><strong>{isCurrent && hasChanges ? "A rollout of these changes" : "The last rollout"} {describeRejection(rollout)}</strong></p>
      <p>
        {!isCurrent && hasChanges && "The API was edited since, and may still contain the rejected changes. "}
        <a href={href(["apis", apiId, "stages", stageName])}>See the rollout on {stageName}</a>
      </p>
    </Notice>
  );
}
