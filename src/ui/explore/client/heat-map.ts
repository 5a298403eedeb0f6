/** The buckets of one histogram series over time, with a menu to choose among several. */
import uPlot from "uplot";
import type { MatrixSeries } from "./answers.ts";
import { seriesColour } from "./colours.ts";
import { element } from "./dom.ts";
import { ExemplarMarkers } from "./exemplar-markers.ts";
import { type FoundExemplars, markersOf, NO_EXEMPLARS } from "./exemplars.ts";
import { boundPosition, bucketText, type HeatMapData, heatMapData } from "./histograms.ts";
import { formatValue, roundedText } from "./numbers.ts";
import { axisStyle, dragToZoom, plotSize, timeAxis, timeBounds, valueAxisWidth } from "./plot.ts";
import type { QueryWindow } from "./time-range.ts";
import { timeText } from "./time-texts.ts";

/** So that a bucket with one observation can be told from an empty one. */
const OPACITY_MIN = 0.12;
const TICKS_MAX = 10;

/** With the position of its query's box. */
type Series = MatrixSeries & { readonly at: number };

export class HeatMap {
  readonly #menu = element("select");
  readonly #canvas = element("div", { className: "canvas" });
  readonly #scale = element("span", { className: "heat-scale" });
  readonly #pointed = element("span");
  readonly #markers: ExemplarMarkers;
  readonly element: HTMLElement;
  readonly #onZoom: (startMs: number, endMs: number) => void;
  #shown: { readonly series: readonly Series[]; readonly window: QueryWindow } | undefined;
  #plot: uPlot | undefined;
  #exemplars = NO_EXEMPLARS;

  constructor(onZoom: (startMs: number, endMs: number) => void, traceUrl: string) {
    this.#onZoom = onZoom;
    this.#markers = new ExemplarMarkers(this.#canvas, traceUrl);
    this.element = element(
      "div",
      { className: "heat-map" },
      element("label", {}, "Histogram ", this.#menu),
      this.#markers.element,
      element("p", { className: "soft" }, this.#scale, this.#pointed),
    );
    this.#canvas.setAttribute("role", "img");
    this.#menu.addEventListener("change", () => this.#draw());
    new ResizeObserver(() => this.#plot?.setSize(plotSize(this.#canvas))).observe(this.#canvas);
  }

  /** The chosen series stays chosen across a refresh. */
  show(series: readonly Series[], texts: readonly string[], window: QueryWindow): void {
    const before = [...this.#menu.options].map(({ value }) => value);
    if (before.join("\n") !== texts.join("\n")) {
      const chosen = this.#menu.value;
      this.#menu.replaceChildren();
      for (const value of texts) this.#menu.add(element("option", { value, textContent: value }));
      this.#menu.selectedIndex = Math.max(0, texts.indexOf(chosen));
    }
    this.#shown = { series, window };
    this.#draw();
  }

  showExemplars(found: FoundExemplars): void {
    this.#exemplars = found;
    const chosen = this.#shown?.series[this.#menu.selectedIndex];
    const drawn = chosen === undefined ? [] : [{ ...chosen, colour: seriesColour(1) }];
    this.#markers.show(markersOf(found, drawn));
  }

  clear(): void {
    this.#plot?.destroy();
    this.#plot = undefined;
    this.#shown = undefined;
  }

  #draw(): void {
    if (this.#shown === undefined) return;
    const { series, window } = this.#shown;
    const data = heatMapData(series[this.#menu.selectedIndex]?.histograms ?? [], window);
    const ramp = element("span", { className: "ramp" });
    const colour = seriesColour(0);
    ramp.style.background = `linear-gradient(to right, ${colour}1f, ${colour})`;
    if (data.bounds.length === 0) this.#scale.replaceChildren("All buckets are empty.");
    else this.#scale.replaceChildren("0", ramp, `${formatValue(data.countMax)} per bucket`);
    this.#canvas.ariaLabel = `Heat map of ${this.#menu.value}. The table has the buckets.`;
    this.showExemplars(this.#exemplars);
    this.#plot?.destroy();
    const columns: uPlot.AlignedData = [[...data.times], data.times.map(() => 0)];
    this.#plot = new uPlot(this.#options(data, window.stepMs / 1000), columns, this.#canvas);
  }

  #options(data: HeatMapData, stepS: number): uPlot.Options {
    const { times, bounds } = data;
    const every = Math.ceil(bounds.length / TICKS_MAX);
    const zoom = dragToZoom(this.#onZoom);
    return {
      ...plotSize(this.#canvas),
      legend: { show: false },
      padding: [12, 12, 0, 0],
      scales: {
        x: { range: () => timeBounds(times) },
        y: { range: () => [0, Math.max(1, bounds.length - 1)] },
      },
      axes: [
        timeAxis(),
        {
          ...axisStyle(),
          size: valueAxisWidth,
          splits: () => [...bounds.keys()].filter((position) => position % every === 0),
          values: (_plot, positions) => positions.map((at) => formatValue(bounds[at] ?? 0, 3)),
        },
      ],
      series: [{}, { paths: () => null, points: { show: false } }],
      cursor: { ...zoom.cursor, points: { show: false } },
      hooks: {
        draw: [
          (plot) => drawCells(plot, data, stepS),
          (plot) => this.#markers.follow(plot, (value) => boundPosition(bounds, value)),
        ],
        setSelect: [zoom.onSelect],
        setCursor: [(plot) => this.#point(plot, data)],
      },
    };
  }

  #point(plot: uPlot, { times, cells }: HeatMapData): void {
    const { idx, top = -1 } = plot.cursor;
    const position = plot.posToVal(top, "y");
    const cell = cells[idx ?? -1]?.find(({ from, to }) => from <= position && position < to);
    const time = timeText((times[idx ?? 0] ?? 0) * 1000);
    this.#pointed.textContent =
      cell === undefined
        ? ""
        : `${time}: ${roundedText(cell.bucket[3])} in ${bucketText(cell.bucket)}`;
  }
}

function drawCells(plot: uPlot, { times, cells }: HeatMapData, stepS: number): void {
  const { ctx, bbox } = plot;
  const pixel = (value: number, scale: string): number =>
    Math.round(plot.valToPos(value, scale, true));
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  ctx.fillStyle = seriesColour(0);
  for (const [index, timeS] of times.entries()) {
    // Halfway to its neighbours: the last one may be nearer than a step.
    const left = pixel((timeS + (times[index - 1] ?? timeS - stepS)) / 2, "x");
    const width = Math.max(1, pixel((timeS + (times[index + 1] ?? timeS + stepS)) / 2, "x") - left);
    for (const { from, to, share } of cells[index] ?? []) {
      const top = pixel(to, "y");
      ctx.globalAlpha = OPACITY_MIN + (1 - OPACITY_MIN) * share;
      ctx.fillRect(left, top, width, Math.max(1, pixel(from, "y") - top));
    }
  }
  ctx.restore();
}
