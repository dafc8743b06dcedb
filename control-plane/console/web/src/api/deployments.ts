import { Stages, type ReviewReply } from "@gen/admin/v1/api_pb";
import type { ChangeReply } from "@gen/admin/v1/config_pb";
import { Fleet } from "@gen/admin/v1/fleet_pb";
import { create, toBinary } from "@bufbuild/protobuf";
import { DiagnosticSchema, type Diagnostic } from "@gen/model/v1/document_pb";
import { StageSchema, type Stage } from "@gen/model/v1/stage_pb";
import { useRef } from "preact/hooks";
import { useDebounced, useQuery, type Query } from "../lib/query";
import { call } from "./rpc";

const WAIT_MS = 10_000n;
const PREVIEW_DELAY_MS = 300;

/** Waits until the data nodes serve a committed change. Returns its warnings, and one for each node that does not serve it. */
export async function waitUntilServed(apiId: string, { revision, diagnostics }: ChangeReply): Promise<Diagnostic[]> {
  const problems = await call(Fleet.method.wait, { revision, apiIds: [apiId], timeoutMs: WAIT_MS }).then(
    ({ nodes }) =>
      nodes.length === 0
        ? ["No data node is connected, so nothing serves the change yet"]
        : nodes.filter((node) => node.state !== "served").map((node) => `Data node ${node.nodeId} does not serve the change (${[node.state, ...node.diagnostics].join(": ")})`),
    (error: Error) => [`The change is saved, but the data nodes have not confirmed it: ${error.message}`],
  );
  return [...problems.map((message) => create(DiagnosticSchema, { message })), ...diagnostics];
}

/** Loads the changes and problems that a deployment to a stage would have. It has no data while `stageName` is empty. */
export function useReview(apiId: string, stageName: string, detail: "count" | "changes"): Query<ReviewReply> {
  const request = { apiId, stageName, countOnly: detail === "count" };
  const query = useQuery([request], async (signal) => (stageName ? call(Stages.method.review, request, signal) : undefined));
  return { ...query, data: query.data };
}

/** Loads the incomplete cache keys and the MCP tools of a stage, which need not be saved. The last result stays while the next one loads. */
export function usePreview(stage: Stage): Query<ReviewReply> {
  const previewStage = toBinary(StageSchema, stage);
  const query = useQuery([useDebounced(previewStage.join(), PREVIEW_DELAY_MS)], (signal) => call(Stages.method.review, { apiId: stage.apiId, stageName: stage.stageName, previewStage }, signal));
  const last = useRef(query.data);
  if (query.data || query.error) last.current = query.data;
  return { ...query, data: last.current };
}
