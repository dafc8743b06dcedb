// Shows and filters by the team that owns an object. Nothing is shown until a team exists, or to a team's member.
import { useEffect } from "preact/hooks";
import { type Item, type KindName, listValues } from "../api/documents";
import { actingTeam } from "../api/rpc";
import { isMember } from "../api/session";
import { useQuery } from "../lib/query";
import { href, useParameter } from "../lib/router";
import { Badge, Dropdown } from "../ui/basics";
import type { Column } from "../ui/table";

/** The filter for objects without a team. No team's name contains a tilde. */
const NO_TEAM = "~none";

/** Returns the names of the teams, unless the objects in question have no owners. */
function useTeams(haveOwners = true): string[] {
  return useQuery([haveOwners], async (signal) => (haveOwners && !isMember() ? (await listValues("team", [], signal)).map(({ name }) => name) : [])).data ?? [];
}

/** Returns a list's column and filter. `team` is the selected team, or empty for the objects without one. */
export function useOwnerFilter<T>(ownerOf: (row: T) => string | undefined, haveOwners = true) {
  const teams = useTeams(haveOwners);
  const [selected, select] = useParameter("team");
  const team = haveOwners && selected && !isMember() ? selected.replace(NO_TEAM, "") : undefined;
  const cell = (row: T, owner = ownerOf(row)) => owner && <a href={href(["teams", owner])}>{owner}</a>;
  const columns: Column<T>[] = teams.length > 0 ? [["Team", cell, "nowrap"]] : [];
  const control = (teams.length > 0 || team !== undefined) && <Dropdown aria-label="Filter by team" options={[["", "All teams"], ...teams, [NO_TEAM, "No team"]]} value={selected} onChange={select} />;
  return { team, columns, control };
}

const KINDS_WITH_IDS: KindName[] = ["restApi", "apiKey", "usagePlan", "vpcLink", "iamAccessKey"];

/** Shows the owner of a page's object. Having seen it, the operator makes the page's changes within that team where a name needs that. */
export function ItemOwner<K extends KindName>({ item }: { item: Item<K> }) {
  const team = item.protectedName && !KINDS_WITH_IDS.includes(item.kind) ? (item.team ?? "") : "";
  useEffect(() => {
    actingTeam.set(team);
    return () => actingTeam.set("");
  }, [team]);
  return <OwnerBadge team={item.team} />;
}

export function OwnerBadge({ team }: { team?: string }) {
  const teams = useTeams(!team);
  if (team) return <a href={href(["teams", team])}><Badge tone="violet">Team {team}</Badge></a>;
  return teams.length > 0 ? <Badge>No team</Badge> : null;
}
