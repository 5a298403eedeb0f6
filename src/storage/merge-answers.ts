/**
 * One answer out of those that several holders of series gave to the same request. What is in more than one is there once,
 * and limits are checked again: each holder has kept to them on its own, together they may have passed them.
 */
import { freeBytes } from "../base/free-bytes.ts";
import { compareText } from "../base/text-order.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";
import { mergeSeriesSets } from "./merge.ts";
import type { SelectLimits, SelectRequest, SeriesRequest } from "./queryable.ts";
import { checkSelectLimits } from "./select-limits.ts";

/** What to ask each of several holders: replicas of a series are found by their labels, so all labels are wanted. */
export function withEveryLabel(request: SelectRequest): SelectRequest {
  const { labelsWanted: _, ...everyLabel } = request;
  return everyLabel;
}

/** The sets must carry all labels; they are given away. */
export function mergeSelected(
  sets: readonly EncodedSeriesSet[],
  limits: SelectLimits,
): EncodedSeriesSet {
  const merged = mergeSeriesSets(sets);
  let bytes = 0;
  for (const lengthBytes of merged.chunkByteLengths) bytes += lengthBytes;
  const chunks = merged.chunkByteLengths.length;
  checkSelectLimits({ series: merged.seriesCount, chunks, bytes }, limits);
  const warnings = [...new Set(sets.flatMap((set) => set.warnings ?? []))];
  freeBytes(sets.map(({ data }) => data).filter(({ buffer }) => buffer !== merged.data.buffer));
  return warnings.length === 0 ? merged : { ...merged, warnings };
}

/** Label names or values, sorted. */
export function mergeTexts(
  lists: readonly (readonly string[])[],
  { limit }: { readonly limit: number },
): string[] {
  // A Set would hold only 2^24 of them.
  const sorted = lists
    .flat()
    .sort(compareText)
    .filter((text, i, all) => text !== all[i - 1]);
  return limit > 0 ? sorted.slice(0, limit) : sorted;
}

/** Series without chunks. */
export function mergeSeries(
  sets: readonly EncodedSeriesSet[],
  { seriesMax }: Pick<SeriesRequest, "seriesMax">,
): EncodedSeriesSet {
  return mergeSelected(sets, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
}
