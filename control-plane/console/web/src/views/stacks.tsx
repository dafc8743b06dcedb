import { Stacks as StackService, type GetStackReply, type StackEvent, type StackResource } from "@gen/admin/v1/stack_pb";
import { Boxes, Trash2 } from "lucide";
import { PAGE_SIZE } from "../api/documents";
import { call } from "../api/rpc";
import { ActionButton } from "../forms/action-button";
import { timestamp } from "../lib/format";
import { reloadQueries, useQuery } from "../lib/query";
import { href, navigate } from "../lib/router";
import { Badge, Card, Facts } from "../ui/basics";
import { Page, Tabs } from "../ui/page";
import { Empty, Loaded } from "../ui/states";
import { PagedTable, Table, type Column } from "../ui/table";
import { REFRESH_MS } from "./monitor/traffic";

function Status({ status, statusReason }: { status: string; statusReason: string }) {
  const tone = status.endsWith("FAILED") ? "danger" : status.includes("ROLLBACK") ? "warning" : status.endsWith("COMPLETE") ? "success" : "neutral";
  return <><Badge tone={tone}>{status}</Badge>{statusReason && <p class="hint">{statusReason}</p>}</>;
}

const RESOURCE_COLUMNS: Column<StackResource | StackEvent>[] = [
  ["Resource", (row) => row.logicalId],
  ["Type", (row) => row.resourceType],
  ["Status", (row) => <Status {...row} />],
];

function StackList() {
  const query = useQuery([], (signal) => call(StackService.method.list, {}, signal), REFRESH_MS);
  return (
    <Page title="Stacks" description="A stack is the set of resources that one CloudFormation template deploys.">
      <Card flush>
        <Loaded query={query}>
          {({ stacks }) => (
            <Table
              label="Stacks"
              rows={stacks}
              rowKey={(stack) => stack.stackId}
              empty={<Empty icon={Boxes} title="Nothing here yet">Deploy a stack with the SAM CLI, the CDK or the Serverless Framework.</Empty>}
              columns={[
                ["Name", (stack) => <a href={href(["stacks", stack.stackName])}>{stack.stackName}</a>],
                ["Status", (stack) => <Status {...stack} />],
                ["Description", (stack) => stack.description],
                ["Updated", (stack) => timestamp(stack.updatedMs || stack.createdMs), "nowrap"],
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Contents({ reply: { outputs, parameters, resources } }: { reply: GetStackReply }) {
  return (
    <>
      <Card title="Outputs" flush>
        <Table label="Outputs" rows={outputs} empty={<Empty title="No outputs" />} columns={[["Name", (output) => output.key], ["Value", (output) => <code>{output.value}</code>], ["Export", (output) => output.exportName]]} />
      </Card>
      <Card title="Resources" flush>
        <Table<StackResource> label="Resources" rows={resources} empty={<Empty title="No resources" />} columns={[...RESOURCE_COLUMNS, ["ID", (resource) => resource.physicalId]]} />
      </Card>
      {Object.keys(parameters).length > 0 && <Card title="Parameters"><Facts entries={parameters} /></Card>}
    </>
  );
}

function Events({ stack }: { stack: string }) {
  const load = async (pageToken: string | undefined, signal: AbortSignal) => {
    const { events, nextPageToken } = await call(StackService.method.listEvents, { stack, pageSize: PAGE_SIZE, pageToken }, signal);
    return { items: events, nextPageToken };
  };
  return (
    <Card flush>
      <PagedTable<StackEvent> label="Events" source={[stack]} load={load} refreshMs={REFRESH_MS} empty={<Empty title="No events" />} columns={[["Time", (event) => timestamp(event.timeMs), "nowrap"], ...RESOURCE_COLUMNS]} />
    </Card>
  );
}

async function deleteStack(stack: string) {
  await call(StackService.method.delete, { stack });
  // Only the ID finds the stack once it is deleted.
  navigate(href(["stacks", stack, "events"]));
  reloadQueries();
}

function StackDetail({ id, segment = "contents" }: { id: string; segment?: string }) {
  const link = (section: string) => href(["stacks", id, section]);
  return (
    <Loaded query={useQuery([id], (signal) => call(StackService.method.get, { stack: id }, signal), REFRESH_MS)}>
      {(reply) => {
        const { stack } = reply;
        if (!stack) return null;
        const consequence = "Its resources are deleted too, including tables and queues at other services. This cannot be undone.";
        const actions = stack.status !== "DELETE_COMPLETE" && <ActionButton label="Delete" title={`Delete stack ${stack.stackName}?`} description={consequence} icon={Trash2} variant="danger" run={() => deleteStack(stack.stackId)} />;
        return (
          <Page title={stack.stackName} description={stack.description} parents={[["Stacks", href(["stacks"])]]} actions={actions}>
            <Card><Facts entries={{ Status: <Status {...stack} />, Updated: timestamp(stack.updatedMs || stack.createdMs), "Last changed by": stack.actor, "Termination protection": stack.terminationProtection ? "On" : "Off" }} /></Card>
            <Tabs label={`Sections of ${stack.stackName}`} links={[["Contents", link("contents")], ["Events", link("events")]]} current={link(segment)} />
            {segment === "events" ? <Events stack={stack.stackId} /> : <Contents reply={reply} />}
          </Page>
        );
      }}
    </Loaded>
  );
}

export function Stacks({ path: [id, segment] }: { path: string[] }) {
  return id ? <StackDetail id={id} segment={segment} /> : <StackList />;
}
