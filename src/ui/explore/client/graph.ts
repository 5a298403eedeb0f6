/** Lines over time, drawn by uPlot. Dragging chooses a time, pointing shows the nearest line and its value. */

import uPlot from "uplot";
import { drawable, type GraphData, lonePoints } from "./graph-data.ts";
import { formatValue } from "./numbers.ts";
import { axisStyle, dragToZoom, plotSize, timeAxis, timeBounds, valueAxisWidth } from "./plot.ts";
import { type Line, PointedValue } from "./pointed-value.ts";

export interface GraphEvents {
  readonly onZoom: (startMs: number, endMs: number) => void;
  /** Index on the time axis; undefined when nothing is pointed at. */
  readonly onPoint: (index: number | undefined) => void;
  readonly onDraw: (plot: uPlot) => void;
}

/** As far from a line as it is still taken to be meant. */
const NEAR_PX = 40;

const DIMMED_MAX = 100;

export class Graph {
  readonly #place: HTMLElement;
  readonly #events: GraphEvents;
  readonly #pointed = new PointedValue();
  #plot: uPlot | undefined;
  #lines: readonly Line[] = [];
  #times: readonly number[] = [];

  constructor(place: HTMLElement, events: GraphEvents) {
    this.#place = place;
    this.#events = events;
    new ResizeObserver(() => this.#plot?.setSize(plotSize(place))).observe(place);
  }

  /** A graph that refreshes itself stays as it is, with whoever points at it, and gets other data. */
  draw(data: GraphData, lines: readonly Line[]): void {
    const columns: uPlot.AlignedData = [data.times as number[], ...data.values.map(drawable)];
    const isSame = areAlike(this.#lines, lines);
    this.#lines = lines;
    this.#times = data.times;
    this.#pointed.prepare(data, lines);
    if (this.#plot !== undefined && isSame) {
      this.#plot.setData(columns);
      return;
    }
    this.#plot?.destroy();
    this.#plot = new uPlot(this.#options(), columns, this.#place);
  }

  clear(): void {
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  setShown(shown: readonly boolean[]): void {
    const plot = this.#plot;
    this.#lines = this.#lines.map((line, index) => ({ ...line, isShown: shown[index] === true }));
    plot?.batch(() => {
      for (const [index, show] of shown.entries()) plot.setSeries(index + 1, { show });
    });
  }

  #options(): uPlot.Options {
    const zoom = dragToZoom(this.#events.onZoom);
    return {
      ...plotSize(this.#place),
      legend: { show: false },
      padding: [12, 12, 0, 0],
      scales: { x: { range: () => timeBounds(this.#times) } },
      axes: [timeAxis(), { ...axisStyle(), size: valueAxisWidth, values: valueTexts }],
      series: [{}, ...this.#lines.map(lineOptions)],
      // Dimming the others draws all lines again at each move from one to the next.
      focus: { alpha: this.#lines.length > DIMMED_MAX ? 1 : 0.25 },
      cursor: { ...zoom.cursor, focus: { prox: NEAR_PX }, points: { size: 8, one: true } },
      hooks: {
        ready: [(plot) => plot.over.append(this.#pointed.element)],
        draw: [this.#events.onDraw],
        setSelect: [zoom.onSelect],
        setSeries: [(_plot, index) => this.#pointed.chooseLine(index === null ? -1 : index - 1)],
        setCursor: [(plot) => this.#point(plot)],
      },
    };
  }

  #point({ cursor, over }: uPlot): void {
    const { idx, left = -1, top = -1 } = cursor;
    this.#events.onPoint(idx ?? undefined);
    this.#pointed.show(idx ?? -1, { left, top, width: over.clientWidth });
  }
}

function areAlike(some: readonly Line[], others: readonly Line[]): boolean {
  return (
    some.length === others.length &&
    some.every((line, index) => {
      const other = others[index];
      return (
        line.text === other?.text && line.colour === other.colour && line.isShown === other.isShown
      );
    })
  );
}

function lineOptions({ text, colour, isShown }: Line): uPlot.Series {
  return {
    label: text,
    stroke: colour,
    width: 1.5,
    show: isShown,
    spanGaps: false,
    points: {
      size: 5,
      fill: colour,
      // Only where a line would show nothing.
      show: true,
      filter: (plot, seriesIndex) => lonePoints(plot.data[seriesIndex] as (number | null)[]),
    },
  };
}

/** As many digits as tell neighbours apart. */
function valueTexts(
  _plot: uPlot,
  splits: number[],
  _axis: number,
  _space: number,
  step: number,
): string[] {
  const largest = Math.max(...splits.map(Math.abs));
  const digits = Math.min(15, Math.max(3, Math.ceil(Math.log10(largest / step)) + 1));
  return splits.map((value) => formatValue(value, digits));
}
