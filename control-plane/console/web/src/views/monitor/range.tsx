// The time range of metrics, errors and logs. It is stored in the URL.
import { useState } from "preact/hooks";
import { localDateTime, timeZone, timestamp } from "../../lib/format";
import { href, navigate, setParameters, useRoute } from "../../lib/router";
import { Button, Segmented } from "../../ui/basics";
import { Dialog } from "../../ui/dialog";

export interface Range {
  label: string;
  spanSeconds: number;
  /** Unix seconds. Absent if the range ends now. */
  end?: number;
  periodSeconds: number;
  periodName: string;
  /** The query parameters that select this range in another view. */
  parameters: Record<string, string>;
}

const [HOUR, DAY] = [3600, 86_400];
const CUSTOM = "Custom";
const PRESETS = new Map([["15m", 900], ["1h", HOUR], ["24h", DAY], ["7d", 7 * DAY]]);
const POINTS_MAX = 120;
const SPAN_MAX = 455 * DAY;
/** Each period, with the age up to which the cluster retains its resolution. */
const PERIODS: [seconds: number, name: string, retained: number][] = [
  [10, "10 seconds", HOUR - 300],
  [60, "minute", 14 * DAY],
  [300, "5 minutes", 62 * DAY],
  [900, "15 minutes", 62 * DAY],
  [HOUR, "hour", Infinity],
  [2 * HOUR, "2 hours", Infinity],
  [6 * HOUR, "6 hours", Infinity],
];

const now = () => Math.floor(Date.now() / 1000);

function period(spanSeconds: number, age: number) {
  const [periodSeconds, periodName] = PERIODS.find(([seconds, , retained]) => spanSeconds / seconds <= POINTS_MAX && age <= retained) ?? [DAY, "day"];
  return { spanSeconds, periodSeconds, periodName };
}

function rangeError(from: number, to: number): string | undefined {
  if (!Number.isInteger(from) || !Number.isInteger(to) || from <= 0) return "Enter a start and an end.";
  if (from >= to) return "The end must be after the start.";
  if (from > now()) return "The start must be in the past.";
  return to - from > SPAN_MAX ? "The range can be at most 15 months long." : undefined;
}

export function useRange(): Range {
  const { query } = useRoute();
  const [from, to] = [Number(query.get("from")), Number(query.get("to"))];
  if (!rangeError(from, to)) return { label: CUSTOM, end: to, ...period(to - from, now() - from), parameters: { from: String(from), to: String(to) } };
  const label = query.get("range") ?? "";
  const span = PRESETS.get(label);
  return span ? { label, ...period(span, span), parameters: { range: label } } : { label: "1h", ...period(HOUR, HOUR), parameters: {} };
}

/** Returns the part of a range from `sinceMs` on, with a period that suits its length. */
export function since(range: Range, sinceMs: number): Range {
  const span = Math.max(1, (range.end ?? now()) - Math.floor(sinceMs / 1000));
  return span < range.spanSeconds ? { ...range, ...period(span, now() - sinceMs / 1000) } : range;
}

/** Returns the range in Unix milliseconds. Without `toMs`, the cluster uses its own clock. */
export function bounds({ end, spanSeconds }: Range): { fromMs: bigint; toMs?: bigint } {
  return { fromMs: BigInt(((end ?? now()) - spanSeconds) * 1000), toMs: end === undefined ? undefined : BigInt(end * 1000) };
}

/** Returns a function that selects a range of Unix seconds. The browser's Back button undoes it. */
export function useZoom(): (from: number, to: number) => void {
  const { path, query } = useRoute();
  return (from, to) => navigate(href(path, { ...Object.fromEntries(query), range: "", from: String(Math.floor(from)), to: String(Math.ceil(to)) }));
}

function CustomRange({ onClose }: { onClose: () => void }) {
  const { end = now() + 60, spanSeconds } = useRange();
  const text = (seconds: number) => localDateTime(seconds * 1000).slice(0, 16).replace(" ", "T");
  const [values, setValues] = useState({ From: text(end - spanSeconds), To: text(end) });
  const [from, to] = [Date.parse(values.From) / 1000, Date.parse(values.To) / 1000];
  const error = rangeError(from, to);
  const zoom = useZoom();
  const submit = (event: Event) => {
    event.preventDefault();
    zoom(from, to);
    onClose();
  };
  return (
    <Dialog title="Custom time range" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        {Object.entries(values).map(([label, value]) => (
          <div class="field">
            <label for={`range-${label}`}>{label}</label>
            <input id={`range-${label}`} type="datetime-local" value={value} onInput={(event) => setValues({ ...values, [label]: event.currentTarget.value })} />
          </div>
        ))}
        <p class={error ? "field-error" : "hint"} role="status">{error ?? `Times are in ${timeZone(from * 1000)}. You can also drag across a chart.`}</p>
        <div class="row end"><Button onClick={onClose}>Cancel</Button><Button submit variant="primary" disabled={Boolean(error)}>Apply</Button></div>
      </form>
    </Dialog>
  );
}

export function RangePicker() {
  const { label, end, spanSeconds } = useRange();
  const [isEditing, setEditing] = useState(false);
  const choose = (range: string) => (range === CUSTOM ? setEditing(true) : setParameters({ range, from: "", to: "" }));
  return (
    <div class="row range">
      {end && <span class="hint">{localDateTime((end - spanSeconds) * 1000)} to {timestamp(end * 1000)}</span>}
      <Segmented label="Time range" options={[...PRESETS.keys(), CUSTOM]} value={label} onChange={choose} />
      {isEditing && <CustomRange onClose={() => setEditing(false)} />}
    </div>
  );
}
