/**
 * One answer out of those that several holders of series gave to the same request. What is in more than one is there once,
 * and limits are checked again: each holder has kept to them on its own, together they may have passed them.
 */
import { freeBytes } from "../base/free-bytes.ts";
import { compareText } from "../base/text-order.ts";
import { inSteps, perform, type Work } from "../base/work.ts";
import { chunkBytesOf } from "./chunk-bytes.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";
import { mergeSetsInSteps } from "./merge.ts";
import type { LabelsRequest, SelectLimits, SelectRequest, SeriesRequest } from "./queryable.ts";
import type { Reconcile } from "./reconcile.ts";
import { checkSelectLimits } from "./select-limits.ts";

/** What to ask each of several holders: replicas of a series are found by their labels, so all labels are wanted. */
export function withEveryLabel(request: SelectRequest): SelectRequest {
  const { labelsWanted: _, labelsWithIds: __, ...everyLabel } = request;
  return everyLabel;
}

const STEP_TEXTS = 4096;

/** The sets must all carry every label or all carry ids, unless only one has series. They are given away, unless it rejects; `lent` buffers are not freed. */
export async function mergeSelected(
  sets: readonly EncodedSeriesSet[],
  { limits, budget }: Pick<SelectRequest, "limits" | "budget">,
  reconcile?: Reconcile,
  lent?: ReadonlySet<ArrayBufferLike>,
): Promise<EncodedSeriesSet> {
  return await perform(mergeWithin(sets, limits, reconcile, lent), budget);
}

function* mergeWithin(
  sets: readonly EncodedSeriesSet[],
  limits: SelectLimits,
  reconcile: Reconcile | undefined,
  lent: ReadonlySet<ArrayBufferLike> | undefined,
): Work<EncodedSeriesSet> {
  const merged = yield* mergeSetsInSteps(sets, reconcile);
  const [chunks, bytes] = [merged.chunkByteLengths.length, yield* chunkBytesOf(merged)];
  checkSelectLimits({ series: merged.seriesCount, chunks, bytes }, limits);
  const warnings = [...new Set(sets.flatMap((set) => set.warnings ?? []))];
  freeBytes(
    sets
      .map(({ data }) => data)
      .filter(({ buffer }) => buffer !== merged.data.buffer && !lent?.has(buffer)),
  );
  return warnings.length === 0 ? merged : { ...merged, warnings };
}

/** Label names or values. Each list is sorted and has no repeats; one of them may be returned. */
export async function mergeTexts<List extends readonly string[]>(
  lists: readonly List[],
  { limit, budget }: Pick<LabelsRequest, "limit" | "budget">,
): Promise<List | string[]> {
  const filled = lists.filter((list) => list.length > 0);
  const merged = filled.length > 1 ? await perform(mergeLists(filled, limit), budget) : filled[0];
  if (merged === undefined) return [];
  return limit > 0 && merged.length > limit ? merged.slice(0, limit) : merged;
}

/** At least two lists, by halves. */
function* mergeLists(lists: readonly (readonly string[])[], limit: number): Work<string[]> {
  const half = lists.length >>> 1;
  const left = half > 1 ? yield* mergeLists(lists.slice(0, half), limit) : (lists[0] ?? []);
  const right = lists.length > 2 ? yield* mergeLists(lists.slice(half), limit) : (lists[1] ?? []);
  const count = Math.min(left.length + right.length, limit > 0 ? limit : Infinity);
  const merged: string[] = [];
  let [i, j] = [0, 0];
  yield* inSteps(count, STEP_TEXTS, (_, to) => {
    while (merged.length < to && (i < left.length || j < right.length)) {
      const [a, b] = [left[i], right[j]];
      const order = a === undefined ? 1 : b === undefined ? -1 : compareText(a, b);
      merged.push((order <= 0 ? a : b) as string);
      if (order <= 0) i++;
      if (order >= 0) j++;
    }
  });
  return merged;
}

/** Series without chunks. */
export function mergeSeries(
  sets: readonly EncodedSeriesSet[],
  { seriesMax, budget }: Pick<SeriesRequest, "seriesMax" | "budget">,
): Promise<EncodedSeriesSet> {
  return mergeSelected(sets, { limits: { seriesMax, chunksMax: 0, chunkBytesMax: 0 }, budget });
}
