// The settings, URL and tools of a stage's MCP server.
import type { Stage } from "@gen/model/v1/stage_pb";
import { usePreview } from "../../api/deployments";
import { Checkbox, Numeric, Text } from "../../forms/controls";
import { Section, useDraft } from "../../forms/form";
import { plural } from "../../lib/format";
import { Card, Copyable, MethodBadge } from "../../ui/basics";
import { Loaded } from "../../ui/states";
import { Table } from "../../ui/table";

function Tools({ stage }: { stage: Stage }) {
  return (
    <Loaded query={usePreview(stage)}>
      {({ mcpTools }) => (
        <div class="field">
          <span class="label" role="status">{plural(mcpTools.length, "tool")}</span>
          <div class="tools">
            <Table
              label="Tools"
              cards
              rows={mcpTools}
              empty={<p class="hint">{stage.deploymentId ? "No method of the stage's deployment matches." : "The stage has no deployment yet."}</p>}
              columns={[["Tool", (tool) => <code class="line">{tool.name}</code>], ["Method", (tool) => <><MethodBadge method={tool.httpMethod} /> {tool.path}</>, "main"]]}
            />
          </div>
        </div>
      )}
    </Loaded>
  );
}

/** `url` is the stage's URL. */
export function McpServer({ stage, url }: { stage: Stage; url: string }) {
  return (
    <Card title="MCP server">
      <div class="field" role="group" aria-label="MCP URL">
        <span class="label">URL</span>
        {url && <Copyable text={`${url}/@mcp`} label="the MCP server's URL" />}
        <p class="hint">The transport is Streamable HTTP. Each caller sees only the tools that it may call.</p>
      </div>
      <Tools stage={stage} />
    </Card>
  );
}

/** `preview` is the stage with the form's settings. */
export function McpFields({ preview }: { preview?: Stage }) {
  const isEnabled = Boolean(useDraft().get("mcp.enabled"));
  return (
    <Section title="MCP server" description="Offers methods as tools for AI agents. The stage's Overview shows the server's URL.">
      <Checkbox path="mcp.enabled" label="Serve this stage as an MCP server" wide />
      {isEnabled && (
        <>
          <Text path="mcp.methods" label="Methods to offer" placeholder="GET *" hint="Operation IDs or methods with paths, such as GET *, addPet, !GET /admin/*." wide />
          {preview?.deploymentId && <div class="wide"><Tools stage={preview} /></div>}
          <Text path="mcp.allowedOrigins" label="Allowed browser origins" placeholder="None" hint="Separated by commas." />
          <Numeric path="mcp.maxResultBytes" label="Largest result in bytes" placeholder="262144" />
        </>
      )}
    </Section>
  );
}
