// Controls that choose another document.
import { useAll, type DocumentOf, type KindName } from "../api/documents";
import { NEW, href } from "../lib/router";
import { Dropdown, type Option } from "../ui/basics";
import { Select, type SelectProps } from "./controls";
import { Field, useDraft, type FieldProps } from "./form";

interface ReferenceProps<K extends KindName> extends Omit<SelectProps, "options"> {
  kind: K;
  parent?: string[];
  option: (value: DocumentOf<K>) => Option;
}

export function Reference<K extends KindName>({ kind, parent, option, ...select }: ReferenceProps<K>) {
  const { data, error } = useAll(kind, parent);
  // A stored ARN stands for the document whose ID it ends with.
  const stored = useDraft().text(select.path);
  const resolve = (one: Option): Option => (typeof one !== "string" && stored.startsWith("arn:") && stored.endsWith(`/${one[0]}`) ? [stored, one[1]] : one);
  return <Select {...select} options={data?.map(option).map(resolve) ?? []} hint={error ? `Cannot load the choices: ${error.message}` : select.hint} />;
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

/** Returns the name of the function in an ARN or invocation URI. */
export function functionName(uri: string): string {
  return /:function:([^/]+)/.exec(uri)?.[1] ?? "";
}

/** Chooses a function, and stores the URI that invokes it. */
export function FunctionReference({ path, label = "Function" }: Partial<FieldProps> & Pick<FieldProps, "path">) {
  const { text, set } = useDraft();
  const functions = useAll("function").data;
  const account = useAll("account").data?.[0];
  const choose = (name: string) => {
    const region = account?.region ?? "us-east-1";
    const partition = region.startsWith("cn-") ? "aws-cn" : region.startsWith("us-gov-") ? "aws-us-gov" : "aws";
    const arn = `arn:${partition}:lambda:${region}:${account?.accountId ?? "000000000000"}:function:${name}`;
    set(path, `arn:${partition}:apigateway:${region}:lambda:path/2015-03-31/functions/${arn}/invocations`);
  };
  const options = functions?.flatMap((one) => [one.functionName, ...Object.keys(one.aliases).map((alias) => `${one.functionName}:${alias}`)]);
  const hint = functions?.length === 0 && <>There are no functions yet. <a href={href(["functions", NEW])}>Create a function</a></>;
  return (
    <Field path={path} label={label} hint={hint}>
      {(attributes) => <Dropdown {...attributes} required options={options ?? []} value={functionName(text(path)) || text(path)} onChange={choose} />}
    </Field>
  );
}
