// Edits an expression such as `method.request.header.Accept` as a location and a name.
import { Lock } from "lucide";
import { useId } from "preact/hooks";
import { Button, Dropdown, Icon } from "../ui/basics";
import { useForm } from "./form";

export interface Location {
  prefix: string;
  label: string;
  suffix?: string;
  /** The prefix is the whole expression. */
  nameless?: boolean;
  suggestions?: readonly string[];
}

const OTHER: Location = { prefix: "", label: "Expression" };

const compose = ({ prefix, suffix = "", nameless }: Location, name: string) => (nameless ? prefix : prefix + name + suffix);

export const emptyExpression = ([first = OTHER]: readonly Location[] = []) => compose(first, "");

function isAt(expression: string, { prefix, suffix = "", nameless }: Location): boolean {
  return nameless ? expression === prefix : expression.startsWith(prefix) && expression.slice(prefix.length).endsWith(suffix);
}

interface ExpressionProps {
  locations: readonly Location[];
  /** The accessible names of the two controls. */
  labels: [location: string, name: string];
  value: string;
  /** Blocks the form's submission. */
  problem?: string;
  invalid?: boolean;
  onChange: (value: string) => void;
}

export function Expression({ locations, labels, value, problem = "", invalid, onChange }: ExpressionProps) {
  const id = useId();
  const all = locations.some(({ prefix }) => !prefix) ? locations : [...locations, OTHER];
  const [location = OTHER] = all.filter((one) => isAt(value, one)).sort((a, b) => b.prefix.length - a.prefix.length);
  const name = value.slice(location.prefix.length, value.length - (location.suffix?.length ?? 0));
  // A complete expression that the user pastes selects its own location.
  const rename = (text: string) => onChange(!location.suffix && all.some((one) => one.prefix.includes("request.") && isAt(text, one)) ? text : compose(location, text));
  const relocate = (label: string) => onChange(compose(all.find((one) => one.label === label) ?? OTHER, name));
  return (
    <div class="expression" ref={(element) => element?.querySelector("select")?.setCustomValidity(problem)}>
      <Dropdown aria-label={labels[0]} options={all.map(({ label }) => label)} value={location.label} onChange={relocate} />
      <input
        aria-label={labels[1]}
        aria-invalid={invalid}
        list={id}
        hidden={location.nameless}
        placeholder={location.suffix || !location.prefix ? "Value" : "Name"}
        spellcheck={false}
        required={location.prefix.endsWith(".")}
        value={name}
        onInput={(event) => rename(event.currentTarget.value)}
      />
      <datalist id={id}>{location.suggestions?.map((option) => <option value={option} />)}</datalist>
    </div>
  );
}

export const isSealed = (value: unknown) => /^sealed:\S{20,}$/.test(String(value));

/** Stands for a value that the cluster has encrypted. */
export function SealedValue({ onReplace }: { onReplace: () => void }) {
  return <div class="row"><Icon shape={Lock} /><span>Encrypted</span>{!useForm().readOnly && <Button onClick={onReplace}>Replace</Button>}</div>;
}
