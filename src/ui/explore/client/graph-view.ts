/** The graph with its legend, and a heat map for native histograms. Of very many series only the first are drawn, until asked for more. */
import { formatCount } from "../../format.ts";
import type { MatrixSeries } from "./answers.ts";
import { onColoursChanged, seriesColour } from "./colours.ts";
import { button, element, nothingFound, setChildren } from "./dom.ts";
import { ExemplarMarkers } from "./exemplar-markers.ts";
import { type DrawnSeries, type FoundExemplars, markersOf, NO_EXEMPLARS } from "./exemplars.ts";
import { Graph } from "./graph.ts";
import { type GraphData, graphData } from "./graph-data.ts";
import { HeatMap } from "./heat-map.ts";
import { pickLabels, seriesText, sortLabels } from "./labels.ts";
import { Legend } from "./legend.ts";
import type { NamedQuery } from "./page-state.ts";
import type { Line } from "./pointed-value.ts";
import { seriesCountText } from "./statistics.ts";
import type { QueryWindow } from "./time-range.ts";

const DRAWN_AT_FIRST = 100;

export interface QuerySeries extends NamedQuery {
  readonly series: readonly MatrixSeries[];
  readonly isCut: boolean;
}

interface Shown {
  /** Stays the same while the queries do. */
  readonly key: string;
  readonly tenant: string;
  /** Those with floats. */
  readonly floats: readonly QuerySeries[];
  readonly histograms: readonly QuerySeries[];
  readonly window: QueryWindow;
}

export class GraphView {
  readonly #place: HTMLElement;
  readonly #canvas = element("div", { className: "canvas" });
  readonly #note = element("p", { className: "soft" });
  readonly #exemplarNote = element("p", { className: "soft", hidden: true });
  readonly #markers: ExemplarMarkers;
  readonly #graph: Graph;
  readonly #legend: Legend;
  readonly #heatMap: HeatMap;
  #shown: Shown | undefined;
  #exemplars = NO_EXEMPLARS;
  /** Of each query. */
  #drawnMax = DRAWN_AT_FIRST;
  /** Texts of series, so that they stay hidden when the graph refreshes itself. */
  #hidden: ReadonlySet<string> = new Set();

  constructor(
    place: HTMLElement,
    onZoom: (startMs: number, endMs: number) => void,
    traceUrl: string,
  ) {
    this.#place = place;
    this.#markers = new ExemplarMarkers(this.#canvas, traceUrl);
    this.#graph = new Graph(this.#canvas, {
      onZoom,
      onPoint: (index) => this.#legend.showValuesAt(index),
      onDraw: (plot) => this.#markers.follow(plot),
    });
    this.#heatMap = new HeatMap(onZoom, traceUrl);
    this.#legend = new Legend((hidden) => {
      this.#hidden = hidden;
      this.#graph.setShown(this.#lines().map(({ isShown }) => isShown));
      this.showExemplars(this.#exemplars);
    });
    this.#canvas.setAttribute("role", "img");
    onColoursChanged(() => this.#draw());
  }

  show(tenant: string, queries: readonly QuerySeries[], window: QueryWindow): void {
    const key = queries.map(({ prefix, text }) => prefix + text).join("; ");
    // Those of a refreshed graph stay until the new ones have come.
    if (this.#shown?.key !== key || this.#shown.tenant !== tenant) this.#exemplars = NO_EXEMPLARS;
    if (this.#shown?.key !== key) {
      this.#hidden = new Set();
      this.#drawnMax = Math.ceil(DRAWN_AT_FIRST / queries.length);
    }
    const floats = queries.map((query) => ({
      ...query,
      series: query.series.filter(({ values }) => values !== undefined),
    }));
    const histograms = queries.map((query) => ({
      ...query,
      series: query.series.filter((one) => one.histograms !== undefined),
    }));
    this.#shown = { key, tenant, floats, histograms, window };
    this.#draw();
  }

  showExemplars(found: FoundExemplars): void {
    this.#exemplars = found;
    this.#markers.show(
      markersOf(
        found,
        this.#lines().filter(({ isShown }) => isShown),
      ),
    );
    this.#heatMap.showExemplars(found);
    this.#exemplarNote.textContent = found.notes.join(" ");
    this.#exemplarNote.hidden = found.notes.length === 0;
  }

  clear(): void {
    this.#shown = undefined;
    this.#graph.clear();
    this.#heatMap.clear();
    this.#place.replaceChildren();
  }

  #draw(): void {
    if (this.#shown === undefined) return;
    const { floats, window } = this.#shown;
    const histograms = this.#shown.histograms.flatMap(({ at, series }) =>
      series.map((one) => ({ ...one, at })),
    );
    const series = floats.flatMap((query) => query.series.slice(0, this.#drawnMax));
    const parts = [
      ...(series.length > 0 ? [this.#markers.element, this.#note, this.#legend.element] : []),
      ...(histograms.length > 0 ? [this.#heatMap.element] : []),
    ];
    // In the page before they are drawn: a plot is as wide as its place.
    setChildren(
      this.#place,
      parts.length === 0 ? [nothingFound()] : [...parts, this.#exemplarNote],
    );
    this.showExemplars(this.#exemplars);
    if (histograms.length === 0) this.#heatMap.clear();
    else
      this.#heatMap.show(
        histograms,
        this.#shown.histograms.flatMap((query) => namesOf(query)),
        window,
      );
    if (series.length === 0) {
      this.#graph.clear();
      return;
    }
    const data: GraphData = graphData(series, window);
    const lines = this.#lines();
    this.#graph.draw(data, lines);
    this.#legend.show(lines, data.values);
    this.#canvas.ariaLabel = `Graph of ${lines.length} series. The table has the values.`;
    this.#sayWhatIsLeftOut(series.length);
  }

  #lines(): (Line & DrawnSeries)[] {
    const named = (this.#shown?.floats ?? []).flatMap((query) => {
      const names = namesOf(query, this.#drawnMax);
      return query.series.slice(0, this.#drawnMax).map(({ metric }, index) => {
        const text = names[index] as string;
        const isShown = !this.#hidden.has(text);
        return { at: query.at, metric, text, allLabels: seriesText(metric), isShown };
      });
    });
    return named.map((line, index) => ({ ...line, colour: seriesColour(index) }));
  }

  #sayWhatIsLeftOut(drawn: number): void {
    const { floats = [] } = this.#shown ?? {};
    const isCut = floats.some((query) => query.isCut);
    const count = floats.reduce((sum, { series }) => sum + series.length, 0);
    this.#note.hidden = count <= drawn;
    if (this.#note.hidden) return;
    this.#note.replaceChildren(
      `The first ${formatCount(drawn)} of ${seriesCountText(count, isCut)} are drawn. topk() and sum by () reduce the number. `,
      button(isCut ? `Draw ${formatCount(count)}` : "Draw all", () => {
        this.#drawnMax = count;
        this.#draw();
      }),
    );
  }
}

/** The query's letter, and the labels that tell its series apart. */
function namesOf({ prefix, text, series }: QuerySeries, countMax = Infinity): string[] {
  const { differing } = sortLabels(series.map(({ metric }) => metric));
  return series.slice(0, countMax).map(({ metric }) => {
    const labels = pickLabels(metric, differing);
    return prefix + (Object.keys(labels).length === 0 ? text : seriesText(labels));
  });
}
