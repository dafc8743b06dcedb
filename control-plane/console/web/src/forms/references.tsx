// Controls that choose another document.
import type { JsonObject } from "@bufbuild/protobuf";
import { arn, functionName, functionUri } from "../api/arns";
import { change, distinctLabels, put, useAll, useSummaries, type DocumentOf, type KindName } from "../api/documents";
import { DEFAULT_RUNTIME, STARTER_RUNTIMES, newFunction } from "../api/function-starters";
import { Dropdown, type Option } from "../ui/basics";
import { notify } from "../ui/toasts";
import { ActionButton } from "./action-button";
import { Select, Text, type SelectProps } from "./controls";
import { Field, useDraft, type FieldProps } from "./form";

interface ReferenceProps<K extends KindName> extends Omit<SelectProps, "options"> {
  kind: K;
  parent?: string[];
  option: (value: DocumentOf<K>) => Option;
}

export function Reference<K extends KindName>({ kind, parent, option, ...select }: ReferenceProps<K>) {
  const { data = [], error } = useSummaries(kind, parent);
  const labels = distinctLabels(data, (value) => [option(value)].flat().at(-1) ?? "");
  const options = data.map(({ value }, index): Option => {
    const one = option(value);
    return typeof one === "string" ? one : [one[0], labels[index] ?? ""];
  });
  // A stored ARN stands for the document whose ID it ends with.
  const stored = useDraft().text(select.path);
  const resolve = (one: Option): Option => (typeof one !== "string" && stored.startsWith("arn:") && stored.endsWith(`/${one[0]}`) ? [stored, one[1]] : one);
  return <Select {...select} options={options.map(resolve)} hint={error ? `Cannot load the choices: ${error.message}` : select.hint} />;
}

export const byName = (value: { id: string; name: string }): Option => [value.id, value.name || value.id];

/** Chooses an API, and one of its stages. */
export function StageReference({ none }: { none?: string }) {
  const { text, set } = useDraft();
  return (
    <>
      <Reference kind="restApi" path="apiId" label="API" option={byName} required onChange={() => set("stage", undefined)} />
      <Reference kind="stage" parent={[text("apiId")]} path="stage" label="Stage" option={(stage) => stage.stageName} none={none} required={!none} />
    </>
  );
}

/** Chooses a function, and stores the URI that invokes it. */
export function FunctionReference({ path, label = "Function" }: Partial<FieldProps> & Pick<FieldProps, "path">) {
  const { text, set } = useDraft();
  const functions = useAll("function").data;
  const account = useAll("account").data?.[0];
  const choose = (name: string) => set(path, functionUri(account, name));
  const create = async (values: JsonObject) => {
    notify("Added the function", (await change(await newFunction(values))).diagnostics);
    choose(String(values.functionName));
  };
  const options = functions?.flatMap((one) => [one.functionName, ...Object.keys({ ...one.aliases, ...one.versions }).map((qualifier) => `${one.functionName}:${qualifier}`)]);
  return (
    <Field path={path} label={label}>
      {(attributes) => (
        <div class="picker">
          <Dropdown {...attributes} required options={options ?? []} value={functionName(text(path)) || text(path)} onChange={choose} />
          <ActionButton label="Create a function" caption="Create…" description="It starts with code that returns a greeting. Edit the code under Functions." initial={{ runtime: DEFAULT_RUNTIME }} run={create}>
            <Text path="functionName" label="Name" required wide />
            <Select path="runtime" label="Runtime" options={STARTER_RUNTIMES} wide />
          </ActionButton>
        </div>
      )}
    </Field>
  );
}

/** Chooses a credential or one of the further `roles`, and stores the role ARN that selects it. */
export function CredentialReference({ none, roles = [], ...field }: FieldProps & { none?: string; roles?: string[] }) {
  const { text, set } = useDraft();
  const names = new Set([...(useAll("credential").data?.map(({ name }) => name) ?? []), ...roles]);
  const account = useAll("account").data?.[0];
  const choose = (name: string) => set(field.path, name ? arn(account, "iam", `role/${name}`) : undefined);
  const create = async (values: JsonObject) => {
    notify("Added the credential", (await change(put("credential", values))).diagnostics);
    choose(String(values.name));
  };
  return (
    <Field {...field}>
      {(attributes) => (
        <div class="picker">
          <Dropdown {...attributes} required={!none} options={none ? [["", none], ...names] : [...names]} value={text(field.path).replace(/^arn:.*:role\/(.*\/)?/, "")} onChange={choose} />
          <ActionButton label="Create a credential" caption="Create…" description="Data nodes sign calls to AWS services with this key. Other sources of keys are under Backends." run={create}>
            <Text path="name" label="Name" required wide />
            <Text path="accessKeyId" label="Access key ID" required wide />
            <Text path="secretAccessKey" label="Secret access key" required secret wide />
            <Text path="endpoints.*" label="Endpoint URL" placeholder="AWS" hint="Set it for an emulator or a private endpoint." wide />
          </ActionButton>
        </div>
      )}
    </Field>
  );
}
