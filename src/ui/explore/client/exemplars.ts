/** The exemplars of the queries, which drawn series they belong to, and where their traces are. */
import type { Exemplar, SeriesExemplars } from "./answers.ts";
import type { ApiClient } from "./api-client.ts";
import type { Labels } from "./labels.ts";
import type { NamedQuery } from "./page-state.ts";
import type { QueryWindow } from "./time-range.ts";

export interface FoundExemplars {
  /** By the position of the query's box. */
  readonly ofQuery: ReadonlyMap<number, readonly SeriesExemplars[]>;
  /** Why some may be missing. */
  readonly notes: readonly string[];
}

export const NO_EXEMPLARS: FoundExemplars = { ofQuery: new Map(), notes: [] };

/** Never rejects: the graph is right without them. */
export async function fetchExemplars(
  client: ApiClient,
  queries: readonly NamedQuery[],
  window: QueryWindow,
  signal: AbortSignal,
): Promise<FoundExemplars> {
  const ofQuery = new Map<number, readonly SeriesExemplars[]>();
  const notes = await Promise.all(
    queries.map(async ({ at, prefix, text }) => {
      try {
        const { data, warnings = [] } = await client.exemplars(text, window, signal);
        ofQuery.set(at, data);
        return warnings.map((warning) => `${prefix}Warning about exemplars: ${warning}`);
      } catch (error) {
        return [`${prefix}No exemplars are shown: ${(error as Error).message}`];
      }
    }),
  );
  return { ofQuery, notes: notes.flat() };
}

export interface DrawnSeries {
  /** Of its query's box. */
  readonly at: number;
  readonly metric: Labels;
  readonly colour: string;
}

export interface Marker extends Exemplar {
  readonly seriesLabels: Labels;
  readonly colour: string;
}

/** A query drops and adds labels, so a stored series belongs to the first drawn one that agrees in the labels that both have. */
export function markersOf({ ofQuery }: FoundExemplars, drawn: readonly DrawnSeries[]): Marker[] {
  return [...ofQuery].flatMap(([at, found]) => {
    const own = drawn
      .filter((series) => series.at === at)
      .map(({ metric, colour }) => ({ labels: Object.entries(metric), colour }));
    return found.flatMap(({ seriesLabels, exemplars }) => {
      const { colour } =
        own.find(({ labels }) =>
          labels.every(([name, value]) => (seriesLabels[name] ?? value) === value),
        ) ?? {};
      return colour === undefined ? [] : exemplars.map((one) => ({ ...one, seriesLabels, colour }));
    });
  });
}

/** Undefined without a pattern or a trace ID. Libraries call its label `trace_id`, `traceID` or `TraceId`. */
export function traceLink(pattern: string, labels: Labels): string | undefined {
  const [, id = ""] = Object.entries(labels).find(([name]) => /^trace_?id$/i.test(name)) ?? [];
  if (pattern === "" || id === "") return undefined;
  return pattern.replaceAll("{trace_id}", encodeURIComponent(id));
}
