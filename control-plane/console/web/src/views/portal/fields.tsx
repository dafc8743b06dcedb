// The forms of a portal: its settings, branding and guides.
import type { JsonObject } from "@bufbuild/protobuf";
import { useState } from "preact/hooks";
import { change, findItem, put, useAll } from "../../api/documents";
import { Items, Optional, Pairs, Tags } from "../../forms/composites";
import { Checkbox, Lines, Numeric, Select, Text, TextArea } from "../../forms/controls";
import { RELATED } from "../../forms/document-editor";
import { Field, Section, useDraft, useForm, type FieldProps } from "../../forms/form";
import { Reference, StageReference, byName } from "../../forms/references";
import { Button } from "../../ui/basics";
import { certificateName } from "../edge/certificates";
import { SigningSecret } from "../monitor/alarm-form";

const IMAGE_BYTES_MAX = 100 * 1024;

/** Creates a portal, and its domain in the same change if that does not exist. */
export async function createPortal(draft: JsonObject, related: JsonObject) {
  const domainName = String(draft.domainName ?? "");
  const domain = (await findItem("domainName", [domainName])) ? [] : [put("domainName", { ...related, domainName })];
  const reply = await change(...domain, put("portal", draft));
  return { ...reply, results: reply.results.slice(-1) };
}

function DomainFields() {
  const domains = useAll("domainName").data ?? [];
  const name = useDraft().text("domainName");
  const unused = domains.filter((domain) => domain.mappings.length + domain.routingRules.length === 0).map((domain) => domain.domainName);
  if (!useForm().isNew) return <Select path="domainName" label="Domain" options={unused} required hint="A domain without mappings or routing rules." />;
  return (
    <>
      <Text path="domainName" label="Domain" required suggestions={unused} placeholder="developer.example.com" hint="A new domain, or one that serves no APIs." />
      {!domains.some((domain) => domain.domainName === name) && (
        <Reference kind="certificate" path={[RELATED, "certificateId"]} label="Certificate" option={(certificate) => [certificate.id, certificateName(certificate)]} none="The data nodes' own" />
      )}
    </>
  );
}

function VisibilityFields() {
  const { get, set, text } = useDraft();
  const fallback = get("requiredClaims") ? "SIGNED_IN" : "PUBLIC";
  const options = [["PUBLIC", "Everyone"], ["SIGNED_IN", "Signed-in developers"]] as const;
  return (
    <>
      <Select path="visibility" label="Visible to" options={options} fallback={fallback} onChange={() => set("requiredClaims", undefined)} />
      {(text("visibility") || fallback) === "SIGNED_IN" && <Pairs path="requiredClaims" label="Only with these claims" item="claim" keyPlaceholder="groups" valuePlaceholder="partners" />}
    </>
  );
}

function ImageField({ theme = "light", ...field }: FieldProps & { theme?: string }) {
  const { text, set } = useDraft();
  const [problem, setProblem] = useState<string>();
  const choose = (input: HTMLInputElement) => {
    const file = input.files?.[0];
    if (!file) return;
    if (file.size > IMAGE_BYTES_MAX) {
      input.value = "";
      return setProblem(`${file.name} has ${Math.ceil(file.size / 1024)} KiB, but the limit is 100 KiB.`);
    }
    const reader = new FileReader();
    reader.onload = () => set(field.path, String(reader.result));
    reader.onloadend = () => setProblem(reader.error?.message);
    reader.readAsDataURL(file);
  };
  const preview = { colorScheme: theme, background: "var(--surface)", height: "40px", maxWidth: "160px", padding: "4px", objectFit: "contain" };
  return (
    <Field {...field} hint={problem && <strong role="alert">{problem}</strong>}>
      {(attributes) =>
        text(field.path) ? (
          <div class="row"><img src={text(field.path)} alt={field.label} style={preview} /><Button onClick={() => set(field.path, undefined)}>Remove</Button></div>
        ) : (
          <input {...attributes} type="file" accept=".png,.jpg,.jpeg,.webp,.svg,.ico" onChange={(event) => choose(event.currentTarget)} />
        )
      }
    </Field>
  );
}

export const brandingFields = (
  <>
    <Section title="Images" description="PNG, JPEG, WebP, SVG or ICO, up to 100 KiB each.">
      <ImageField path="logo" label="Logo" />
      <ImageField path="darkLogo" label="Logo for the dark theme" theme="dark" />
      <ImageField path="favicon" label="Browser icon" />
    </Section>
    <Section title="Colour and links">
      <Text path="accentColor" label="Accent colour" placeholder="#0b6583" hint="The portal adjusts it where text needs more contrast." />
      <Items path="links" label="Links in the navigation" item="link">
        <Text path="label" label="Label" required />
        <Text path="url" label="URL" required placeholder="https://" />
      </Items>
      <TextArea path="footer" label="Footer" rows={2} hint="Markdown." />
    </Section>
  </>
);

export const guideFields = (
  <Section title="Guides" description="Every visitor can read them.">
    <Items path="pages" label="Pages" item="guide">
      <Text path="title" label="Title" required />
      <Text path="slug" label="Slug" required placeholder="getting-started" hint="The last part of the URL." />
      <TextArea path="content" label="Text" rows={14} hint="Markdown. HTML is shown as text." />
    </Items>
  </Section>
);

export const settingsFields = (
  <>
    <Section title="Portal">
      <Text path="name" label="Name" required fixed hint="Lower-case letters, digits and hyphens." />
      <DomainFields />
      <Text path="title" label="Title" />
      <Text path="url" label="Public URL" hint="Only needed if a proxy changes the scheme or the port." />
      <TextArea path="description" label="Text of the home page" hint="Markdown." />
      <Tags />
    </Section>
    <Section title="Content">
      <Items path="stages" label="Published stages" item="stage">
        <StageReference />
        <Text path="url" label="Base URL" hint="Default: the stage's custom domain or default endpoint." />
        <VisibilityFields />
        <Checkbox path="tryIt" label="Visitors can send requests" fallback wide />
      </Items>
      <Items path="plans" label="Offered plans" item="plan">
        <Reference kind="usagePlan" path="planId" label="Usage plan" option={byName} required />
        <Numeric path="maxKeys" label="Keys per subscription" placeholder="1" />
        <Checkbox path="approvalRequired" label="Subscriptions need approval" wide />
      </Items>
    </Section>
    <Section title="Sign-in">
      <Optional path="signIn" label="Developers sign in with OpenID Connect" hint="Without it, the portal shows only documentation.">
        <Text path="issuer" label="Issuer URL" required />
        <Text path="clientId" label="Client ID" required />
        <Text path="clientSecret" label="Client secret" secret />
        <Numeric path="sessionMinutes" label="Session lifetime in minutes" placeholder="480" />
        <Lines path="scopes" label="Scopes" placeholder={"email\nprofile"} />
        <Lines path="allowedEmailDomains" label="Allowed email domains" />
        <Pairs path="requiredClaims" label="Required claims" item="claim" />
      </Optional>
    </Section>
    <Section title="Notifications" description="The webhook is called when a subscription is requested, approved, rejected or cancelled.">
      <Text path="webhookUrl" label="Webhook URL" placeholder="https://" />
      <SigningSecret />
    </Section>
  </>
);
