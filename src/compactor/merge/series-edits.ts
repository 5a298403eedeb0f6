import type { BlockRange, TimeRange } from "../../base/time-range.ts";
import {
  DeletedIntervals,
  type ExternalLabels,
  SeriesSelector,
} from "../../blocks/deletions/deleted-intervals.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Block } from "../../tsdb/block/block.ts";
import type { BlockEdits } from "../plan/edits.ts";
import type { SeriesCursor } from "./series-cursor.ts";

const EVERYTHING: readonly TimeRange[] = [
  { minTimeMs: Number.NEGATIVE_INFINITY, maxTimeMs: Number.POSITIVE_INFINITY },
];

/** What is left out of the blocks that a job writes. */
export class SeriesEdits {
  #deletions: DeletedIntervals;
  readonly #rules: readonly {
    readonly hasExpired: boolean;
    readonly selector: SeriesSelector;
  }[];
  readonly #othersExpired: boolean;
  readonly #range: BlockRange;

  /** `labels`: the external labels of the blocks. Throws OpError "bad-data" for a selector that cannot be parsed. */
  constructor(
    { deletions, expiry }: Omit<BlockEdits, "ids">,
    range: BlockRange,
    labels: ExternalLabels = {},
  ) {
    this.#range = range;
    this.#deletions = new DeletedIntervals(deletions).inBlockWith(labels);
    this.#rules = (expiry?.rules ?? []).map(({ hasExpired, selector }) => ({
      hasExpired,
      selector: new SeriesSelector(selector, labels),
    }));
    this.#othersExpired = expiry?.othersExpired ?? false;
  }

  /** Call this with the blocks that are edited, before the first `cutsOf`. */
  async readPointsOf(blocks: readonly Block[]): Promise<void> {
    this.#deletions = await this.#deletions.byPointsOf(blocks);
  }

  get areNone(): boolean {
    return this.#deletions.areNone && this.#rules.length === 0 && !this.#othersExpired;
  }

  /** Nothing stays of the series at which these cursors stand, whatever the samples in its chunks. */
  isGone(members: readonly SeriesCursor[]): boolean {
    const cuts = this.cutsOf(members[0] as SeriesCursor);
    const isCut = (fromMs: number, toMs: number): boolean =>
      cuts.some(({ minTimeMs, maxTimeMs }) => minTimeMs <= fromMs && maxTimeMs >= toMs);
    if (isCut(this.#range.minTimeMs, this.#range.maxTimeMs - 1)) return true;
    // In a merged copy, a deletion often covers a series' life but not the block's range.
    return members.every(({ set, series }) => {
      const end = set.chunkOffsets[series + 1] as number;
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        // Windows can begin before their chunk's time in the index.
        if (set.chunkEncodings[chunk] === CHUNK_ENCODING.aggregates) return false;
        const firstMs = set.chunkMinTimesMs[chunk] as number;
        if (!isCut(firstMs, set.chunkMaxTimesMs[chunk] as number)) return false;
      }
      return true;
    });
  }

  /** What goes of the series at which the cursor stands. */
  cutsOf({ set, series }: SeriesCursor): readonly TimeRange[] {
    return this.#hasExpired(set, series) ? EVERYTHING : this.#deletions.of(set, series);
  }

  #hasExpired(set: EncodedSeriesSet, series: number): boolean {
    for (const { hasExpired, selector } of this.#rules) {
      if (selector.selects(set, series)) return hasExpired;
    }
    return this.#othersExpired;
  }
}
