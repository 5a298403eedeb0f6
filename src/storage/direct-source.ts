/** The straight path to the head of this process, on which prepared queries read (decision 59). */
import type { TimeRange } from "../base/time-range.ts";
import type { RequestBudget, Work } from "../base/work.ts";
import type { ClosedChunks, RowBlock } from "../kernel/host/row-block.ts";
import type { Matcher } from "../model/matchers.ts";
import type { SeriesLabels } from "./encoded-series.ts";

/** A layer may narrow `select`. All else goes to the head by refs. */
export interface DirectSource {
  readonly head: DirectHead;
  /** Returns undefined if there are too many series, or if a layer would change them. */
  select(request: DirectRequest): Work<DirectSelection | undefined>;
}

export interface DirectRequest {
  readonly matchers: readonly Matcher[];
  /** Series without a sample from this time on are idle. */
  readonly minTimeMs: number;
  /** As in SelectRequest. */
  readonly labelsWanted: readonly string[] | undefined;
  readonly seriesMax: number;
}

export interface DirectSelection {
  readonly series: SelectedSeries;
  /** There is one series for each of `refs`. */
  readonly labels: SeriesLabels;
}

/** It holds no part of the head, so it may be kept. */
export interface SelectedSeries {
  readonly refs: Uint32Array;
  readonly idleRefs: Uint32Array;
  /** These are the matchers that reached the head. */
  readonly matchers: readonly Matcher[];
  /** Each matching series has these label pairs. */
  pairs: readonly number[];
  /** No other series below this ref matches. */
  refEnd: number;
}

export interface RowsRequest extends TimeRange {
  readonly series: SelectedSeries;
  readonly newestOnly: boolean;
  readonly closed: ClosedChunksStore;
}

/** The caller keeps the closed chunks that its last read of these series took from the disk. */
export interface ClosedChunksStore {
  get(block: number): ClosedChunks | undefined;
  /** `readBytes` are the chunks of all blocks. It returns false if they are too many to keep. */
  set(block: number, chunks: ClosedChunks, readBytes: number): boolean;
}

export interface DirectHead {
  /** Refs keep their meaning for as long as this number stays the same. */
  readonly numbering: number;
  /** Whether no other series has samples in the range. */
  isComplete(series: SelectedSeries, range: TimeRange): Work<boolean>;
  /** As `isComplete`, but false where that would take a lookup. */
  isCompleteNow(request: RowsRequest): boolean;
  /** Returns one block without waiting, or undefined: if it needs the disk, or as `rows` does. It cannot be moved to another thread. */
  rowsNow(request: RowsRequest): RowBlock | undefined;
  /** Gives the blocks of each request, or undefined if a chunk has histograms or a wrong checksum, or if `admit` returns false. */
  rows(
    requests: readonly RowsRequest[],
    budget: RequestBudget,
    admit: (words: Uint32Array) => boolean,
  ): Promise<RowBlock[][] | undefined>;
}
