// Everything that the cluster knows about one request.
import { Apis } from "@gen/admin/v1/api_pb";
import { Logs } from "@gen/admin/v1/logs_pb";
import { Log } from "@gen/telemetry/v1/telemetry_pb";
import { useNames } from "../../api/documents";
import { call, collect, hasCode } from "../../api/rpc";
import { capitalize, indented, microseconds, phaseName, timestamp } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href, useParameter } from "../../lib/router";
import { Card, Facts, Notice, Pre, StatusBadge } from "../../ui/basics";
import { Page } from "../../ui/page";
import { Empty, Loaded } from "../../ui/states";
import { lineText } from "./logs";

/** The access log line is written last, so no execution log line is much later. */
const END_MARGIN_MS = 60_000n;

async function load(requestId: string, knownApiId: string, signal: AbortSignal) {
  const described = await call(Apis.method.describeRequest, { requestId }, signal).catch((error) => {
    if (!hasCode(error, "not-found")) throw error;
  });
  const lines = async (log: Log, apiId: string, toMs?: bigint) => {
    const all = await collect(async (pageToken) => {
      const { items, more, nextPageToken } = await call(Logs.method.query, { requestId, apiId, log, toMs, pageToken }, signal);
      return { items, nextPageToken: more ? nextPageToken : "" };
    });
    return all.items;
  };
  const apiId = described?.story?.apiId || knownApiId;
  const [access] = await lines(Log.ACCESS, apiId);
  const execution = await lines(Log.EXECUTION, access?.apiId ?? apiId, access && access.timeMs + END_MARGIN_MS);
  return { record: described?.story, output: described?.logEvents ?? [], access, execution };
}

export function Request({ path: [requestId = ""] }: { path: string[] }) {
  const [knownApiId] = useParameter("api");
  const apiName = useNames("restApi");
  return (
    <Page title="Request" description={<code>{requestId}</code>} parents={[["Logs", href(["logs"], { api: knownApiId })]]}>
      <Loaded query={useQuery([requestId], (signal) => load(requestId, knownApiId, signal))}>
        {({ record, output, access, execution }) => {
          const line = access ?? execution[0];
          if (!record && !line && output.length === 0) {
            return <Card><Empty title="No record of this request">The cluster records recent failed requests, and all requests to stages that have logging enabled.</Empty></Card>;
          }
          const [apiId, stage] = [record?.apiId ?? line?.apiId ?? "", record?.stageName ?? line?.stage ?? ""];
          return (
            <>
              {record?.reason && <Notice tone="warning"><strong>{phaseName(record.phase)}:</strong> {capitalize(record.reason)}</Notice>}
              <Card>
                <Facts
                  entries={{
                    Status: <StatusBadge status={record?.status ?? line?.status ?? 0} />,
                    Time: timestamp(record?.timestamp ?? line?.timeMs),
                    Request: record && <code>{record.httpMethod} {record.host}{record.path}</code>,
                    API: apiId && <a href={href(["apis", apiId])}>{apiName(apiId)}</a>,
                    Stage: stage && <a href={href(["apis", apiId, "stages", stage])}>{stage}</a>,
                    Client: record?.client,
                    "Data node": record?.nodeId ?? line?.nodeId,
                    Latency: record && microseconds(record.latencyUs),
                    "Authorizer latency": record?.authorizerLatencyUs !== undefined && microseconds(record.authorizerLatencyUs),
                    "Integration latency": record?.integrationLatencyUs !== undefined && microseconds(record.integrationLatencyUs),
                  }}
                />
              </Card>
              {access && <Card title="Access log"><Pre>{indented(access.text)}</Pre></Card>}
              <Card title="Execution log">
                {execution.length > 0 ? <Pre>{execution.map((one) => lineText(one).replaceAll(`(${requestId}) `, "")).join("\n")}</Pre> : <p class="muted">To record each decision, set the log level to INFO in {stage ? <a href={href(["apis", apiId, "stages", stage, "settings"])}>the stage's settings</a> : "the stage's settings"}.</p>}
              </Card>
              {output.length > 0 && <Card title="Function output"><Pre>{output.map((event) => event.message).join("\n")}</Pre></Card>}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
