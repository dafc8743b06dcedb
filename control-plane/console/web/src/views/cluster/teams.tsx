// Teams, with their objects, members and limits. Only admins can change them.
import type { JsonObject } from "@bufbuild/protobuf";
import { Teams as TeamService, type TeamObject, type TeamObjectsReply } from "@gen/admin/v1/team_pb";
import type { Team } from "@gen/model/v1/team_pb";
import { useState } from "preact/hooks";
import { PAGE_SIZE_MAX, useAll, useItem, type Item } from "../../api/documents";
import { call } from "../../api/rpc";
import { caller, isAdmin } from "../../api/session";
import { ActionButton } from "../../forms/action-button";
import { Checkbox, Lines, Numeric, Select, Text } from "../../forms/controls";
import { Section, useDraft } from "../../forms/form";
import { Reference } from "../../forms/references";
import { count, plural } from "../../lib/format";
import { reloadQueries, useQuery } from "../../lib/query";
import { href, useParameter } from "../../lib/router";
import { Badge, Card, Dropdown, Facts } from "../../ui/basics";
import { Page } from "../../ui/page";
import { Empty, Loaded } from "../../ui/states";
import { PagedTable, Table, type Column } from "../../ui/table";
import { notify } from "../../ui/toasts";
import { Collection } from "../collection";
import { OBJECT_KINDS } from "../object-kinds";
import { OperatorList } from "./operators";

const DESCRIPTION = "The members of a team see and change only that team's objects.";

const limit = (value?: number) => (value === undefined ? "No limit" : count(value));
/** A team that is older than the default limits has no ID, or its name as its ID. */
const hasDefaults = ({ id, name }: Team) => id !== "" && id !== name;
const kindOf = (object: TeamObject) => OBJECT_KINDS.find((kind) => kind.name === object.kind);
const objectsOf = ({ kind, id }: JsonObject) => [{ kind: String(kind), id: String(id) }];

const COLUMNS: Column<Team>[] = [
  ["Description", (team) => team.description],
  ["Object limit", (team) => limit(team.maxObjects), "number"],
  ["Requests per second", (team) => limit(team.rateLimit), "number"],
];

function report(verb: string, reply: TeamObjectsReply): void {
  reloadQueries();
  notify(`${verb} ${plural(Number(reply.count), "object")}`, reply.diagnostics);
}

async function assign(values: JsonObject): Promise<void> {
  report("Moved", await call(TeamService.method.assign, { team: String(values.team ?? ""), objects: objectsOf(values), withRelated: values.withRelated === true }));
}

const withRelated = <Checkbox path="withRelated" label="Also move related objects" hint="Objects of the same owner that use it, or that it uses." wide />;

function ObjectPicker({ team, kinds }: { team: string; kinds: typeof OBJECT_KINDS }) {
  const { text, set } = useDraft();
  const kind = text("kind");
  const { data, error } = useQuery([kind], (signal) => call(TeamService.method.listObjects, { kind, pageSize: PAGE_SIZE_MAX }, signal));
  const options = data?.objects.filter((one) => one.team !== team).map((one) => [one.id, `${one.name || one.id} (${one.team || "no team"})`] as const) ?? [];
  return (
    <>
      <Select path="kind" label="Kind" options={kinds.map((one) => [one.name, one.label])} onChange={() => set("id", undefined)} />
      {data?.nextPageToken ? <Text path="id" label="Name or ID" required /> : <Select path="id" label="Object" options={options} required hint={error?.message} />}
    </>
  );
}

function ObjectActions({ team, object: { kind, id, name, team: owner } }: { team: string; object: TeamObject }) {
  const unshare = async () => report("Stopped sharing", await call(TeamService.method.share, { objects: [{ kind, id }], removeTeams: [team] }));
  if (owner !== team) return <ActionButton label="Stop sharing" title={`Stop sharing ${name || id} with ${team}?`} run={unshare} />;
  return (
    <ActionButton label="Move" title={`Move ${name || id}`} initial={{ kind, id }} run={assign}>
      <Reference kind="team" path="team" label="New owner" option={(one) => one.name} none="No team" />{withRelated}
    </ActionButton>
  );
}

function Objects({ item: { value: { name: team, maxObjects } } }: { item: Item<"team"> }) {
  const [kind, setKind] = useParameter("kind");
  const [usage, setUsage] = useState<{ ownedCount: bigint; storedBytes: bigint }>();
  const load = async (pageToken: string | undefined, signal: AbortSignal) => {
    const reply = await call(TeamService.method.listObjects, { team, kind, pageToken }, signal);
    setUsage(reply);
    return { items: reply.objects, nextPageToken: reply.nextPageToken };
  };
  const share = async (values: JsonObject) => report("Shared", await call(TeamService.method.share, { objects: objectsOf(values), addTeams: [team] }));
  const actions = isAdmin() && (
    <>
      <ActionButton label="Share an object" description="The team can then read and use the object, but not change it." initial={{ kind: "domain" }} run={share}>
        <ObjectPicker team={team} kinds={OBJECT_KINDS.filter((one) => one.shareable)} />
      </ActionButton>
      <ActionButton label="Assign an object" variant="primary" initial={{ kind: "api", team }} run={assign}><ObjectPicker team={team} kinds={OBJECT_KINDS} />{withRelated}</ActionButton>
    </>
  );
  const link = (object: TeamObject, section = kindOf(object)?.section) => (section ? <a href={href([section, object.id])}>{object.name || object.id}</a> : object.id);
  return (
    <Card flush title="Objects" actions={actions}>
      <div class="toolbar">
        <Dropdown aria-label="Filter by kind" options={[["", "All kinds"], ...OBJECT_KINDS.map((one) => [one.name, one.label] as const)]} value={kind} onChange={setKind} />
        {usage && <span class="muted">The team owns {plural(Number(usage.ownedCount), "object")}{maxObjects !== undefined && ` of at most ${count(maxObjects)}`}. It stores {plural(Number(usage.storedBytes), "byte")}.</span>}
      </div>
      <PagedTable
        cards
        label="Objects"
        source={[team, kind]}
        load={load}
        rowKey={(object) => `${object.kind} ${object.id}`}
        empty={<Empty title="No objects yet">Everything that a member creates belongs to the team.</Empty>}
        columns={[
          ["Name", link],
          ["Kind", (object) => kindOf(object)?.label ?? object.kind, "nowrap"],
          ["Access", (object) => (object.team === team ? <Badge tone="accent">Owned</Badge> : <Badge>Shared</Badge>)],
          ["Actions", (object) => isAdmin() && <ObjectActions team={team} object={object} />, "actions"],
        ]}
      />
    </Card>
  );
}

