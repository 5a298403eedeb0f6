/**
 * Merges what one request has selected in several blocks. The selection cache lends its sets, since a merge copies them anyway. It also
 * keeps the merged labels and chunk lists of sets that lie one after another, so a repeated request only joins their data.
 */
import { perform } from "../base/work.ts";
import { chunkBytesOf } from "../storage/chunk-bytes.ts";
import { type EncodedSeriesSet, sizeBytesOf, transferList } from "../storage/encoded-series.ts";
import { mergeSelected } from "../storage/merge-answers.ts";
import { projectLabels } from "../storage/project-labels.ts";
import type { SelectRequest } from "../storage/queryable.ts";
import type { Reconcile } from "../storage/reconcile.ts";
import { checkSelectLimits } from "../storage/select-limits.ts";
import { byMajority } from "../tsdb/block/majority.ts";
import { copyOfSet, type SelectionCache } from "../tsdb/block/selection-cache.ts";

export class SelectionMerge {
  readonly #cache: SelectionCache;
  readonly #lent = new Set<EncodedSeriesSet>();

  constructor(cache: SelectionCache) {
    this.#cache = cache;
  }

  readonly onLent = (set: EncodedSeriesSet): void => void this.#lent.add(set);

  /** The sets have every label. The result is the caller's. */
  async merge(all: readonly EncodedSeriesSet[], request: SelectRequest): Promise<EncodedSeriesSet> {
    const { labelsWanted, limits, budget } = request;
    const sets = all.filter(({ seriesCount }) => seriesCount > 0);
    const isCached = sets.length > 1 && sets.every((set) => this.#lent.has(set));
    if (!isCached) return await this.#mergeAnew(all, request, byMajority(request));

    const key = this.#cache.keyOfMerge(sets, labelsWanted);
    const known = this.#cache.findMerged(key);
    if (known !== undefined) {
      const bytes = await perform(chunkBytesOf(known), budget);
      checkSelectLimits({ series: known.seriesCount, chunks: chunkCount([known]), bytes }, limits);
      const parts = sets.map(({ data }) => data);
      await budget?.reserve(parts.reduce((sum, { length }) => sum + length, sizeBytesOf(known)));
      return await perform(copyOfSet(known, parts), budget);
    }

    // A vote depends on the request's time range.
    let hasVoted = false;
    const vote = byMajority(request);
    const merged = await this.#mergeAnew(sets, request, (chunks, copies) => {
      hasVoted = true;
      return vote(chunks, copies);
    });
    // A merge that drops no chunk has the data of its sets one after another.
    if (!hasVoted && chunkCount([merged]) === chunkCount(sets))
      await perform(this.#cache.offerMerged(key, merged), budget);
    return merged;
  }

  async #mergeAnew(
    sets: readonly EncodedSeriesSet[],
    request: SelectRequest,
    reconcile: Reconcile,
  ): Promise<EncodedSeriesSet> {
    const { labelsWanted, budget } = request;
    const lent = new Set<ArrayBufferLike>([...this.#lent].flatMap((set) => transferList(set)));
    const merged = await mergeSelected(sets, request, reconcile, lent);
    const isLent = transferList(merged).some((buffer) => lent.has(buffer));
    const own = isLent ? { ...merged, ...(await perform(copyOfSet(merged), budget)) } : merged;
    return await perform(projectLabels(own, labelsWanted), budget);
  }
}

function chunkCount(sets: readonly EncodedSeriesSet[]): number {
  return sets.reduce((sum, set) => sum + set.chunkByteLengths.length, 0);
}
