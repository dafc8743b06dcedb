import type { JsonObject } from "@bufbuild/protobuf";
import { BackupSchedules, Backups as BackupService, type BackupSchedule, type BackupStatus } from "@gen/admin/v1/backup_pb";
import { Cluster } from "@gen/admin/v1/cluster_pb";
import { DatabaseBackup, Download } from "lucide";
import { call, stream } from "../../api/rpc";
import { isAdmin } from "../../api/session";
import { ActionButton } from "../../forms/action-button";
import { Numeric, Select, Text } from "../../forms/controls";
import { useDraft } from "../../forms/form";
import { Reference } from "../../forms/references";
import { download } from "../../lib/download";
import { count, plural, timestamp } from "../../lib/format";
import { reloadQueries, useQuery } from "../../lib/query";
import { Card, Facts, Notice } from "../../ui/basics";
import { Page } from "../../ui/page";
import { Empty, Loaded } from "../../ui/states";
import { notify } from "../../ui/toasts";
import { REFRESH_MS } from "../monitor/traffic";

const KEY_NOTE = "A restore also needs the file cluster.key of a control node. Store a copy apart from the backups.";

function interval(seconds: number): string {
  const [size, unit] = ([[86_400, "day"], [3600, "hour"], [60, "minute"]] as const).find(([length]) => seconds % length === 0) ?? [1, "second"];
  return plural(seconds / size, unit);
}

function ScheduleFields() {
  const { text } = useDraft();
  const intervals = new Set([900, 3600, 21_600, 86_400, Number(text("intervalSeconds"))]);
  return (
    <>
      <Select path="intervalSeconds" label="Interval" options={[...intervals].map((seconds) => [String(seconds), interval(seconds)])} />
      <Numeric path="keep" label="Backups to retain" required />
      <Text path="destination" label="Destination" required wide hint="An absolute directory on the control nodes, or s3://BUCKET/PREFIX." />
      {text("destination").startsWith("s3://") && (
        <><Reference kind="credential" path="credential" label="Credential" option={(one) => one.name} required /><Text path="region" label="Region" placeholder="The account's region" /></>
      )}
    </>
  );
}

async function setSchedule(values: JsonObject): Promise<void> {
  const { intervalSeconds = "0", keep, destination = "", credential, region } = values as Record<string, string>;
  const schedule = { intervalSeconds: BigInt(intervalSeconds), keep: Math.max(0, Number(keep)), destination, ...(destination.startsWith("s3://") && { credential, region }) };
  await call(BackupSchedules.method.set, { schedule });
  reloadQueries();
  notify("Saved the schedule. The first backup has started.");
}

function ScheduleActions({ schedule }: { schedule?: BackupSchedule }) {
  const { intervalSeconds = 3600, keep = 24, destination = "", credential = "", region = "" } = schedule ?? {};
  const initial = { intervalSeconds: String(intervalSeconds), keep, destination, credential, region };
  return (
    <>
      {schedule && <ActionButton label="End schedule" variant="danger" description="Existing backups remain." run={() => call(BackupSchedules.method.delete, {}).then(reloadQueries)} />}
      <ActionButton label="Set schedule" variant="primary" description={KEY_NOTE} initial={initial} run={setSchedule}><ScheduleFields /></ActionButton>
    </>
  );
}

function Status({ status }: { status?: BackupStatus }) {
  const { schedule, last, error, attemptMs } = status ?? {};
  return (
    <>
      {error && <Notice tone="warning">The attempt of {timestamp(attemptMs)} failed: {error}</Notice>}
      <Card title="Schedule" actions={isAdmin() && <ScheduleActions schedule={schedule} />}>
        {schedule ? (
          <Facts entries={{ Interval: interval(Number(schedule.intervalSeconds)), Retains: plural(schedule.keep, "backup"), Destination: <code>{schedule.destination}</code>, Credential: schedule.credential }} />
        ) : (
          <Empty icon={DatabaseBackup} title="No backups are scheduled">The leader can write verified backups to a directory or to S3.</Empty>
        )}
      </Card>
      {last && (
        <Card title="Last verified backup">
          <Facts entries={{ Time: timestamp(last.timeMs), Revision: String(last.revision), Size: `${count(Number(last.bytes) / 1024)} KiB`, "Control node": last.nodeId, "Cluster key": last.keyId, Location: <code>{last.location}</code> }} />
        </Card>
      )}
    </>
  );
}

async function downloadBackup(): Promise<void> {
  const replies = await stream(BackupService.method.create, [{}]);
  download(`sluice-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.backup`, replies.map((reply) => reply.chunk.slice()));
}

export function Backups() {
  const actions = isAdmin() && <ActionButton label="Download a backup" icon={Download} description={KEY_NOTE} run={downloadBackup} />;
  return (
    <Page title="Backups" description="Copies of the cluster's configuration, usage and audit trail. They contain no metrics or logs." actions={actions}>
      <Loaded query={useQuery([], (signal) => call(Cluster.method.status, {}, signal), REFRESH_MS)}>{(reply) => <Status status={reply.backup} />}</Loaded>
    </Page>
  );
}