const Members = ({ item }: { item: Item<"team"> }) => <OperatorList team={item.value.name} />;

const fields = (
  <>
    <Section title="Team">
      <Text path="name" label="Name" required fixed hint="Lower-case letters, digits and hyphens." />
      <Text path="description" label="Description" />
    </Section>
    <Section title="Limits">
      <Numeric path="maxObjects" label="Objects" placeholder="No limit" />
      <Numeric path="maxCapacityPercent" label="Percentage of cluster capacity" placeholder="20 for a new team" hint="Of each maximum that all teams have in common, such as alarms." />
      <Numeric path="maxStoredBytes" label="Stored bytes" placeholder="4 GiB for a new team" hint="Configuration and code." />
      <Numeric path="maxFunctionProcesses" label="Function processes" placeholder="No limit" hint="On each data node." />
      <Numeric path="rateLimit" label="Requests per second" decimal placeholder="No limit" hint="To all of the team's APIs." />
      <Numeric path="burstLimit" label="Burst" placeholder="One second of the rate" />
      <Numeric path="managementRateLimit" label="Management calls per second" hint="On each control node." />
    </Section>
    <Section title="Permissions">
      <Lines path="allowedNetworks" label="Allowed networks" placeholder="10.1.0.0/16" hint="If set, integrations and webhooks reach only these." />
      <Lines path="deniedNetworks" label="Denied networks" />
      <Lines path="allowedDomains" label="Allowed custom domains" placeholder="*.shop.example.com" />
      <Text path="defaultCredential" label="Default credential" placeholder="That of the account" hint="For the team's relayed calls, stacks and roles." />
      <Checkbox path="allowDefaultCredential" label="May use the default credential" wide />
      <Checkbox path="allowRelay" label="May use the relay" wide />
    </Section>
  </>
);

function ReadOnlyTeam({ name }: { name: string }) {
  const facts = (team: Team) => ({
    "Percentage of cluster capacity": limit(team.maxCapacityPercent ?? (hasDefaults(team) ? 20 : undefined)),
    "Stored bytes": team.maxStoredBytes === undefined ? (hasDefaults(team) ? "4 GiB" : "No limit") : count(team.maxStoredBytes),
    "Function processes per node": limit(team.maxFunctionProcesses),
    "Requests per second": limit(team.rateLimit),
    Burst: team.burstLimit,
    "Management calls per second": team.managementRateLimit,
    "Allowed networks": team.allowedNetworks.join(", "),
    "Denied networks": team.deniedNetworks.join(", "),
    "Allowed custom domains": team.allowedDomains.join(", ") || "None",
    "Default credential": team.allowDefaultCredential ? "Allowed" : "Not allowed",
    Relay: team.allowRelay ? "Allowed" : "Not allowed",
  });
  return (
    <Loaded query={useItem("team", [name])}>
      {(item) => (
        <Page title={`Team ${name}`} description={item.value.description}>
          <Card title="Limits and permissions" actions={<span class="muted">An admin can change them.</span>}><Facts entries={facts(item.value)} /></Card>
          <Objects item={item} />
          <Members item={item} />
        </Page>
      )}
    </Loaded>
  );
}

function ReadOnlyList() {
  const columns: Column<Team>[] = [["Name", ({ name }) => <a href={href(["teams", name])}>{name}</a>], ...COLUMNS];
  return (
    <Page title="Teams" description={DESCRIPTION}>
      <Card flush><Loaded query={useAll("team")}>{(teams) => <Table label="Teams" rows={teams} columns={columns} empty={<Empty title="No teams">An admin can create one.</Empty>} />}</Loaded></Card>
    </Page>
  );
}

export function Teams({ path }: { path: string[] }) {
  const name = path[0] ?? caller.value?.team;
  if (!isAdmin()) return name ? <ReadOnlyTeam name={name} /> : <ReadOnlyList />;
  return (
    <Collection
      kind="team"
      base={["teams"]}
      path={path}
      title="Teams"
      noun="team"
      description={DESCRIPTION}
      name={(team) => team.name}
      columns={COLUMNS}
      fields={fields}
      tabs={[["objects", "Objects", Objects], ["members", "Members", Members]]}
    />
  );
}
