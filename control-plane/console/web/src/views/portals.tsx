import { listPage, update, useItem, useNames, type Item } from "../api/documents";
import { useLoopbackGateway } from "../api/gateway";
import { ActionButton } from "../forms/action-button";
import { Text } from "../forms/controls";
import { DocumentEditor } from "../forms/document-editor";
import { capitalize, date, plural } from "../lib/format";
import { href, useParameter } from "../lib/router";
import { Badge, Card, Dropdown, Facts, type Tone } from "../ui/basics";
import { Empty } from "../ui/states";
import { PagedTable } from "../ui/table";
import { Collection } from "./collection";
import { brandingFields, createPortal, guideFields, settingsFields } from "./portal/fields";
import { requestsHref, usePending } from "./portal/pending";

type PortalProps = { item: Item<"portal"> };
type Subscription = Item<"portalSubscription">;

const TONES: Record<string, Tone> = { PENDING: "warning", APPROVED: "success", REJECTED: "danger", CANCELLED: "neutral" };
const statusLabel = (status: string) => capitalize(status.toLowerCase());

function Decision({ item, label, status, description }: { item: Subscription; label: string; status: string; description: string }) {
  return (
    <ActionButton label={label} title={`${label} the subscription?`} description={description} run={({ statusMessage }) => update(item, { status, statusMessage: statusMessage?.toString() })}>
      <Text path="statusMessage" label="Message to the developer" wide />
    </ActionButton>
  );
}

function Developer({ item: { value } }: { item: Subscription }) {
  return <>{value.developerName ?? value.subject}<p class="hint">{value.email} {value.email && !value.emailVerified && <Badge tone="warning">Not verified</Badge>}</p></>;
}

function Subscriptions({ item: { value: portal } }: PortalProps) {
  const [status, setStatus] = useParameter("status");
  const planName = useNames("usagePlan");
  const decisions = (item: Subscription) => (
    <div class="row end">
      {["PENDING", "REJECTED"].includes(item.value.status) && <Decision item={item} label="Approve" status="APPROVED" description="The developer can then create keys for this plan." />}
      {item.value.status === "PENDING" && <Decision item={item} label="Reject" status="REJECTED" description="The developer gets no keys for this plan." />}
      {item.value.status === "APPROVED" && <Decision item={item} label="Revoke" status="REJECTED" description="The subscription's keys are deleted immediately." />}
    </div>
  );
  return (
    <Card flush>
      <div class="toolbar">
        <Dropdown aria-label="Status" options={[["", "Any status"], ...Object.keys(TONES).map((known) => [known, statusLabel(known)] as const)]} value={status} onChange={setStatus} />
      </div>
      <PagedTable
        label="Subscriptions"
        source={[portal.name, status]}
        // The name of a subscription is its status.
        load={(pageToken, signal) => listPage("portalSubscription", [portal.name], { text: status, pageToken }, signal)}
        rowKey={({ value }) => value.id}
        empty={<Empty title="No subscriptions">Developers subscribe to a plan after they sign in to the portal.</Empty>}
        columns={[
          ["Developer", (item) => <Developer item={item} />],
          ["Plan", ({ value }) => <a href={href(["plans", value.planId])}>{planName(value.planId)}</a>],
          ["Status", ({ value }) => <Badge tone={TONES[value.status]}>{statusLabel(value.status)}</Badge>],
          ["Message", ({ value }) => value.requestMessage],
          ["Requested", ({ value }) => date(value.createdDate), "nowrap"],
          ["Actions", decisions, "actions"],
        ]}
      />
    </Card>
  );
}

function Summary({ item: { value: portal } }: PortalProps) {
  const domain = useItem("domainName", [portal.domainName]).data?.value;
  const port = useLoopbackGateway()?.split(":").at(-1);
  // For other domains without a certificate, a proxy or the data node's own certificate provides TLS.
  const isPlaintext = domain && !domain.certificateId && /(^|\.)localhost$/.test(domain.domainName);
  const defaultUrl = isPlaintext ? `http://${portal.domainName}${port ? `:${port}` : ""}` : `https://${portal.domainName}`;
  const url = portal.url?.match(/^https?:\/\//) ? portal.url : defaultUrl;
  const entries = { Stages: plural(portal.stages.length, "stage"), Plans: plural(portal.plans.length, "plan"), "Sign-in": portal.signIn?.issuer ?? "None" };
  return <Card><Facts entries={{ Address: <a href={url} target="_blank" rel="noreferrer">{url}</a>, ...entries }} /></Card>;
}

const Branding = ({ item }: PortalProps) => <DocumentEditor kind="portal" item={item}>{brandingFields}</DocumentEditor>;
const Guides = ({ item }: PortalProps) => <DocumentEditor kind="portal" item={item}>{guideFields}</DocumentEditor>;

export function Portals({ path }: { path: string[] }) {
  const pending = usePending();
  const requests = ({ name }: { name: string }) => pending.filter(({ portal }) => portal === name).map(({ count }) => <a href={requestsHref(name)}>{count} to review</a>);
  return (
    <Collection
      kind="portal"
      base={["portals"]}
      path={path}
      title="Portals"
      noun="portal"
      description="A developer portal publishes API references, and lets developers subscribe to plans and manage their own keys."
      name={(portal) => portal.name}
      columns={[["Title", (portal) => portal.title], ["Domain", (portal) => portal.domainName], ["Requests", requests], ["Stages", (portal) => portal.stages.length, "number"], ["Plans", (portal) => portal.plans.length, "number"]]}
      fields={settingsFields}
      create={createPortal}
      Summary={Summary}
      tabs={[["subscriptions", "Subscriptions", Subscriptions], ["branding", "Branding", Branding], ["guides", "Guides", Guides]]}
    />
  );
}
