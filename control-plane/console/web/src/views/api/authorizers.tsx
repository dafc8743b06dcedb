import type { JsonObject } from "@bufbuild/protobuf";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { Play } from "lucide";
import { functionName } from "../../api/arns";
import { useAll, type Item } from "../../api/documents";
import { canWrite } from "../../api/session";
import { Expressions, Items } from "../../forms/composites";
import { Checkbox, Lines, Numeric, Select, Text } from "../../forms/controls";
import { Section, useDraft } from "../../forms/form";
import { FunctionReference, Reference } from "../../forms/references";
import { href } from "../../lib/router";
import { Button, type Option } from "../../ui/basics";
import { Collection } from "../collection";
import { IDENTITY_LOCATIONS } from "./backend/locations";
import { protocolOf, type ApiProps, type Protocol } from "./common";

const TYPES: Record<Protocol, Option[]> = {
  REST: [["TOKEN", "Function that receives a token"], ["REQUEST", "Function that receives the request"], ["JWT", "JWT"], ["COGNITO_USER_POOLS", "Cognito user pools"]],
  HTTP: [["JWT", "JWT"], ["REQUEST", "Function that receives the request"]],
  WEBSOCKET: [["REQUEST", "Function that receives the request"]],
};
const IDENTITY_SOURCES: Record<Protocol, string> = {
  REST: "method.request.header.Authorization",
  HTTP: "$request.header.Authorization",
  WEBSOCKET: "route.request.header.Authorization",
};
const NEW_JWT_CONFIGURATION = { issuers: [{}], defaultAlgorithms: ["RS256", "RS384", "RS512"] };

const usesFunction = (type: string) => type === "TOKEN" || type === "REQUEST";

function AuthorizerFields({ protocol }: { protocol: Protocol }) {
  const { get, text, set } = useDraft();
  const type = text("type");
  const onType = (next: string) => {
    set("jwtConfiguration", next === "JWT" ? (get("jwtConfiguration") ?? NEW_JWT_CONFIGURATION) : undefined);
    if (next !== "COGNITO_USER_POOLS") set("providerARNs", undefined);
    if (next !== "TOKEN") set("identityValidationExpression", undefined);
    if (protocol === "HTTP") set("authorizerPayloadFormatVersion", usesFunction(next) ? "2.0" : undefined);
    if (!usesFunction(next)) for (const field of ["authorizerUri", "enableSimpleResponses", "authorizerResultTtlInSeconds"]) set(field, undefined);
  };
  return (
    <Section title="Authorizer">
      <Text path="name" label="Name" required />
      <Select path="type" label="Type" options={TYPES[protocol]} required onChange={onType} />
      {usesFunction(type) && <FunctionReference path="authorizerUri" />}
      {usesFunction(type) && protocol !== "WEBSOCKET" && <Numeric path="authorizerResultTtlInSeconds" label="Cache decisions for, in seconds" placeholder={protocol === "REST" ? "300" : ""} />}
      {type === "TOKEN" && <Text path="identityValidationExpression" label="Pattern that tokens must match" />}
      {type === "REQUEST" && protocol === "HTTP" && (
        <>
          <Select path="authorizerPayloadFormatVersion" label="Payload format" options={["2.0", "1.0"]} />
          <Checkbox path="enableSimpleResponses" label="The function returns isAuthorized instead of a policy" wide />
        </>
      )}
      <Expressions path="identitySource" label="Identity sources" item="identity source" hint="Where the request has the caller's credential." locations={IDENTITY_LOCATIONS[protocol]} joined />
      {type === "COGNITO_USER_POOLS" && <Lines path="providerARNs" label="ARNs of the user pools" required wide />}
      {type === "JWT" && (
        <Items path="jwtConfiguration.issuers" label="Issuers" item="issuer">
          <Text path="issuer" label="Issuer URL" required hint="It must equal the token's iss claim." />
          <Lines path="audiences" label="Audiences" />
        </Items>
      )}
      {type === "JWT" && <Lines path="jwtConfiguration.defaultAlgorithms" label="Signature algorithms" required />}
    </Section>
  );
}

/** The fields with which a method or a route selects its authorization. */
export function AuthorizationFields({ api }: { api: RestApi }) {
  const { text, set } = useDraft();
  const protocol = protocolOf(api);
  const type = text("authorizationType");
  const options: Option[] = [["NONE", "None"], ["AWS_IAM", "IAM"], ["CUSTOM", "Function authorizer"]];
  if (protocol !== "WEBSOCKET") options.push(["JWT", "JWT authorizer"]);
  if (protocol === "REST") options.push(["COGNITO_USER_POOLS", "Cognito authorizer"]);
  const hasScopes = type === "JWT" || type === "COGNITO_USER_POOLS";
  const authorizers = useAll("authorizer", [api.id]).data ?? [];
  const onType = (next: string) => {
    const fitting = authorizers.filter((one) => (usesFunction(one.type) ? "CUSTOM" : one.type) === next);
    set("authorizerId", fitting.length === 1 ? fitting[0]?.id : undefined);
    set("authorizationScopes", undefined);
  };
  return (
    <>
      <Select path="authorizationType" label="Authorization" options={options} fallback="NONE" onChange={onType} />
      {(hasScopes || type === "CUSTOM") && <Reference kind="authorizer" parent={[api.id]} path="authorizerId" label="Authorizer" option={(one) => [one.id, `${one.name} (${one.type})`]} required />}
      {hasScopes && <Lines path="authorizationScopes" label="Scopes" hint="The token must have one of them." />}
      <Checkbox path="apiKeyRequired" label="Require an API key" wide />
    </>
  );
}

function TestLink({ item: { value } }: { item: Item<"authorizer"> }) {
  return <Button icon={Play} href={href(["apis", value.apiId, "test"], { authorizer: value.id })}>Test authorizer</Button>;
}

export function Authorizers({ api, path }: ApiProps) {
  const protocol = protocolOf(api);
  const type: JsonObject = protocol === "HTTP" ? { type: "JWT", jwtConfiguration: NEW_JWT_CONFIGURATION } : { type: protocol === "REST" ? "TOKEN" : "REQUEST" };
  return (
    <Collection
      kind="authorizer"
      base={["apis", api.id, "authorizers"]}
      path={path}
      parent={[api.id]}
      title="Authorizers"
      noun="authorizer"
      description="An authorizer decides whether a request may proceed, by verifying a JWT or by calling a function."
      name={(authorizer) => authorizer.name}
      columns={[
        ["Type", (authorizer) => authorizer.type],
        ["Function or issuer", (one) => functionName(one.authorizerUri ?? "") || (one.jwtConfiguration?.issuers.map(({ issuer }) => issuer) ?? one.providerArns).join(", ")],
        ["Identity source", (authorizer) => authorizer.identitySource && <code>{authorizer.identitySource}</code>],
      ]}
      initial={{ apiId: api.id, identitySource: IDENTITY_SOURCES[protocol], ...type }}
      Actions={protocol === "REST" && canWrite() ? TestLink : undefined}
      fields={<AuthorizerFields protocol={protocol} />}
    />
  );
}
