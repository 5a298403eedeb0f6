/** The graph with its legend, and a heat map for native histograms. Of very many series only the first are drawn, until asked for more. */
import { formatCount } from "../../format.ts";
import type { MatrixSeries } from "./answers.ts";
import { onColoursChanged, seriesColour } from "./colours.ts";
import { button, element, nothingFound } from "./dom.ts";
import { Graph } from "./graph.ts";
import { type GraphData, graphData } from "./graph-data.ts";
import { HeatMap } from "./heat-map.ts";
import { pickLabels, seriesText, sortLabels } from "./labels.ts";
import { Legend } from "./legend.ts";
import type { Line } from "./pointed-value.ts";
import type { QueryWindow } from "./time-range.ts";

const DRAWN_AT_FIRST = 100;

interface Shown {
  readonly query: string;
  /** Those with floats. */
  readonly series: readonly MatrixSeries[];
  readonly histograms: readonly MatrixSeries[];
  readonly window: QueryWindow;
}

export class GraphView {
  readonly #place: HTMLElement;
  readonly #canvas = element("div", { className: "canvas" });
  readonly #note = element("p", { className: "soft" });
  readonly #graph: Graph;
  readonly #legend: Legend;
  readonly #heatMap: HeatMap;
  #shown: Shown | undefined;
  #drawnMax = DRAWN_AT_FIRST;
  /** Texts of series, so that they stay hidden when the graph refreshes itself. */
  #hidden: ReadonlySet<string> = new Set();

  constructor(place: HTMLElement, onZoom: (startMs: number, endMs: number) => void) {
    this.#place = place;
    this.#graph = new Graph(this.#canvas, {
      onZoom,
      onPoint: (index) => this.#legend.showValuesAt(index),
    });
    this.#heatMap = new HeatMap(onZoom);
    this.#legend = new Legend((hidden) => {
      this.#hidden = hidden;
      this.#graph.setShown(this.#lines().map(({ isShown }) => isShown));
    });
    this.#canvas.setAttribute("role", "img");
    onColoursChanged(() => this.#draw());
  }

  show(query: string, series: readonly MatrixSeries[], window: QueryWindow): void {
    if (this.#shown?.query !== query) {
      this.#hidden = new Set();
      this.#drawnMax = DRAWN_AT_FIRST;
    }
    const floats = series.filter(({ values }) => values !== undefined);
    const histograms = series.filter((one) => one.histograms !== undefined);
    this.#shown = { query, series: floats, histograms, window };
    this.#draw();
  }

  clear(): void {
    this.#shown = undefined;
    this.#graph.clear();
    this.#heatMap.clear();
    this.#place.replaceChildren();
  }

  #draw(): void {
    if (this.#shown === undefined) return;
    const { query, series, histograms, window } = this.#shown;
    const parts = [
      ...(series.length > 0 ? [this.#canvas, this.#note, this.#legend.element] : []),
      ...(histograms.length > 0 ? [this.#heatMap.element] : []),
    ];
    // In the page before they are drawn: a plot is as wide as its place.
    if (parts.length === 0) this.#place.replaceChildren(nothingFound());
    else if (parts.length !== this.#place.childElementCount || !parts.every(isInPage)) {
      this.#place.replaceChildren(...parts);
    }
    if (histograms.length === 0) this.#heatMap.clear();
    else this.#heatMap.show(query, histograms, window);
    if (series.length === 0) {
      this.#graph.clear();
      return;
    }
    const data: GraphData = graphData(series.slice(0, this.#drawnMax), window);
    const lines = this.#lines();
    this.#graph.draw(data, lines);
    this.#legend.show(lines, data.values);
    this.#canvas.ariaLabel = `Graph of ${lines.length} series. The table has the values.`;
    this.#sayWhatIsLeftOut();
  }

  #lines(): Line[] {
    const { query = "", series = [] } = this.#shown ?? {};
    const drawn = series.slice(0, this.#drawnMax);
    const { differing } = sortLabels(series.map(({ metric }) => metric));
    return drawn.map(({ metric }, index) => {
      const labels = pickLabels(metric, differing);
      const text = Object.keys(labels).length === 0 ? query : seriesText(labels);
      return {
        text,
        allLabels: seriesText(metric),
        colour: seriesColour(index),
        isShown: !this.#hidden.has(text),
      };
    });
  }

  #sayWhatIsLeftOut(): void {
    const count = this.#shown?.series.length ?? 0;
    this.#note.hidden = count <= this.#drawnMax;
    if (this.#note.hidden) return;
    this.#note.replaceChildren(
      `The first ${formatCount(this.#drawnMax)} of ${formatCount(count)} series are drawn. topk() and sum by () reduce the number. `,
      button("Draw all", () => {
        this.#drawnMax = count;
        this.#draw();
      }),
    );
  }
}

function isInPage(part: HTMLElement): boolean {
  return part.isConnected;
}
