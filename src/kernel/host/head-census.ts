/** Totals over a head's series, for metrics and statistics. */
import { inSteps, type Work } from "../../base/work.ts";
import * as Reads from "../layout/head-reads.ts";
import { asBytes, type HeadMemory, toInt64 } from "./head-memory.ts";

export interface Census {
  readonly activeSeries: number;
  /** Active series whose last sample is a histogram, and the buckets of those samples. */
  readonly activeHistograms: number;
  readonly activeBuckets: number;
  readonly chunks: number;
}

/** The times are null without samples. */
export interface Extent {
  readonly chunkCount: number;
  readonly minTimeMs: number | null;
  readonly maxTimeMs: number | null;
}

export interface CensusExports {
  seriesEnd(): number;
  census(since: bigint, fromRef: number, toRef: number, out: number): void;
  extentOf(refs: number, count: number): void;
}

const STEP_REFS = 32_768;

export function* census(kernel: CensusExports, memory: HeadMemory, sinceMs: number): Work<Census> {
  const total = { activeSeries: 0, activeHistograms: 0, activeBuckets: 0, chunks: 0 };
  yield* inSteps(kernel.seriesEnd(), STEP_REFS, (from, to) => {
    const at = memory.input(Reads.CENSUS_BYTES);
    kernel.census(toInt64(sinceMs), from, to, at);
    const { view } = memory;
    total.activeSeries += view.getFloat64(at, true);
    total.activeHistograms += view.getFloat64(at + Reads.CENSUS_HISTOGRAMS, true);
    total.activeBuckets += view.getFloat64(at + Reads.CENSUS_BUCKETS, true);
    total.chunks += view.getFloat64(at + Reads.CENSUS_CHUNKS, true);
  });
  return total;
}

export function* extentOf(
  kernel: CensusExports,
  memory: HeadMemory,
  refs: Uint32Array,
): Work<Extent> {
  let [chunkCount, minTimeMs, maxTimeMs] = [0, Infinity, -Infinity];
  yield* inSteps(refs.length, STEP_REFS, (from, to) => {
    const slice = refs.subarray(from, to);
    const at = memory.input(Math.max(slice.byteLength, Reads.EXTENT_BYTES));
    memory.bytes.set(asBytes(slice, slice.byteLength), at);
    kernel.extentOf(at, slice.length);
    const { view } = memory;
    chunkCount += view.getFloat64(at, true);
    minTimeMs = Math.min(minTimeMs, view.getFloat64(at + Reads.EXTENT_MIN_TIME, true));
    maxTimeMs = Math.max(maxTimeMs, view.getFloat64(at + Reads.EXTENT_MAX_TIME, true));
  });
  const hasSamples = minTimeMs <= maxTimeMs;
  return hasSamples
    ? { chunkCount, minTimeMs, maxTimeMs }
    : { chunkCount, minTimeMs: null, maxTimeMs: null };
}
