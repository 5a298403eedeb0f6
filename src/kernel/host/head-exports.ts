/** The functions of the kernel that change a head; head-reader.ts has those that read one. */
export interface HeadExports {
  newBuffer(): number;
  resetBuffer(buffer: number, keepBytes: number): void;
  bufferAddress(buffer: number): number;
  bufferLength(buffer: number): number;
  initHead(chunkRangeMs: bigint): void;
  setIndexSeed(seed: bigint): void;
  appendBatch(
    seriesCount: number,
    ids: number,
    offsets: number,
    times: number,
    values: number,
    startAges: number,
    labels: number,
    labelOffsets: number,
    messages: number,
    messageOffsets: number,
    seriesMax: number,
    lateWindowMs: bigint,
  ): number;
  appendFrame(at: number, length: number, seriesMax: number, lateWindowMs: bigint): number;
  mayFrameGetZero(at: number, length: number): number;
  appendFrameGuardsIntact(): number;
  setSenderTime(time: bigint): void;
  tellBefore(oldTime: bigint, lateTime: bigint): void;
  allowZerosFrom(time: bigint): void;
  limitSeriesPerMetric(seriesMax: number, exemptBytes: number): number;
  setFailover(on: number, hashCount: number, intervalCount: number): number;
  resetOutput(): void;
  rowsAddress(): number;
  rowsLength(): number;
  entriesAddress(): number;
  entriesLength(): number;
  unknownAddress(): number;
  unknownLength(): number;
  refusalListAddress(): number;
  refusalListLength(): number;
  uncheckedAddress(): number;
  uncheckedLength(): number;
  framesAddress(): number;
  framesLength(): number;
  resetFrames(): void;
  setFramePosition(file: number, offsetBytes: number): void;
  reportAddress(): number;
  maxTime(): bigint;
  minTime(): bigint;
  replayRows(at: number, length: number): number;
  replayEntries(at: number, length: number): number;
  takeSkippedRows(): number;
  cutSlice(before: bigint, fromRef: number, toRef: number): number;
  collectCut(fromRef: number, toRef: number): number;
  cutColumn(index: number): number;
  endCut(): void;
  trimSlice(fromRef: number, toRef: number, keepSince: bigint): number;
  purgeSlice(fromPair: number, refsMax: number): number;
  finishTruncate(removed: number, used: number, firstFile: number, files: number): void;
  setMissingFromFile(file: number): void;
  dropMissingChunks(sizes: number, firstFile: number, files: number): number;
  closeIdleSlice(before: bigint, fromRef: number, toRef: number): number;
  closingSliceEnd(fromRef: number, toRef: number): number;
  putLastHistograms(ids: number, count: number, firstIndex: number, out: number): void;
  exportPairs(log: number, from: number, bytesMax: number, dense: number): number;
  exportSeries(log: number, from: number, bytesMax: number): number;
  pairEnd(): number;
  pairLive(): number;
  seriesEnd(): number;
  seriesLive(): number;
  limitAllSeries(seriesMax: number): void;
  symbolTableBytes(): number;
  memoryUsed(): number;
  setSoftLimit(bytes: number): void;
  noteTimes(lastTime: bigint, firstTime: bigint): void;
  skipSeriesWalIds(next: bigint): void;
  skipPairWalIds(next: bigint): void;
}

/** The next unused WAL ids. */
export interface WalIds {
  readonly series: bigint;
  readonly pairs: bigint;
}

export interface HeadKernelOptions {
  readonly chunkRangeMs: number;
  readonly seed: bigint;
  readonly memoryBytesMax?: number;
  /** Those of the head that this one follows. Absent: they begin at 0. */
  readonly walIds?: WalIds | undefined;
}
