// The controls for the team and role of an operator or an access key.
import { Select } from "../../forms/controls";
import { useDraft } from "../../forms/form";
import { Reference } from "../../forms/references";

const MEMBER_ROLES = ["viewer", "deployer"] as const;
const LABELS = { viewer: "Viewer: reads", deployer: "Deployer: changes and deploys", admin: "Admin: also manages the cluster", backup: "Backup: only creates backups" };

/** `clusterRoles` are offered only without a team. */
export function RoleFields({ clusterRoles }: { clusterRoles: ("admin" | "backup")[] }) {
  const { text, set } = useDraft();
  const onTeamChange = (team: string) => team && clusterRoles.some((role) => role === text("role")) && set("role", "viewer");
  return (
    <>
      <Reference kind="team" path="team" label="Team" option={(team) => team.name} none="None: the whole cluster" onChange={onTeamChange} />
      <Select path="role" label="Role" options={[...MEMBER_ROLES, ...(text("team") ? [] : clusterRoles)].map((role) => [role, LABELS[role]])} />
    </>
  );
}
