// Mapping templates with a live preview, which the control node renders with the gateway's own engine.
import { Console } from "@gen/admin/v1/console_pb";
import { call } from "../api/rpc";
import { pretty } from "../lib/json";
import { useDebounced, useQuery } from "../lib/query";
import { Store, useStore } from "../lib/store";
import { Notice, Pre } from "../ui/basics";
import { CodeEditor } from "../ui/on-demand";
import { Loaded } from "../ui/states";
import { Entries } from "./composites";
import { Code } from "./controls";
import { useDraft, type FieldProps } from "./form";

/** All previews share one sample request. */
const sample = new Store(
  pretty({
    body: { name: "Rex", tags: ["dog"] },
    params: { path: { id: "7" }, querystring: {}, header: {} },
    context: { stage: "prod", requestId: "sample" },
    stageVariables: {},
  }),
);

function Preview({ template }: { template: string }) {
  const input = { template: useDebounced(template), sampleJson: useDebounced(useStore(sample)) };
  const query = useQuery([input], (signal) => call(Console.method.renderTemplate, input, signal));
  return (
    <Loaded query={query}>
      {({ output, errors, trace }) => (
        <>
          {errors.map(({ line, column, message }) => <Notice tone="warning">{line > 0 && `Line ${line}, column ${column}: `}{message}</Notice>)}
          {errors.length === 0 && <Pre>{output || "(empty)"}</Pre>}
          {trace && <details><summary>Values line by line</summary><Pre>{trace}</Pre></details>}
        </>
      )}
    </Loaded>
  );
}

export function Template({ path, label, keepEmpty }: FieldProps & { keepEmpty?: boolean }) {
  return (
    <div class="template wide">
      <Code path={path} label={label} language="velocity" keepEmpty={keepEmpty} />
      <div class="field" role="group" aria-label="Preview">
        <span class="label">Preview</span>
        <Preview template={useDraft().text(path)} />
      </div>
      <details class="wide">
        <summary>Sample request for the preview</summary>
        <CodeEditor label="Sample request" language="json" value={useStore(sample)} onChange={(text) => sample.set(text)} />
      </details>
    </div>
  );
}

/** A map of templates, by content type or, in a WebSocket API, by the value of a selection expression. */
export function Templates({ byKey, ...field }: FieldProps & { byKey?: boolean }) {
  return (
    <Entries {...field} item="template" keyLabel={byKey ? "Key" : "Content type"} defaultKey={byKey ? "$default" : "application/json"} initial={() => ""}>
      <Template path={[]} label="Template" keepEmpty />
    </Entries>
  );
}
