// The overview's list of active rollouts and recent rollbacks.
import { Config } from "@gen/admin/v1/config_pb";
import type { Rollout } from "@gen/model/v1/rollout_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { PAGE_SIZE_MAX, kindNumber, toPage } from "../../api/documents";
import { call, collect } from "../../api/rpc";
import { capitalize, timestamp } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Card } from "../../ui/basics";
import { Table } from "../../ui/table";
import { RolloutBadge, isActive, isRejected } from "../api/rollout";

const REFRESH_MS = 10_000;
const RECENT_MS = 86_400_000;

/** Loads the summaries of all APIs and of their stages. */
export function useApisWithStages() {
  return useQuery([], async (signal) => {
    const stages: Stage[] = [];
    const { items } = await collect(async (pageToken) => {
      const reply = await call(Config.method.list, { kind: kindNumber("restApi"), summary: true, withStages: true, pageSize: PAGE_SIZE_MAX, pageToken }, signal);
      stages.push(...reply.stages);
      return toPage("restApi", reply);
    });
    return { apis: items, stages };
  }, REFRESH_MS);
}

function progress({ step, policy }: Rollout): string {
  return `Step ${step} of ${policy?.steps.length}: ${policy?.steps[step - 1]}%`;
}

export function Rollouts({ stages, apiName }: { stages: Stage[]; apiName: (id: string) => string }) {
  const isShown = (rollout: Rollout) => isActive(rollout) || (isRejected(rollout) && Date.now() - Number(rollout.updatedMs) < RECENT_MS);
  const rows = stages.flatMap(({ apiId, stageName, rollout }) => (rollout && isShown(rollout) ? [{ apiId, stageName, rollout }] : []));
  rows.sort((a, b) => Number(isActive(b.rollout)) - Number(isActive(a.rollout)) || Number(b.rollout.updatedMs - a.rollout.updatedMs));
  if (rows.length === 0) return null;
  return (
    <Card flush title="Rollouts" actions={<span class="muted">Active, or rolled back in the last 24 hours</span>}>
      <Table
        cards
        label="Rollouts"
        rows={rows}
        empty={null}
        columns={[
          ["Stage", ({ apiId, stageName }) => <a href={href(["apis", apiId, "stages", stageName])}>{apiName(apiId)} › {stageName}</a>],
          ["State", ({ rollout }) => <RolloutBadge rollout={rollout} />],
          ["Progress", ({ rollout }) => progress(rollout), "nowrap"],
          ["Reason", ({ rollout }) => capitalize(rollout.reason), "main"],
          ["Changed", ({ rollout }) => timestamp(rollout.updatedMs), "nowrap"],
        ]}
      />
    </Card>
  );
}
