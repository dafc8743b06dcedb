import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { count, NONE, timestamp } from "../lib/format";
import { useStore } from "../lib/store";
import { paletteVersion } from "../lib/theme";
import type { Tone } from "./basics";

export interface Series {
  label: string;
  tone: Exclude<Tone, "neutral">;
  /** `null` is a gap. */
  values: (number | null)[];
}

interface ChartProps {
  label: string;
  /** Unix seconds. */
  times: number[];
  series: Series[];
  /** Draws one bar per day, in UTC. */
  daily?: boolean;
}

const HEIGHT = 190;
const DAY_SECONDS = 86_400;
const compact = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 3 });
const days = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric", timeZone: "UTC" });
const localDays = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "short", hourCycle: "h23" });

/** A canvas needs the colour that a design token has in the current theme. */
function colour(element: HTMLElement, token: string, alpha = 1): string {
  element.style.color = `var(--${token})`;
  const value = getComputedStyle(element).color.replace(/^rgb\((.*)\)$/, `rgba($1, ${alpha})`);
  element.style.color = "";
  return value;
}

function options(element: HTMLElement, { series, daily }: ChartProps): uPlot.Options {
  const axis = { stroke: colour(element, "text-muted"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
  const tick = (seconds: number, step: number) => (daily ? days : step >= DAY_SECONDS ? localDays : clock).format(seconds * 1000);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [10, 16, 0, 0],
    cursor: { y: false, drag: { x: false } },
    tzDate: (seconds) => (daily ? uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC") : new Date(seconds * 1000)),
    scales: {
      x: { range: (_, min, max) => (daily ? [min - DAY_SECONDS / 2, max + DAY_SECONDS / 2] : [min, max]) },
      y: { range: (_, __, max) => [0, max ? max * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 28, space: 70, grid: { show: false }, values: (_, splits, __, ___, step) => splits.map((split) => tick(split, step)) },
      { ...axis, size: 46, grid: { stroke: colour(element, "border"), width: 1 }, values: (_, splits) => splits.map((split) => compact.format(split)) },
    ],
    series: [
      { label: daily ? "Day" : "Time", value: (_, seconds) => (seconds ? (daily ? days.format(seconds * 1000) : timestamp(seconds * 1000)) : NONE) },
      ...series.map(({ label, tone }): uPlot.Series => ({
        label,
        stroke: colour(element, tone),
        fill: series.length === 1 ? colour(element, tone, daily ? 0.7 : 0.12) : undefined,
        width: daily ? 0 : 1.5,
        paths: daily ? uPlot.paths.bars?.({ size: [0.7, 40] }) : undefined,
        // A value between two gaps has no line, so it needs a point.
        points: { show: false, size: 4, fill: colour(element, tone), filter: daily ? undefined : isolatedPoints },
        value: (_, value) => count(value ?? undefined),
      })),
    ],
  };
}

function isolatedPoints(plot: uPlot, seriesIndex: number): number[] {
  const values = Array.from(plot.data[seriesIndex] ?? []);
  return values.flatMap((value, index) => (value !== null && values[index - 1] == null && values[index + 1] == null ? [index] : []));
}

export function Chart(props: ChartProps) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const data: uPlot.AlignedData = [props.times, ...props.series.map((series) => series.values)];
  useLayoutEffect(() => {
    const target = element.current;
    if (!target) return;
    const created = (plot.current = new uPlot(options(target, props), data, target));
    const observer = new ResizeObserver(() => created.setSize({ width: target.clientWidth, height: HEIGHT }));
    observer.observe(target);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [useStore(paletteVersion), props.series.map((series) => series.label).join()]);
  useLayoutEffect(() => plot.current?.setData(data), [props.times, props.series]);
  return <div ref={element} class="chart" role="img" aria-label={props.label} />;
}
