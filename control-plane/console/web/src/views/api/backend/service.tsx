// The fields of an integration that calls an AWS service.
import type { JsonObject } from "@bufbuild/protobuf";
import { WandSparkles } from "lucide";
import { useState } from "preact/hooks";
import { arn, parseServiceUri, serviceUri } from "../../../api/arns";
import { useAll } from "../../../api/documents";
import { ActionButton } from "../../../forms/action-button";
import { Pairs } from "../../../forms/composites";
import { Select, Text } from "../../../forms/controls";
import { Field, useDraft, useForm } from "../../../forms/form";
import { Templates } from "../../../forms/templates";
import { Dropdown, type Option } from "../../../ui/basics";
import { HTTP_SOURCES } from "./locations";
import { SERVICES, SUBTYPES } from "./service-actions";

const OTHER = "~other";
const SERVICE_OPTIONS: Option[] = [...[...SERVICES].map(([prefix, { label }]): Option => [prefix, label]), [OTHER, "Another service"]];
/** No diagnostic has this path, so the errors of the URI appear only at the action. */
const NO_ERRORS = "~none";

const actionsOf = (service: string) => Object.keys(SERVICES.get(service)?.templates("", String) ?? {});

/** Edits the URI at `path` by its parts. */
export function ServiceFields({ path }: { path: string }) {
  const { text, set } = useDraft();
  const parts = parseServiceUri(text(path));
  const [isOtherChosen, setOtherChosen] = useState(false);
  if (!parts) return <Text path={path} label="URI" wide hint="This URI names no service and action. Choose another integration type and then AWS service to replace it." />;
  const edit = (changed: Partial<typeof parts>) => {
    const { region, service, style, action } = { ...parts, ...changed };
    set(path, serviceUri(region.replaceAll(":", ""), service.replaceAll(":", ""), `${style}/${action}`));
  };
  const choose = (service: string) => {
    setOtherChosen(service === OTHER);
    edit({ service: service === OTHER ? "" : service, style: service === "s3" ? "path" : "action", action: actionsOf(service)[0] ?? "" });
  };
  const isAction = parts.style === "action";
  const input = (part: keyof typeof parts, label: string, hint?: string, suggestions: string[] = []) => (
    <Field path={part === "action" ? path : NO_ERRORS} label={label} hint={hint}>
      {(attributes) => (
        <>
          <input {...attributes} list={`${attributes.id}-list`} required={part !== "action" || isAction} spellcheck={false} value={parts[part]} onInput={(event) => edit({ [part]: event.currentTarget.value })} />
          <datalist id={`${attributes.id}-list`}>{suggestions.map((option) => <option value={option} />)}</datalist>
        </>
      )}
    </Field>
  );
  const isOther = isOtherChosen || (parts.service !== "" && !SERVICES.has(parts.service));
  return (
    <>
      <Field path={NO_ERRORS} label="Service">{(attributes) => <Dropdown {...attributes} required options={SERVICE_OPTIONS} value={isOther ? OTHER : parts.service} onChange={choose} />}</Field>
      {isOther && input("service", "Endpoint prefix", "The start of its host name, such as athena.")}
      {input("region", "Region")}
      <Field path={NO_ERRORS} label="Call by">{(attributes) => <Dropdown {...attributes} options={[["action", "Action name"], ["path", "Path"]]} value={parts.style} onChange={(style) => edit({ style })} />}</Field>
      {isAction ? input("action", "Action", undefined, actionsOf(parts.service)) : input("action", "Path", "For example, BUCKET/{key}.")}
    </>
  );
}

/** Offers a request template for a common action. `byKey` is for WebSocket APIs. */
export function ProposedTemplate({ path, byKey }: { path: string; byKey: boolean }) {
  const { get, text, set } = useDraft();
  const { draft, isNew } = useForm();
  const account = useAll("account").data?.[0];
  const { region, service = "", action = "" } = parseServiceUri(text(path)) ?? {};
  const known = actionsOf(service).includes(action) ? SERVICES.get(service) : undefined;
  const apply = async (values: JsonObject) => {
    const name = String(values.name);
    const templates = known?.templates(name, (resource) => (name.startsWith("arn:") ? name : arn({ accountId: String(values.accountId) }, service, resource, region)));
    set(["requestTemplates", byKey ? "$default" : "application/json"], templates?.[action]);
    set(["requestParameters", "integration.request.header.Content-Type"], known?.isForm ? "'application/x-www-form-urlencoded'" : undefined);
    if (byKey) set("templateSelectionExpression", "\\$default");
    // Otherwise a client could bypass the template with another content type, and call the action on any resource.
    set("passthroughBehavior", "NEVER");
  };
  const lacksMappingSection = isNew && Boolean(draft.resourceId ?? draft.routeKey);
  return (
    <>
      {known && (
        <div class="wide">
          <ActionButton label="Use a template" title={`Template for ${action}`} icon={WandSparkles} description="It replaces the request template. You can edit it before you save." initial={{ accountId: account?.accountId ?? "" }} run={apply}>
            <Text path="name" label={known.resource} required wide />
            {known.needsAccount && <Text path="accountId" label="AWS account ID" required wide />}
          </ActionButton>
        </div>
      )}
      {lacksMappingSection && get("requestTemplates") && <Templates path="requestTemplates" label="Body templates" byKey={byKey} />}
    </>
  );
}

/** The action of an HTTP API's integration. */
export function SubtypeField() {
  const { set } = useDraft();
  const options = Object.keys(SUBTYPES).map((subtype): Option => [subtype, subtype.replace("-", ": ")]);
  return <Select path="integrationSubtype" label="Action" options={options} required onChange={(subtype) => set("requestParameters", SUBTYPES[subtype])} />;
}

export function SubtypeParameters() {
  return <Pairs path="requestParameters" label="Parameters of the action" item="parameter" values={HTTP_SOURCES} hint="Add the parameter Region to call another region than the cluster's." />;
}
