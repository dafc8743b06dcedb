// The kinds of top-level objects, for the search and for the lists of a team's objects.
import type { KindName } from "../api/documents";

interface ObjectKind {
  label: string;
  /** The first segment of its URL. */
  section: string;
  /** Its name in the Teams service. */
  name: string;
  /** Absent if it is not a document. */
  document?: KindName;
  shareable?: boolean;
}

export const OBJECT_KINDS: ObjectKind[] = [
  { label: "API", section: "apis", name: "api", document: "restApi" },
  { label: "Function", section: "functions", name: "function", document: "function" },
  { label: "API key", section: "keys", name: "key", document: "apiKey" },
  { label: "Usage plan", section: "plans", name: "plan", document: "usagePlan" },
  { label: "Stack", section: "stacks", name: "stack" },
  { label: "Alarm", section: "alarms", name: "alarm", document: "alarm" },
  { label: "Portal", section: "portals", name: "portal", document: "portal" },
  { label: "IAM role", section: "iam-roles", name: "role", document: "iamRole" },
  { label: "IAM user", section: "iam-users", name: "user", document: "iamUser" },
  { label: "Access key", section: "iam-access-keys", name: "access-key", document: "iamAccessKey" },
  { label: "Log group", section: "log-groups", name: "log-group", document: "logGroup" },
  { label: "Domain", section: "domains", name: "domain", document: "domainName", shareable: true },
  { label: "Certificate", section: "certificates", name: "certificate", document: "certificate", shareable: true },
  { label: "Trust store", section: "trust-stores", name: "trust-store", document: "trustStore", shareable: true },
  { label: "Client certificate", section: "client-certificates", name: "client-certificate", document: "clientCertificate", shareable: true },
  { label: "IAM policy", section: "iam-policies", name: "policy", document: "iamPolicy", shareable: true },
  { label: "Layer", section: "layers", name: "layer", document: "layer", shareable: true },
  { label: "Credential", section: "credentials", name: "credential", document: "credential", shareable: true },
  { label: "VPC link", section: "vpc-links", name: "vpc-link", document: "vpcLink", shareable: true },
  { label: "Web ACL", section: "web-acls", name: "web-acl", document: "webAcl", shareable: true },
  { label: "IP set", section: "ip-sets", name: "ip-set", document: "ipSet", shareable: true },
  { label: "Regex pattern set", section: "regex-pattern-sets", name: "regex-pattern-set", document: "regexPatternSet", shareable: true },
  { label: "Rule group", section: "rule-groups", name: "rule-group", document: "ruleGroup", shareable: true },
];
