// The problems of an API's current definition, and the warnings of its last import.
import type { Diagnostic } from "@gen/model/v1/document_pb";
import { CircleCheck } from "lucide";
import { useReview } from "../../api/deployments";
import { update, useAll, type Item } from "../../api/documents";
import { ActionButton } from "../../forms/action-button";
import type { Problem, Subject } from "../../lib/remedies";
import { useParameter } from "../../lib/router";
import { Card, Dropdown, Notice } from "../../ui/basics";
import { DiagnosticList } from "../../ui/diagnostics";
import { Empty, Loaded } from "../../ui/states";
import { FIRST_STAGE } from "./common";

export function ProblemGroups({ problems, subject }: { problems: Diagnostic[]; subject: Subject }) {
  const group = (title: string, diagnostics: Diagnostic[]) =>
    diagnostics.length > 0 && <Notice tone="warning"><p><strong>{title}</strong></p><DiagnosticList diagnostics={diagnostics} subject={subject} /></Notice>;
  return (
    <>
      {group("Errors that prevent a deployment", problems.filter(({ severity }) => severity !== "warning"))}
      {group("Warnings", problems.filter(({ severity }) => severity === "warning"))}
    </>
  );
}

/** An API stores each warning as `PATH: MESSAGE`. */
function importProblem(warning: string): Problem {
  const [, at = "", message = warning] = /^(\S+): (.*)$/s.exec(warning) ?? [];
  return { code: "", at, message, hint: "" };
}

export function Problems({ item }: { item: Item<"restApi"> }) {
  const { id: apiId, warnings } = item.value;
  const stages = useAll("stage", [apiId]).data?.map(({ stageName }) => stageName);
  const [stage, setStage] = useParameter("stage", stages && (stages[0] ?? FIRST_STAGE));
  const clear = <ActionButton label="Clear" title="Clear the import's warnings?" description="Do this when you have dealt with them. They are not checked again." run={() => update(item, { warnings: [] })} />;
  return (
    <>
      <Card title="Problems of the current definition" actions={stages && stages.length > 0 && <Dropdown aria-label="Stage" options={stages.map((name) => [name, `On ${name}`])} value={stage} onChange={setStage} />}>
        <Loaded query={useReview(apiId, stage, "count")}>
          {({ problems }) => (problems.length > 0 ? <ProblemGroups problems={problems} subject={{ apiId, stage }} /> : <Empty icon={CircleCheck} title="No problems" />)}
        </Loaded>
      </Card>
      {warnings.length > 0 && <Card title="Warnings of the last import" actions={clear}><DiagnosticList diagnostics={warnings.map(importProblem)} /></Card>}
    </>
  );
}
