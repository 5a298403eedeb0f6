/** The results in one of their views, with what they cost. Each view requests what it shows. */

import type { Notes, QueryAnswer, Result } from "./answers.ts";
import type { ApiClient } from "./api-client.ts";
import { element, part, setChildren } from "./dom.ts";
import { fetchExemplars } from "./exemplars.ts";
import { GraphView } from "./graph-view.ts";
import type { NamedQuery, View } from "./page-state.ts";
import { statisticsRows, summaryText } from "./statistics.ts";
import { TableView } from "./table-view.ts";
import { Tabs } from "./tabs.ts";
import type { QueryWindow } from "./time-range.ts";
import { timingOf } from "./timing-view.ts";

export interface Question {
  readonly queries: readonly NamedQuery[];
  readonly view: View;
  readonly window: QueryWindow;
  /** Of the table: the end of the range, not of its last step. */
  readonly timeMs: number;
  readonly showsExemplars: boolean;
}

export interface ResultOptions {
  /** With `{trace_id}`, or empty. */
  readonly traceUrl: string;
  readonly onView: (view: View) => void;
  readonly onZoom: (startMs: number, endMs: number) => void;
}

/** A query that fails does not hide the others' results. */
export interface Outcome extends NamedQuery, Notes {
  readonly error?: unknown;
}

interface Loaded extends Outcome {
  readonly data?: QueryAnswer;
  readonly isCut?: boolean;
  /** What its view shows, if that is not the graph. */
  readonly content?: HTMLElement;
}

export class ResultView {
  readonly #section = part("result", HTMLElement);
  readonly #statistics = part("statistics", HTMLDetailsElement);
  readonly #tabs: Tabs;
  readonly #graph: GraphView;
  /** By the query's position; each keeps its order. */
  readonly #tables: TableView[] = [];
  #view: View | undefined;

  constructor({ onView, onZoom, traceUrl }: ResultOptions) {
    this.#tabs = new Tabs(onView);
    this.#graph = new GraphView(part("panel-graph", HTMLElement), onZoom, traceUrl);
  }

  show(isShown: boolean): void {
    this.#section.hidden = !isShown;
  }

  showView(view: View): void {
    // While it was hidden, the panel did not follow the queries.
    if (view !== this.#view) part(`panel-${view}`, HTMLElement).replaceChildren();
    this.#view = view;
    this.#tabs.show(view);
  }

  /** Empty, but for the tabs and what Messages says. */
  clear(): void {
    this.#graph.clear();
    for (const panel of this.#section.querySelectorAll("[role=tabpanel]")) panel.replaceChildren();
    this.#statistics.hidden = true;
  }

  /** Rejects only if the signal aborts. */
  async ask(client: ApiClient, question: Question, signal: AbortSignal): Promise<Outcome[]> {
    const { queries, view, window } = question;
    const load = (query: NamedQuery): Promise<Loaded> =>
      request(client, query.text, question, signal).then(
        (response) => ({ ...response, ...query }),
        (error: unknown) => ({ ...query, error }),
      );
    const all: Loaded[] = [];
    // Measurements would slow each other down.
    if (view === "timing") for (const query of queries) all.push(await load(query));
    else for (const loaded of await Promise.all(queries.map(load))) all.push(loaded);
    signal.throwIfAborted();
    const loaded = all.filter(({ error }) => error === undefined);
    if (loaded.length === 0) this.clear();
    else if (view === "graph") {
      const graphs = loaded.map(({ data, isCut = false, ...query }) => ({
        ...query,
        isCut,
        series: data?.resultType === "matrix" ? data.result : [],
      }));
      this.#graph.show(client.tenant, graphs, window);
      // The graph does not wait for them.
      void fetchExemplars(client, question.showsExemplars ? graphs : [], window, signal).then(
        (found) => signal.aborted || this.#graph.showExemplars(found),
      );
    } else {
      setChildren(
        part(`panel-${view}`, HTMLElement),
        loaded.flatMap((one) => this.#sectionOf(one)),
      );
    }
    this.#showStatistics(loaded);
    return all;
  }

  #sectionOf({ at, prefix, text, data, content }: Loaded): HTMLElement[] {
    const heading: HTMLElement[] =
      prefix === "" ? [] : [element("h2", {}, prefix, element("code", {}, text))];
    if (data === undefined) return heading.concat(content ?? []);
    const table = (this.#tables[at] ??= new TableView());
    table.show(text, data);
    return [...heading, table.element];
  }

  #showStatistics(loaded: readonly Loaded[]): void {
    const [summary, table] = this.#statistics.children;
    const all = loaded.flatMap(({ prefix, data, isCut }) => {
      if (data === undefined) return [];
      const { resultType, result, stats = {} } = data;
      const count = resultType === "vector" || resultType === "matrix" ? result.length : 1;
      return [{ prefix, count, isCut, statistics: stats }];
    });
    summary?.replaceChildren(
      all
        .map(
          ({ prefix, count, isCut, statistics }) => prefix + summaryText(count, statistics, isCut),
        )
        .join("; "),
    );
    table?.replaceChildren(
      ...all.flatMap(({ prefix, statistics }) =>
        statisticsRows(statistics).map(([what, value]) =>
          element(
            "tr",
            {},
            element("th", { scope: "row", textContent: prefix + what }),
            element("td", { textContent: value }),
          ),
        ),
      ),
    );
    this.#statistics.hidden = all.length === 0;
  }
}

async function request(
  client: ApiClient,
  query: string,
  { view, window, timeMs }: Question,
  signal: AbortSignal,
): Promise<Result | (Notes & { readonly content: HTMLElement })> {
  switch (view) {
    case "graph":
      return await client.queryRange(query, window, signal);
    case "table":
      return await client.queryAt(query, timeMs, signal);
    case "timing":
      return await timingOf(client, query, window, signal);
    case "plan": {
      const textContent = await client.explain(query, window, signal);
      const content =
        textContent === undefined
          ? element("p", { className: "soft" }, "This server does not explain queries.")
          : element("pre", { textContent });
      return { content };
    }
  }
}
