/**
 * The right side of a join often has far more series than find a partner. Those that cannot change the result, its annotations or its
 * errors are not decoded.
 */

import { METRIC_NAME } from "../../model/labels.ts";
import { CHUNK_ENCODING } from "../../storage/encoded-series.ts";
import type { Grid } from "../plan/grid.ts";
import type { QueryPlan } from "../plan/plan.ts";
import type { Binary, Expr, VectorSelector } from "../syntax/ast.ts";
import { type EvalContext, listed } from "./eval-context.ts";
import { IdIndex } from "./hash-index.ts";
import type { LabelMapper } from "./label-table.ts";
import type { SeriesList } from "./series-list.ts";
import type { SeriesReader } from "./set-reader.ts";

/** The series of the right side, at least those that matter beside `left`. The caller releases them. */
export function materializedRight(
  context: EvalContext,
  { right, matching }: Binary,
  grid: Grid,
  left: SeriesList,
): SeriesList {
  // Duplicates on the left of `group_right` are an error wherever the right side has any series. Functions drop labels such as the name.
  const isPlainMatch =
    matching?.on === true &&
    matching.card !== "one-to-many" &&
    matching.fill?.left === undefined &&
    !matching.labels.some((name) => name.startsWith("__"));
  // An instant query may be evaluated in slices of time, each with other series on the left.
  const selector = isPlainMatch && grid.count > 1 ? selectorOf(context.plan, right) : undefined;
  if (matching === undefined || selector === undefined) return listed(context, right, grid);

  const signature = context.labels.signature(matching.labels, true);
  const wanted = new IdIndex();
  for (const labels of left.labels) wanted.add(signature(labels));
  // The first result gives the annotations about the metric.
  let hasResult = false;
  const narrow = (reader: SeriesReader): SeriesReader => {
    if (!hasOnlyRawFloats(reader)) return reader;
    const isUnmatched = unmatchedSeries(reader, signature, wanted);
    return {
      set: reader.set,
      seriesCount: reader.seriesCount,
      resolutionMs: reader.resolutionMs,
      labels: (series) => reader.labels(series),
      labelsWithoutMetadata: (series) => reader.labelsWithoutMetadata(series),
      members: (series) => reader.members(series),
      load: (kernel, series, range) =>
        hasResult && isUnmatched[series] === true ? 0 : reader.load(kernel, series, range),
    };
  };
  return context.withNarrowedReader(selector, narrow, () =>
    listed(context, right, grid, (keep) => (series) => {
      hasResult = true;
      keep(series);
    }),
  );
}

/** The selector whose series become those of `expr` one to one, unless another part of the query uses the result too. */
function selectorOf(plan: QueryPlan, expr: Expr): VectorSelector | undefined {
  if (plan.shared.has(expr)) return undefined;
  if (expr.kind === "paren") return selectorOf(plan, expr.expr);
  if (expr.kind === "vector-selector") return expr;
  if (expr.kind !== "call" || expr.name === "absent_over_time") return undefined;
  const [input, ...others] = expr.args;
  if (input?.kind !== "matrix-selector" || others.length > 0) return undefined;
  const { selector } = input;
  const isOneMetric = selector.matchers.some(
    ({ name, type }) => name === METRIC_NAME && type === "=",
  );
  return isOneMetric ? selector : undefined;
}

/** Histograms and downsampled data have annotations and checks for each series. */
function hasOnlyRawFloats({ set, resolutionMs }: SeriesReader): boolean {
  const { histogram, floatHistogram } = CHUNK_ENCODING;
  const encodings = set.chunkEncodings;
  return (
    resolutionMs === 0 && !encodings.includes(histogram) && !encodings.includes(floatHistogram)
  );
}

/** Series that share their signature count as matched: they may be duplicates, which is an error even without a partner. */
function unmatchedSeries(reader: SeriesReader, signature: LabelMapper, wanted: IdIndex): boolean[] {
  const seen = new IdIndex();
  const firsts: number[] = [];
  const isUnmatched: boolean[] = [];
  for (let series = 0; series < reader.seriesCount; series++) {
    const key = signature(reader.labelsWithoutMetadata(series));
    const number = seen.add(key);
    const isFirst = number === firsts.length;
    isUnmatched.push(isFirst && wanted.find(key) < 0);
    if (isFirst) firsts.push(series);
    else isUnmatched[firsts[number]!] = false;
  }
  return isUnmatched;
}
