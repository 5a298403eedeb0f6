// Everything that the host may call. One line per file, so that work on one does not touch another.

export { showAggregates } from "./query/aggregates";
export { exponentialBound } from "./query/bucket-bounds";
export { bufferAddress, bufferLength, newBuffer, resetBuffer } from "./base/buffer";
export { dropMissingChunks, framesAddress, framesLength, resetFrames, setFramePosition, setMissingFromFile } from "./head/closed-chunks";
export {
  columnCount,
  columnTimes,
  columnValues,
  inputArea,
  outputArea,
  reserveColumns,
  setColumnCount,
  tableArea,
} from "./chunk/columns";
export { crc32c } from "./base/crc32c";
export { registerBytes } from "./query/float-histogram";
export { listBuckets, listedBuckets } from "./query/float-histogram-buckets";
export { decodeHistogramSamples } from "./query/float-histogram-decode";
export { histogramText, recordArea, writeHistogram } from "./query/float-histogram-json";
export {
  addToSums,
  areHistogramsFull,
  limitHistogramBytes,
  newSums,
  operandArea,
  releaseSums,
  resultRow,
  resultRowBytes,
  runRowOperator,
  sumsToRow,
} from "./query/float-histogram-rows";
export {
  countTransitions,
  entryOf,
  recordAtOffset,
  sampleEntries,
  sampleRecords,
  spliceSamples,
} from "./query/float-histogram-samples";
export { murmur3To } from "./base/hash";
export {
  decodeHistograms,
  encodeHistograms,
  histogramInput,
  histogramOutput,
  histogramTable,
} from "./chunk/histogram-columns";
export {
  appendBatch,
  entriesAddress,
  entriesLength,
  finishTruncate,
  initHead,
  maxTime,
  minTime,
  noteTimes,
  replayRows,
  reportAddress,
  resetOutput,
  rowsAddress,
  rowsLength,
  setSenderTime,
  takeSkippedRows,
  tellBefore,
  unknownAddress,
  unknownLength,
} from "./head/head";
export { forgetHaPairs } from "./intake/ha-pairs";
export { purgeSlice } from "./head/label-index";
export { closeIdleSlice, closingSliceEnd, collectCut, cutColumn, cutSlice, endCut, trimSlice } from "./head/cut";
export { beginCollect, collect, collectLabels, columnAddress, columnLength, collectKeys, endCollect } from "./head/collect";
export { describePairs, listPairs } from "./head/label-reads";
export { sortValues, valuesAt } from "./head/sorted-values";
export { exportPairs, exportSeries, replayEntries } from "./head/wal-entries";
export {
  knownSeriesCount,
  knownSeriesLimit,
  sweepKnownSeries,
} from "./intake/known-series";
export {
  findName,
  findPair,
  nameCount,
  nameRecord,
  nextPairWalId,
  pairEnd,
  pairLive,
  pairRecord,
  setIndexSeed,
  skipPairWalIds,
  symbolTableBytes,
} from "./head/label-index";
export { alloc, allocArea, memoryUsed, releaseArea, setSoftLimit } from "./base/memory";
export { limitSeriesPerMetric } from "./head/metric-limit";
export { powersOfTen } from "./query/number-text";
export { census } from "./head/census";
export { headsArea, pointsArea, writePoints } from "./query/points-json";
export { appendFrame, appendFrameGuardsIntact, mayFrameGetZero } from "./head/push-frame-decode";
export { setFailover, uncheckedAddress, uncheckedLength } from "./head/failover";
export { intervalNear, isCoveredAmong, overlapSkewMaxMs } from "./head/overlap";
export { refusalListAddress, refusalListLength } from "./head/refusal-list";
export { relabelOutput, setRelabels } from "./intake/relabel";
export {
  intake,
  intakeGuardsIntact,
  intakeInput,
  intakeLargestBuffer,
  intakeOutput,
  intakeStart,
  resumeIntake,
} from "./intake/remote-write";
export { setIntakeStep } from "./intake/steps";
export { listTokens } from "./intake/ring-token";
export { listActive, nextSeriesWalId, seriesEnd, seriesLive, skipSeriesWalIds } from "./head/series";
export { addRow, newSumsArea } from "./query/row-sums";
export { compareSeries, decodeSeries } from "./query/series-decode";
export { findLastSamples, findOpenIntervals, findRefs, findTimesBefore, listIds, putLastHistograms } from "./head/series-ids";
export { findWriters } from "./head/writers";
export { allowZerosFrom } from "./head/zero-samples";
export { snappyDecode } from "./base/snappy";
export { runWindow } from "./query/window";
export { runEdgeWindow } from "./query/window-edges";
export { runHistogramWindow } from "./query/window-histograms";
export { allowRepeatedTimes } from "./chunk/xor-decode";
export { xxhash64Modulo } from "./base/xxhash";
export { encodedBuffer, encodedTable } from "./chunk/encoded";
export { encodeColumns } from "./chunk/xor-encode";
export { packColumns } from "./chunk/packed-encode";
export { lookedUpSteps, lookUp } from "./lookup/lookup";
