type Numeric = number | bigint;

/** Shown in place of a value that is not set. */
export const NONE = "–";

const numbers = new Intl.NumberFormat(undefined, { maximumFractionDigits: 2 });
const zones = new Intl.DateTimeFormat(undefined, { timeZoneName: "short" });

const PHASES: Record<string, string> = {
  gateway: "Request parsing",
  resolve: "Stage lookup",
  waf: "Web ACL",
  route: "Routing",
  guard: "Shared rate limits",
  authorize: "Authorization",
  admit: "Usage plan limits",
  validate: "Request validation",
  map_request: "Integration request",
  integrate: "Backend call",
  map_response: "Integration response",
};

/** Returns the display name of a phase of the request pipeline. */
export function phaseName(phase: string): string {
  return PHASES[phase] ?? capitalize(phase);
}

export function isRequestId(text: string): boolean {
  return /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(text);
}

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

/** Formats a time as `2026-12-27 00:15:46`, in the browser's time zone. */
export function localDateTime(unixMs: number): string {
  return new Date(unixMs - new Date(unixMs).getTimezoneOffset() * 60_000).toISOString().replace(/T(.*)\..*/, " $1");
}

export function timeZone(unixMs: number): string {
  return zones.formatToParts(unixMs).find((part) => part.type === "timeZoneName")?.value ?? "";
}

/** Like `timestamp`, without the seconds. */
export function date(unixSeconds: Numeric | undefined): string {
  return timestamp(Number(unixSeconds ?? 0) * 1000).replace(/:\d\d /, " ");
}

export function timestamp(unixMs: Numeric | undefined): string {
  return unixMs ? `${localDateTime(Number(unixMs))} ${timeZone(Number(unixMs))}` : NONE;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Joins log messages. As on AWS, a message of several lines, such as a traceback, separates them with carriage returns. */
export function logText(messages: string[]): string {
  return messages.join("\n").replace(/\r\n?/g, "\n");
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
