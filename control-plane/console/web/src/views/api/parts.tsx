// Models, validators, gateway responses and documentation versions.
import { Entries, Pairs } from "../../forms/composites";
import { Checkbox, Code, Select, Text } from "../../forms/controls";
import { Section } from "../../forms/form";
import { date } from "../../lib/format";
import { pretty } from "../../lib/json";
import { Collection } from "../collection";
import type { ApiProps } from "./common";

const RESPONSE_TYPES = [
  "DEFAULT_4XX", "DEFAULT_5XX", "ACCESS_DENIED", "API_CONFIGURATION_ERROR", "AUTHORIZER_CONFIGURATION_ERROR", "AUTHORIZER_FAILURE",
  "BAD_REQUEST_BODY", "BAD_REQUEST_PARAMETERS", "EXPIRED_TOKEN", "INTEGRATION_FAILURE", "INTEGRATION_TIMEOUT", "INVALID_API_KEY",
  "INVALID_SIGNATURE", "MISSING_AUTHENTICATION_TOKEN", "QUOTA_EXCEEDED", "REQUEST_TOO_LARGE", "RESOURCE_NOT_FOUND", "THROTTLED",
  "UNAUTHORIZED", "UNSUPPORTED_MEDIA_TYPE", "WAF_FILTERED",
];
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

export function GatewayResponses({ api, path }: ApiProps) {
  return (
    <Collection
      kind="gatewayResponse"
      base={["apis", api.id, "gateway-responses"]}
      path={path}
      parent={[api.id]}
      title="Gateway responses"
      noun="gateway response"
      description="Replace the responses that the gateway itself generates, such as the one for a throttled request."
      nameHeader="Type"
      name={(response) => response.responseType}
      columns={[["Status", (response) => response.statusCode ?? "Default"], ["Templates", (response) => Object.keys(response.responseTemplates).join(", ")]]}
      initial={{ apiId: api.id }}
      consequence="The default response applies again."
      fields={
        <Section title="Gateway response">
          <Select path="responseType" label="Type" options={RESPONSE_TYPES} required fixed />
          <Text path="statusCode" label="Status" placeholder="Default" />
          <Pairs path="responseParameters" label="Headers" item="header" keyPlaceholder="gatewayresponse.header.NAME" valuePlaceholder="'value'" />
          <Entries path="responseTemplates" label="Bodies" item="body" keyLabel="Content type" defaultKey="application/json" initial={() => '{"message": $context.error.messageString}'}>
            <Code path={[]} label="Body" language="velocity" keepEmpty hint="Variables such as $context.error.messageString are replaced." />
          </Entries>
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
