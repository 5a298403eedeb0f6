// Everything that the host may call. One line per file, so that work on one does not touch another.

export { showAggregates } from "./aggregates";
export { exponentialBound } from "./bucket-bounds";
export { bufferAddress, bufferLength, newBuffer, resetBuffer } from "./buffer";
export { framesAddress, framesLength, resetFrames, setFramePosition } from "./closed-chunks";
export {
  columnCount,
  columnTimes,
  columnValues,
  inputArea,
  outputArea,
  reserveColumns,
  setColumnCount,
  tableArea,
} from "./columns";
export { crc32c } from "./crc32c";
export { registerBytes } from "./float-histogram";
export { listBuckets, listedBuckets } from "./float-histogram-buckets";
export { decodeHistogramSamples } from "./float-histogram-decode";
export { histogramText, recordArea, writeHistogram } from "./float-histogram-json";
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
} from "./float-histogram-rows";
export {
  countTransitions,
  entryOf,
  recordAtOffset,
  sampleEntries,
  sampleRecords,
  spliceSamples,
} from "./float-histogram-samples";
export { murmur3To } from "./hash";
export {
  decodeHistograms,
  encodeHistograms,
  histogramInput,
  histogramOutput,
  histogramTable,
} from "./histogram-chunk-columns";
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
  setFailover,
  takeSkippedRows,
  tellBefore,
  unknownAddress,
  unknownLength,
} from "./head";
export { forgetHaPairs } from "./ha-pairs";
export { purgeSlice } from "./label-index";
export { closeIdleSlice, closingSliceEnd, collectCut, cutColumn, cutSlice, endCut, trimSlice } from "./head-cut";
export { beginCollect, collect, collectLabels, columnAddress, columnLength, collectKeys, endCollect } from "./head-collect";
export { describePairs, listPairs } from "./head-index";
export { sortValues, valuesAt } from "./sorted-values";
export { exportPairs, exportSeries, replayEntries } from "./head-entries";
export {
  knownSeriesCount,
  knownSeriesLimit,
  sweepKnownSeries,
} from "./known-series";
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
} from "./label-index";
export { alloc, allocArea, memoryUsed, releaseArea, setSoftLimit } from "./memory";
export { limitSeriesPerMetric } from "./metric-limit";
export { powersOfTen } from "./number-text";
export { census } from "./census";
export { headsArea, pointsArea, writePoints } from "./points-json";
export { appendFrame, appendFrameGuardsIntact } from "./push-frame-decode";
export { uncheckedAddress, uncheckedLength } from "./failover";
export { refusalListAddress, refusalListLength } from "./refusal-list";
export {
  encodeAllRows,
  encodeChosenRows,
  frameAddress,
  frameCapacity,
  frameGuardsIntact,
  frameRowsInput,
} from "./push-frame-encode";
export { relabelOutput, setRelabels } from "./relabel";
export {
  intake,
  intakeGuardsIntact,
  intakeInput,
  intakeLargestBuffer,
  intakeOutput,
  intakeStart,
  resumeIntake,
} from "./remote-write";
export { setIntakeStep } from "./intake-steps";
export { listTokens } from "./ring-token";
export { listActive, nextSeriesWalId, seriesEnd, seriesLive, skipSeriesWalIds } from "./series";
export { addRow, newSumsArea } from "./row-sums";
export { decodeSeries } from "./series-decode";
export { findLastSamples, findRefs, listIds, putLastHistograms } from "./series-ids";
export { snappyDecode } from "./snappy";
export { runWindow } from "./window";
export { runHistogramWindow } from "./window-histograms";
export { allowRepeatedTimes } from "./xor-decode";
export { xxhash64Modulo } from "./xxhash";
export { encodeColumns, encodedBuffer, encodedTable } from "./xor-encode";
