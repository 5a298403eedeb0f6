/** The size, axes and zooming that the graph and the heat map share. */
import type uPlot from "uplot";
import { pageColour } from "./colours.ts";
import { axisTimes } from "./time-texts.ts";

const HEIGHT_PX = 380;
const HEIGHT_NARROW_PX = 280;
const NARROW_PX = 600;
/** A drag shorter than this was a click. */
const DRAG_MIN_PX = 6;

export function plotSize({ clientWidth: width }: HTMLElement): { width: number; height: number } {
  return { width, height: width < NARROW_PX ? HEIGHT_NARROW_PX : HEIGHT_PX };
}

export function axisStyle(): uPlot.Axis {
  return {
    stroke: pageColour("--soft"),
    font: "12px system-ui, sans-serif",
    grid: { stroke: pageColour("--line"), width: 1 },
    ticks: { show: false },
  };
}

export function timeAxis(): uPlot.Axis {
  return {
    ...axisStyle(),
    gap: 8,
    space: 70,
    values: (_plot, splits, _axis, _space, stepS) => axisTimes(splits, stepS),
  };
}

/** The whole requested range, also where it has no samples. */
export function timeBounds(times: readonly number[]): [first: number, last: number] {
  const first = times[0] ?? 0;
  return [first, Math.max(times.at(-1) ?? first, first + 1)];
}

export function valueAxisWidth(_plot: uPlot, texts: string[] | null): number {
  const longest = Math.max(0, ...(texts ?? []).map(({ length }) => length));
  return 18 + 7 * longest;
}

export function dragToZoom(onZoom: (startMs: number, endMs: number) => void): {
  readonly cursor: uPlot.Cursor;
  readonly onSelect: (plot: uPlot) => void;
} {
  return {
    cursor: {
      y: false,
      drag: { x: true, y: false, setScale: false, dist: DRAG_MIN_PX },
      bind: { dblclick: () => null },
    },
    onSelect: (plot) => {
      const { left, width } = plot.select;
      if (width < DRAG_MIN_PX) return;
      const timeMs = (px: number): number => plot.posToVal(px, "x") * 1000;
      onZoom(timeMs(left), timeMs(left + width));
    },
  };
}
