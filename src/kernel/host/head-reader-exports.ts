/** The kernel's functions that a HeadReader calls. */
import type { CensusExports } from "./head-census.ts";

export interface ReaderExports extends CensusExports {
  nextSeriesWalId(): bigint;
  nextPairWalId(): bigint;
  listActive(since: bigint, fromRef: number, toRef: number, isCounted: number, out: number): number;
  listTokens(
    name: number,
    nameLength: number,
    fromRef: number,
    toRef: number,
    isCounted: number,
    out: number,
  ): number;
  listIds(fromRef: number, toRef: number, out: number): number;
  findRefs(ids: number, count: number): void;
  findLastSamples(ids: number, count: number): void;
  findOpenIntervals(ids: number, count: number): void;
  findWriters(ids: number, silentSince: number, count: number): void;
  findTimesBefore(ids: number, times: number, count: number): void;
  findLateTimesBefore(ids: number, times: number, count: number): void;
  seriesLive(): number;
  seriesUncounted(): number;
  nameCount(): number;
  nameRecord(nameId: number): number;
  findName(at: number, length: number): number;
  findPair(nameId: number, at: number, length: number): number;
  pairRecord(pairId: number): number;
  listPairs(nameId: number, after: number, count: number, out: number): number;
  describePairs(ids: number, count: number, out: number): void;
  pairEnd(): number;
  sortValues(area: number, count: number): void;
  valuesAt(count: number): number;
  collect(
    refs: number,
    count: number,
    minTime: bigint,
    maxTime: bigint,
    newestOnly: number,
    shardIndex: number,
    shardCount: number,
    wanted: number,
    withIds: number,
    seriesMax: number,
    chunksMax: number,
    bytesMax: number,
  ): number;
  collectLabels(
    refs: number,
    count: number,
    minTime: bigint,
    maxTime: bigint,
    seriesMax: number,
  ): number;
  collectRowLabels(refs: number, count: number, wanted: number): number;
  collectRows(refs: number, count: number, fromMs: number, toMs: number, newest: number): number;
  markOverlapping(refs: number, count: number, fromMs: number, toMs: number, marks: number): void;
  columnAddress(index: number): number;
  columnLength(index: number): number;
  beginCollect(): void;
  collectKeys(refs: number, count: number, minTime: bigint, maxTime: bigint): number;
  endCollect(): void;
}
