import { Messages, useDraft, useErrors, type FieldProps } from "./form";

/** A list of names, with a checkbox for each of `choices`. A stored name that is no longer a choice is listed too. */
export function NameList({ path, label, hint, choices }: FieldProps & { choices: string[] }) {
  const { get, set } = useDraft();
  const stored = get(path);
  const selected = Array.isArray(stored) ? stored.map(String) : [];
  const toggle = (name: string) => {
    const next = selected.includes(name) ? selected.filter((other) => other !== name) : [...selected, name];
    set(path, next.length > 0 ? next : undefined);
  };
  return (
    <fieldset class="group wide">
      <legend>{label}</legend>
      <Messages errors={useErrors(path, "below")} hint={hint} />
      <div class="scroll">
        {[...new Set([...choices, ...selected])].map((name) => <label key={name} class="row"><input type="checkbox" checked={selected.includes(name)} onChange={() => toggle(name)} />{name}</label>)}
      </div>
    </fieldset>
  );
}
