import { useAll } from "../../api/documents";
import { canWrite } from "../../api/session";
import { Entries, Pairs } from "../../forms/composites";
import { Code, Select, Text } from "../../forms/controls";
import { Section } from "../../forms/form";
import { NEW, href } from "../../lib/router";
import { Badge, Card } from "../../ui/basics";
import { Page } from "../../ui/page";
import { Loaded } from "../../ui/states";
import { Table } from "../../ui/table";
import { Collection } from "../collection";
import { GATEWAY_RESPONSE_SOURCES, header } from "./backend/locations";
import type { ApiProps } from "./common";

const DEFAULT_STATUSES = {
  DEFAULT_4XX: "4xx", DEFAULT_5XX: "5xx", ACCESS_DENIED: "403", API_CONFIGURATION_ERROR: "500", AUTHORIZER_CONFIGURATION_ERROR: "500",
  AUTHORIZER_FAILURE: "500", BAD_REQUEST_BODY: "400", BAD_REQUEST_PARAMETERS: "400", EXPIRED_TOKEN: "403", INTEGRATION_FAILURE: "504",
  INTEGRATION_TIMEOUT: "504", INVALID_API_KEY: "403", INVALID_SIGNATURE: "403", MISSING_AUTHENTICATION_TOKEN: "403", QUOTA_EXCEEDED: "429",
  REQUEST_TOO_LARGE: "413", RESOURCE_NOT_FOUND: "404", THROTTLED: "429", UNAUTHORIZED: "401", UNSUPPORTED_MEDIA_TYPE: "415", WAF_FILTERED: "403",
};
const DEFAULT_BODY = '{"message": $context.error.messageString}';
const HEADING = { title: "Gateway responses", description: "Replace the responses that the gateway itself generates, such as the one for a throttled request." };

function AllTypes({ apiId, base }: { apiId: string; base: string[] }) {
  const query = useAll("gatewayResponse", [apiId]);
  const find = (type: string) => query.data?.find(({ responseType }) => responseType === type);
  const rows = Object.entries(DEFAULT_STATUSES).map(([type, status]) => ({ type, status, own: find(type), applied: find(type) ?? find(`DEFAULT_${status[0]}XX`) }));
  const table = (
    <Table
      label={HEADING.title}
      cards
      rows={rows}
      empty={null}
      columns={[
        ["Type", ({ type, own }) => (own || canWrite() ? <a href={own ? href([...base, type]) : href([...base, NEW], { name: type })}>{type}</a> : type), "nowrap"],
        ["Source", ({ own, applied }) => (own ? <Badge tone="accent">Customized</Badge> : (applied?.responseType ?? "Built in")), "nowrap"],
        ["Status", ({ status, applied }) => applied?.statusCode ?? status, "nowrap"],
        ["Body", ({ applied }) => <code class="line clamp">{Object.values(applied?.responseTemplates ?? {})[0] ?? DEFAULT_BODY}</code>],
      ]}
    />
  );
  return <Page {...HEADING}><Card flush><Loaded query={query}>{() => table}</Loaded></Card></Page>;
}

export function GatewayResponses({ api, path }: ApiProps) {
  const base = ["apis", api.id, "gateway-responses"];
  if (path.length === 0) return <AllTypes apiId={api.id} base={base} />;
  return (
    <Collection
      {...HEADING}
      kind="gatewayResponse"
      base={base}
      path={path}
      parent={[api.id]}
      noun="gateway response"
      name={(response) => response.responseType}
      columns={[]}
      initial={{ apiId: api.id }}
      consequence="The default response applies again."
      fields={
        <Section title="Gateway response">
          <Select path="responseType" label="Type" options={Object.keys(DEFAULT_STATUSES)} required fixed />
          <Text path="statusCode" label="Status" placeholder="Default" />
          <Pairs path="responseParameters" label="Headers" item="header" keys={[header("gatewayresponse.")]} values={GATEWAY_RESPONSE_SOURCES} target="Response's header" />
          <Entries path="responseTemplates" label="Bodies" item="body" keyLabel="Content type" defaultKey="application/json" initial={() => DEFAULT_BODY}>
            <Code path={[]} label="Body" language="velocity" keepEmpty hint="Variables such as $context.error.messageString are replaced." />
          </Entries>
        </Section>
      }
    />
  );
}
