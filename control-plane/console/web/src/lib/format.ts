type Numeric = number | bigint;

/** Shown in place of a value that is not set. */
export const NONE = "–";

const numbers = new Intl.NumberFormat(undefined, { maximumFractionDigits: 2 });
const dates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
const timestamps = new Intl.DateTimeFormat(undefined, { dateStyle: "short", timeStyle: "medium", hourCycle: "h23" });

export function count(value: Numeric | undefined): string {
  return value === undefined ? NONE : numbers.format(value);
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function percent(part: Numeric | undefined, whole: Numeric | undefined): string {
  return whole ? `${count((100 * Number(part ?? 0)) / Number(whole))}%` : NONE;
}

export function milliseconds(value: number | undefined): string {
  return value === undefined ? NONE : `${count(value >= 100 ? Math.round(value) : value)} ms`;
}

export function microseconds(value: bigint | undefined): string {
  return milliseconds(value === undefined ? undefined : Number(value) / 1000);
}

export function date(unixSeconds: Numeric | undefined): string {
  return unixSeconds ? dates.format(Number(unixSeconds) * 1000) : NONE;
}

export function timestamp(unixMs: Numeric | undefined): string {
  return unixMs ? timestamps.format(Number(unixMs)) : NONE;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Indents a JSON text, unless that would change a number in it. Any other text is returned unchanged. */
export function indented(text: string): string {
  try {
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value).replace(/\s/g, "") === text.replace(/\s/g, "") ? JSON.stringify(value, null, 2) : text;
  } catch {
    return text;
  }
}
