// The identities that sign requests to methods with AWS_IAM authorization, and to the AWS management API.
import type { IamAccessKey } from "@gen/model/v1/iam_pb";
import { Tags } from "../forms/composites";
import { Code, Numeric, Select, Text } from "../forms/controls";
import { Section } from "../forms/form";
import { NameList } from "../forms/name-list";
import { Reference } from "../forms/references";
import { useAll, type Item } from "../api/documents";
import { date } from "../lib/format";
import { pretty } from "../lib/json";
import type { Link } from "../ui/page";
import { GrantActions, GrantList, GrantedRole, KeyGrant, findGrant, useGrants } from "./cluster/grants";
import { Collection } from "./collection";
import { RevealedSecret, reveal } from "./secret";

const SIBLINGS: Link[] = [["Users", "#/iam-users"], ["Access keys", "#/iam-access-keys"], ["Roles", "#/iam-roles"], ["Policies", "#/iam-policies"]];
const NEW_POLICY = { Version: "2012-10-17", Statement: [{ Effect: "Allow", Action: "execute-api:Invoke", Resource: "arn:aws:execute-api:*:*:API_ID/STAGE/GET/*" }] };

function AttachedPolicies() {
  const { data, error } = useAll("iamPolicy");
  const hint = error ? `Cannot load the policies: ${error.message}` : data?.length === 0 && "There are no policies yet.";
  return <NameList path="attachedPolicies" label="Attached policies" hint={hint} choices={data?.map(({ policyName }) => policyName) ?? []} />;
}

const UserGrants = ({ item }: { item: Item<"iamUser"> }) => <GrantList user={item.value.userName} />;

export function Users({ path }: { path: string[] }) {
  return (
    <Collection
      kind="iamUser"
      base={["iam-users"]}
      path={path}
      title="IAM users"
      noun="user"
      description="A user signs requests with access keys, to call methods that have IAM authorization."
      siblings={SIBLINGS}
      name={(user) => user.userName}
      columns={[["Policies", (user) => user.attachedPolicies.join(", ")], ["Created", (user) => date(user.createDate)]]}
      Summary={UserGrants}
      fields={
        <Section title="User">
          <Text path="userName" label="Name" required fixed />
          <AttachedPolicies />
          <Tags />
        </Section>
      }
    />
  );
}

function KeySummary({ item: { value: { accessKeyId } } }: { item: Item<"iamAccessKey"> }) {
  return <><RevealedSecret id={accessKeyId} label="secret access key" /><KeyGrant id={accessKeyId} /></>;
}

export function AccessKeys({ path }: { path: string[] }) {
  const grants = useGrants().data;
  const role = ({ accessKeyId }: IamAccessKey, grant = findGrant(grants, accessKeyId)) => grant && <GrantedRole grant={grant} />;
  return (
    <Collection
      kind="iamAccessKey"
      base={["iam-access-keys"]}
      path={path}
      title="IAM access keys"
      noun="access key"
      description="The keys with which users sign requests. A key's secret is shown only once."
      siblings={SIBLINGS}
      nameHeader="ID"
      name={(key) => key.accessKeyId}
      cards
      columns={[
        ["User", (key) => key.userName],
        ["Status", (key) => key.status ?? "Active", "nowrap"],
        ["Management role", role, "main"],
        ["Created", (key) => date(key.createDate), "optional"],
        ["Actions", ({ accessKeyId }) => grants && <GrantActions id={accessKeyId} grant={findGrant(grants, accessKeyId)} />, "actions"],
      ]}
      onCreated={({ value }) => reveal(value.accessKeyId, value.secretAccessKey)}
      Summary={KeySummary}
      fields={
        <Section title="Access key">
          <Reference kind="iamUser" path="userName" label="User" option={(user) => user.userName} required fixed />
          <Select path="status" label="Status" options={["Active", "Inactive"]} fallback="Active" />
        </Section>
      }
    />
  );
}

export function Roles({ path }: { path: string[] }) {
  return (
    <Collection
      kind="iamRole"
      base={["iam-roles"]}
      path={path}
      title="IAM roles"
      noun="role"
      description="A role has temporary access keys."
      siblings={SIBLINGS}
      name={(role) => role.roleName}
      columns={[["Policies", (role) => role.attachedPolicies.join(", ")], ["Description", (role) => role.description]]}
      fields={
        <Section title="Role">
          <Text path="roleName" label="Name" required fixed />
          <Text path="description" label="Description" />
          <Numeric path="maxSessionDuration" label="Longest session in seconds" placeholder="3600" />
          <AttachedPolicies />
          <Code path="assumeRolePolicyDocument" label="Trust policy" language="json" />
          <Tags />
        </Section>
      }
    />
  );
}

export function Policies({ path }: { path: string[] }) {
  return (
    <Collection
      kind="iamPolicy"
      base={["iam-policies"]}
      path={path}
      title="IAM policies"
      noun="policy"
      description="A policy grants permissions to the users and roles that it is attached to."
      siblings={SIBLINGS}
      name={(policy) => policy.policyName}
      columns={[["Description", (policy) => policy.description], ["Created", (policy) => date(policy.createDate)]]}
      initial={{ policyDocument: pretty(NEW_POLICY) }}
      fields={
        <Section title="Policy">
          <Text path="policyName" label="Name" required fixed />
          <Text path="description" label="Description" />
          <Code path="policyDocument" label="Policy document" language="json" />
          <Tags />
        </Section>
      }
    />
  );
}
