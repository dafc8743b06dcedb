// The identities that sign requests to methods with AWS_IAM authorization.
import { Tags } from "../forms/composites";
import { Code, Lines, Numeric, Select, Text } from "../forms/controls";
import { Section } from "../forms/form";
import { Reference } from "../forms/references";
import type { Item } from "../api/documents";
import { date } from "../lib/format";
import { pretty } from "../lib/json";
import type { Link } from "../ui/page";
import { Collection } from "./collection";
import { RevealedSecret, reveal } from "./secret";

const SIBLINGS: Link[] = [["Users", "#/iam-users"], ["Access keys", "#/iam-access-keys"], ["Roles", "#/iam-roles"], ["Policies", "#/iam-policies"]];
const NEW_POLICY = { Version: "2012-10-17", Statement: [{ Effect: "Allow", Action: "execute-api:Invoke", Resource: "arn:aws:execute-api:*:*:API_ID/STAGE/GET/*" }] };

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
      fields={
        <Section title="User">
          <Text path="userName" label="Name" required fixed />
          <Lines path="attachedPolicies" label="Attached policies" />
          <Tags />
        </Section>
      }
    />
  );
}

const Secret = ({ item }: { item: Item<"iamAccessKey"> }) => <RevealedSecret id={item.value.accessKeyId} label="secret access key" />;

export function AccessKeys({ path }: { path: string[] }) {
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
      columns={[["User", (key) => key.userName], ["Status", (key) => key.status ?? "Active"], ["Created", (key) => date(key.createDate)]]}
      onCreated={({ value }) => reveal(value.accessKeyId, value.secretAccessKey)}
      Summary={Secret}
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
          <Lines path="attachedPolicies" label="Attached policies" />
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
