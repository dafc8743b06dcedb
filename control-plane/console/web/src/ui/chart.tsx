import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { count, localDateTime, NONE, timestamp } from "../lib/format";
import { useStore } from "../lib/store";
import { paletteVersion } from "../lib/theme";
import type { Tone } from "./basics";

export interface Series {
  label: string;
  tone: Exclude<Tone, "neutral"> | "chart-amber" | "chart-red";
  dashed?: boolean;
  /** `null` is a gap. */
  values: (number | null)[];
}

/** A deployment, drawn as a vertical line. `time` is in Unix seconds. */
export interface Mark {
  time: number;
  label: string;
}

interface ChartProps {
  label: string;
  /** Unix seconds. */
  times: number[];
  series: Series[];
  /** Draws one bar per day, in UTC. */
  daily?: boolean;
  /** Draws counts as stacked bars, with the first series at the bottom. */
  stacked?: boolean;
  marks?: Mark[];
  /** The target of a click. */
  href?: string;
  /** Receives the range of Unix seconds that the user has dragged across. */
  onZoom?: (from: number, to: number) => void;
}

const HEIGHT = 190;
const DAY_SECONDS = 86_400;
const compact = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 3 });
const WHOLE_STEPS = Array.from({ length: 13 }, (_, exponent) => [1, 2, 5].map((digit) => digit * 10 ** exponent)).flat();
const DRAG_PIXELS_MIN = 6;
/** Marks that are closer than this are drawn as one. */
const MARK_PIXELS_MIN = 24;
const MARK_LABELS_MAX = 10;

const utcDay = (seconds: number) => new Date(seconds * 1000).toISOString().slice(0, 10);
const periodOf = ([first = 0, second = first + 1]: number[]) => second - first;

function visibleMarks({ marks = [], times }: ChartProps): Mark[] {
  return marks.filter(({ time }) => time >= (times[0] ?? 0) && time <= (times.at(-1) ?? 0) + periodOf(times));
}

function drawMarks(plot: uPlot, props: ChartProps): void {
  plot.over.querySelectorAll(".chart-mark").forEach((mark) => mark.remove());
  // Each group is drawn at its newest mark.
  const groups: { left: number; labels: string[] }[] = [];
  for (const { time, label } of visibleMarks(props).sort((a, b) => b.time - a.time)) {
    const [left, previous, text] = [plot.valToPos(time, "x"), groups.at(-1), `${label}\n${timestamp(time * 1000)}`];
    if (previous && previous.left - left < MARK_PIXELS_MIN) previous.labels.push(text);
    else groups.push({ left, labels: [text] });
  }
  for (const { left, labels } of groups) {
    const more = labels.length > MARK_LABELS_MAX ? [`and ${labels.length - MARK_LABELS_MAX} more`] : [];
    const mark = Object.assign(document.createElement("div"), { className: "chart-mark", title: [...labels.slice(0, MARK_LABELS_MAX), ...more].join("\n") });
    if (labels.length > 1) mark.dataset.count = String(labels.length);
    mark.style.left = `${left}px`;
    plot.over.append(mark);
  }
}

/** Returns the series in drawing order, with their heights. The lower parts of a stacked bar are drawn over its total. */
function layers({ series, stacked }: ChartProps): (Series & { heights: Series["values"] })[] {
  if (!stacked) return series.map((one) => ({ ...one, heights: one.values }));
  const height = (level: number, index: number) => series.slice(0, level + 1).reduce((total, { values }) => total + (values[index] ?? 0), 0);
  return series.map((one, level) => ({ ...one, heights: one.values.map((_, index) => height(level, index)) })).reverse();
}

/** A canvas needs the colour that a design token has in the current theme. */
function colour(element: HTMLElement, token: string, alpha = 1): string {
  element.style.color = `var(--${token})`;
  const value = getComputedStyle(element).color.replace(/^rgb\((.*)\)$/, `rgba($1, ${alpha})`);
  element.style.color = "";
  return value;
}

function options(element: HTMLElement, latest: { current: ChartProps }): uPlot.Options {
  const { series, daily, stacked, onZoom } = latest.current;
  const hasBars = daily || stacked;
  const zoom = (plot: uPlot) => {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width >= DRAG_PIXELS_MIN) latest.current.onZoom?.(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
  };
  const axis = { stroke: colour(element, "text-muted"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
  const tick = (seconds: number, step: number) => {
    const local = localDateTime(seconds * 1000);
    return daily ? utcDay(seconds) : step >= DAY_SECONDS ? local.slice(0, 10) : local.slice(11, step < 60 ? 19 : 16);
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [10, 16, 0, 0],
    cursor: { y: false, drag: { x: Boolean(onZoom), setScale: false, dist: DRAG_PIXELS_MIN } },
    hooks: { setSelect: [zoom], draw: [(plot) => drawMarks(plot, latest.current)] },
    tzDate: (seconds) => (daily ? uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC") : new Date(seconds * 1000)),
    scales: {
      x: { range: (_, min, max) => (daily ? [min - DAY_SECONDS / 2, max + DAY_SECONDS / 2] : [min, max + periodOf(latest.current.times)]) },
      y: { range: (_, __, max) => [0, max ? max * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 28, space: 70, grid: { show: false }, values: (_, splits, __, ___, step) => splits.map((split) => tick(split, step)) },
      { ...axis, size: 46, ...(hasBars && { incrs: WHOLE_STEPS }), grid: { stroke: colour(element, "border"), width: 1 }, values: (_, splits) => splits.map((split) => compact.format(split)) },
    ],
    series: [
      { label: daily ? "Day" : "Time", value: (_, seconds) => (seconds ? (daily ? utcDay(seconds) : timestamp(seconds * 1000)) : NONE) },
      ...layers(latest.current).map(({ label, tone, dashed }, position): uPlot.Series => ({
        label,
        stroke: colour(element, tone),
        fill: hasBars ? colour(element, tone) : series.length === 1 ? colour(element, tone, 0.12) : undefined,
        width: hasBars ? 0 : 1.5,
        dash: dashed ? [6, 4] : undefined,
        paths: hasBars ? uPlot.paths.bars?.({ size: [0.8, 40], align: daily ? 0 : 1 }) : undefined,
        // A value between two gaps has no line, so it needs a point.
        points: { show: false, size: 4, fill: colour(element, tone), filter: hasBars ? undefined : isolatedPoints },
        value: (_, __, ___, index) => count(layers(latest.current)[position]?.values[index ?? -1] ?? undefined),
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
  const latest = useRef(props);
  latest.current = props;
  const data: uPlot.AlignedData = [props.times, ...layers(props).map((layer) => layer.heights)];
  useLayoutEffect(() => {
    const target = element.current;
    if (!target) return;
    const created = (plot.current = new uPlot(options(target, latest), data, target));
    // uPlot suppresses the click that ends a drag.
    created.over.addEventListener("click", () => latest.current.href && location.assign(latest.current.href));
    const observer = new ResizeObserver(() => created.setSize({ width: target.clientWidth, height: HEIGHT }));
    observer.observe(target);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [useStore(paletteVersion), props.series.map((series) => series.label).join()]);
  useLayoutEffect(() => plot.current?.setData(data), [props.times, props.series]);
  const marks = visibleMarks(props).map(({ label, time }) => `${label}, ${timestamp(time * 1000)}`);
  return <div ref={element} class={`chart ${props.href ? "linked" : ""} ${marks.length > 0 ? "marked" : ""}`} role="img" aria-label={props.label} aria-description={marks.join("; ")} />;
}
