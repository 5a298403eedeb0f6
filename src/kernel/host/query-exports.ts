import type { HistogramExports } from "./query-histograms.ts";

/** The kernel functions that QueryKernel calls. */
export interface QueryExports extends HistogramExports {
  showAggregates(
    shown: number,
    spacingMs: number,
    firstEndMs: number,
    endStepMs: number,
    rangeMs: number,
    steps: number,
  ): void;
  columnCount(): number;
  columnTimes(): number;
  columnValues(): number;
  setColumnCount(count: number): void;
  reserveColumns(count: number): void;
  inputArea(size: number): number;
  tableArea(chunkCount: number): number;
  outputArea(steps: number): number;
  allocArea(size: number): number;
  releaseArea(at: number, size: number): void;
  decodeSeries(inputAt: number, inputLength: number, chunkCount: number, keepStale: number): number;
  lookUp(
    inputAt: number,
    inputLength: number,
    chunkCount: number,
    keepStale: number,
    fn: number,
    steps: number,
    firstEndMs: number,
    endStepMs: number,
    rangeMs: number,
  ): number;
  lookedUpSteps(): number;
  runWindow(
    fn: number,
    steps: number,
    firstEndMs: number,
    endStepMs: number,
    rangeMs: number,
    evalStartMs: number,
    evalStepMs: number,
  ): number;
}
