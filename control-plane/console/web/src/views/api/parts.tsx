// Models, validators and documentation versions.
import { Checkbox, Code, Text } from "../../forms/controls";
import { Section } from "../../forms/form";
import { date } from "../../lib/format";
import { pretty } from "../../lib/json";
import { Collection } from "../collection";
import type { ApiProps } from "./common";

const NEW_SCHEMA = { type: "object", required: ["name"], properties: { name: { type: "string" } } };

const yesOrNo = (flag?: boolean) => (flag ? "Yes" : "No");

export function Models({ api, path }: ApiProps) {
  return (
    <Collection
      kind="model"
      base={["apis", api.id, "models"]}
      path={path}
      parent={[api.id]}
      title="Models"
      noun="model"
      description="A model is a JSON Schema. It validates request bodies and gives SDKs their types."
      name={(model) => model.name}
      columns={[["Content type", (model) => model.contentType], ["Description", (model) => model.description && <span class="clamp">{model.description}</span>]]}
      initial={{ apiId: api.id, contentType: "application/json", schema: pretty(NEW_SCHEMA) }}
      fields={
        <Section title="Model">
          <Text path="name" label="Name" required fixed hint="Letters and digits." />
          <Text path="contentType" label="Content type" />
          <Text path="description" label="Description" />
          <Code path="schema" label="Schema" language="json" hint="JSON Schema draft 4." />
        </Section>
      }
    />
  );
}

export function Validators({ api, path }: ApiProps) {
  return (
    <Collection
      kind="requestValidator"
      base={["apis", api.id, "validators"]}
      path={path}
      parent={[api.id]}
      title="Validators"
      noun="validator"
      description="A method with a validator rejects invalid requests before they reach the backend."
      name={(validator) => validator.name}
      columns={[["Body", (validator) => yesOrNo(validator.validateRequestBody)], ["Parameters", (validator) => yesOrNo(validator.validateRequestParameters)]]}
      initial={{ apiId: api.id, validateRequestBody: true, validateRequestParameters: true }}
      fields={
        <Section title="Validator">
          <Text path="name" label="Name" required />
          <Checkbox path="validateRequestBody" label="Validate the body against the method's model" wide />
          <Checkbox path="validateRequestParameters" label="Check that the required parameters are present" wide />
        </Section>
      }
    />
  );
}

export function DocumentationVersions({ api, path }: ApiProps) {
  return (
    <Collection
      kind="documentationVersion"
      base={["apis", api.id, "documentation-versions"]}
      path={path}
      parent={[api.id]}
      title="Documentation versions"
      noun="documentation version"
      description="A version is a snapshot of the API's documentation parts, which a stage can publish."
      name={(version) => version.version}
      columns={[["Description", (version) => version.description], ["Created", (version) => date(version.createdDate)]]}
      initial={{ apiId: api.id }}
      fields={<Section title="Documentation version"><Text path="version" label="Version" required fixed /><Text path="description" label="Description" /></Section>}
    />
  );
}
