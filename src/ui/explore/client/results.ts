/** Makes one result of the server's responses, and caps its size. */
import { formatCount } from "../../format.ts";
import type { Answered, MatrixSeries, QueryAnswer, Result } from "./answers.ts";
import { seriesText } from "./labels.ts";
import { withCostOf } from "./statistics.ts";

export interface Cap {
  readonly name: string;
  /** More would bring a browser to its knees. */
  readonly seriesMax: number;
}

export const GRAPH_CAP: Cap = { name: "graph limit", seriesMax: 2000 };
export const TABLE_CAP: Cap = { name: "table limit", seriesMax: 20_000 };

/** The server's warning, which does not say whose limit it was. */
export function isTruncation(warning: string): boolean {
  return warning === "results truncated due to limit";
}

export function capped(answer: Answered<QueryAnswer>, { name, seriesMax }: Cap): Result {
  const { data, warnings = [] } = answer;
  // Two responses together may exceed the limit that each keeps to.
  const isOver = data.resultType === "matrix" && data.result.length > seriesMax;
  if (!isOver && !warnings.some(isTruncation)) return { ...answer, isCut: false };
  const warning = `The result has more than ${formatCount(seriesMax)} series, which is Explore's ${name}. The others are left out: narrow the query, or use topk() or sum by ().`;
  return {
    ...answer,
    data: isOver ? { ...data, result: data.result.slice(0, seriesMax) } : data,
    warnings: [warning, ...warnings.filter((text) => !isTruncation(text))],
    isCut: true,
  };
}

/** Appends the points of `last` to their series. */
export function withLastStep(
  steps: Answered<QueryAnswer>,
  last: Answered<QueryAnswer>,
): Answered<QueryAnswer> {
  if (steps.data.resultType !== "matrix" || last.data.resultType !== "matrix") return steps;
  const all = new Map<string, MatrixSeries>();
  for (const { metric, values, histograms } of [...steps.data.result, ...last.data.result]) {
    const key = seriesText(metric);
    const before = all.get(key);
    all.set(key, {
      ...before,
      metric,
      ...(values && { values: [...(before?.values ?? []), ...values] }),
      ...(histograms && { histograms: [...(before?.histograms ?? []), ...histograms] }),
    });
  }
  const both = (kind: "warnings" | "infos"): string[] => [
    ...new Set([...(steps[kind] ?? []), ...(last[kind] ?? [])]),
  ];
  return {
    data: {
      resultType: "matrix",
      result: [...all.values()],
      stats: withCostOf(steps.data.stats, last.data.stats),
    },
    warnings: both("warnings"),
    infos: both("infos"),
  };
}
