// The differences between a deployment and an API's current definition.
import { Apis } from "@gen/admin/v1/api_pb";
import type { Stage } from "@gen/model/v1/stage_pb";
import { CircleCheck } from "lucide";
import { useState } from "preact/hooks";
import { call } from "../../api/rpc";
import { indented, plural } from "../../lib/format";
import { parsePath } from "../../lib/json";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Badge, Card, Segmented } from "../../ui/basics";
import { TextDiff } from "../../ui/on-demand";
import { Empty, Loaded } from "../../ui/states";

const ABSENT = "(none)";
/** `PATH: OLD -> NEW`, where the path and the values may contain JSON strings. A truncated old value ends with an ellipsis. */
const DIFFERENCE = /^((?:\[".*?"\]|[^:])*): (.*?…|(?:"(?:[^"\\]|\\.)*"|[^"])*?) -> (.*)$/s;

function useChanges({ apiId, deploymentId }: Stage) {
  return useQuery([apiId, deploymentId], (signal) => call(Apis.method.diff, { apiId, from: deploymentId }, signal));
}

/** Links to the undeployed changes of a stage that has a deployment. */
export function DeploymentState({ stage }: { stage: Stage }) {
  const { data, error } = useChanges(stage);
  if (!data) return <span class="muted">{error ? "Unknown" : "…"}</span>;
  const total = data.differences.length + data.more;
  if (total === 0) return <Badge tone="success">Up to date</Badge>;
  return <a href={href(["apis", stage.apiId, "deploy"], { stage: stage.stageName })}>{plural(total, "undeployed change")}</a>;
}

function Difference({ line }: { line: string }) {
  const [, path, before, after] = DIFFERENCE.exec(line) ?? [];
  if (path === undefined) return <div>{line}</div>;
  return (
    <>
      <div class="hunk">{parsePath(path).join(" › ")}</div>
      {before !== ABSENT && <div class="removed">- {before}</div>}
      {after !== ABSENT && <div class="added">+ {after}</div>}
    </>
  );
}

/** Compares whole exports, in which long values such as templates are not truncated. */
function ExportDiff({ stage: { apiId, stageName, deploymentId } }: { stage: Stage }) {
  const query = useQuery([apiId, deploymentId], (signal) => {
    const load = async (from?: string) => indented((await call(Apis.method.export, { apiId, stageName: from }, signal)).descriptionJson);
    return Promise.all([load(stageName), load()]);
  });
  return <Loaded query={query}>{([before, after]) => <TextDiff label="Changes as OpenAPI" before={before} after={after} />}</Loaded>;
}

export function Changes({ stage, canExport }: { stage: Stage; canExport: boolean }) {
  const [view, setView] = useState("Fields");
  const query = useChanges(stage);
  const views = canExport && query.data?.differences.length ? <Segmented label="View" options={["Fields", "OpenAPI"]} value={view} onChange={setView} /> : null;
  return (
    <Card title={`Changes since the deployment on ${stage.stageName}`} actions={views}>
      <Loaded query={query}>
        {({ differences, more }) =>
          differences.length === 0 ? (
            <Empty icon={CircleCheck} title="No undeployed changes">The stage serves the API's current definition.</Empty>
          ) : view === "OpenAPI" ? (
            <ExportDiff stage={stage} />
          ) : (
            <>
              <div class="diff" role="group" aria-label="Undeployed changes" tabIndex={0}>{differences.map((line) => <Difference line={line} />)}</div>
              {more > 0 && <p class="muted">{plural(more, "more change")} not shown.</p>}
            </>
          )
        }
      </Loaded>
    </Card>
  );
}
