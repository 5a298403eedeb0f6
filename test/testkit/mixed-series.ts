/** Series of floats and native histograms as chunks, written and read without the code that merges them. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  decodeHistogramChunk,
  encodeHistogramChunks,
} from "../../src/kernel/host/histogram-chunks.ts";
import { type Histogram, RESET_HINT } from "../../src/model/histogram.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { chunkBytes } from "../../src/storage/opaque-chunks.ts";
import {
  histogramRuns,
  type MixedSample,
  meaningOf,
  sampleColumns,
  samplesOf,
} from "./histograms.ts";
import { type ChunkFixture, cutChunks } from "./series-set.ts";
import { columnsOf, decodeXor } from "./xor.ts";

/** At 0, 10, 20 … below 1000: histograms, with some stretches of floats. */
export const mixedSeries: fc.Arbitrary<MixedSample[]> = fc
  .tuple(histogramRuns(40), fc.array(fc.nat(13), { maxLength: 3 }))
  .map(([run, floats]) =>
    run.map((one, i) => [10 * i, floats.includes(Math.floor(i / 3)) ? i / 4 : one] as const),
  );

/** Which samples a replica lacks, by index, and how it cuts its chunks. */
export const replica = fc.record({
  gaps: fc.array(fc.nat(39), { maxLength: 25, size: "max" }),
  samplesMax: fc.constantFrom(3, 7, 120),
});

export function withoutGaps(samples: readonly MixedSample[], gaps: readonly number[]) {
  return samples.filter((_, i) => !gaps.includes(i));
}

export function mixedChunks(samples: readonly MixedSample[], samplesMax = 120): ChunkFixture[] {
  const isFloat = (i: number) => typeof samples[i]![1] === "number";
  const chunks: ChunkFixture[] = [];
  for (let from = 0, to = 0; from < samples.length; from = to) {
    while (to < samples.length && isFloat(to) === isFloat(from)) to++;
    const columns = sampleColumns(samples.slice(from, to));
    if (isFloat(from)) chunks.push(...cutChunks(columns, samplesMax));
    else {
      for (const { minTimeMs, maxTimeMs, ...chunk } of encodeHistogramChunks(columns, samplesMax)) {
        chunks.push({ ...chunk, columns: columnsOf([minTimeMs, maxTimeMs].map((t) => [t, 0])) });
      }
    }
  }
  return chunks;
}

export function samplesOfChunk(encoding: number, bytes: Uint8Array): MixedSample[] {
  return samplesOf(encoding === 1 ? decodeXor(bytes) : decodeHistogramChunk(encoding, bytes));
}

/** All samples in the bytes of a set of one series. Checks each chunk's time range, and that it hides no counter reset. */
export function storedSamples(set: EncodedSeriesSet | undefined): MixedSample[] {
  if (set === undefined) return [];
  const all = Array.from(set.chunkEncodings).flatMap((encoding, chunk) => {
    if (encoding === 255) return [];
    const samples = samplesOfChunk(encoding, chunkBytes(set, chunk));
    assert.deepEqual(
      [samples[0]?.[0], samples.at(-1)?.[0]],
      [set.chunkMinTimesMs[chunk], set.chunkMaxTimesMs[chunk]],
    );
    return samples;
  });
  assertHintsHold(all);
  return all;
}

/** "No reset" is only said of a histogram that follows one and has not shrunk. */
export function assertHintsHold(samples: readonly MixedSample[]): void {
  for (const [i, [timeMs, value]] of samples.entries()) {
    if (typeof value === "number" || value.resetHint !== RESET_HINT.noReset || value.isStale) {
      continue;
    }
    const before = samples[i - 1]?.[1];
    assert.ok(typeof before === "object" && !hasShrunk(before, value), `hidden reset at ${timeMs}`);
  }
}

function hasShrunk(before: Histogram, after: Histogram): boolean {
  const [old, now] = [meaningOf(before), meaningOf(after)];
  if (typeof old === "string" || typeof now === "string") return true;
  const isLess = (side: "positive" | "negative") =>
    old[side].some(([index, count]) => (new Map(now[side]).get(index) ?? 0) < count);
  return now.zeroCount < old.zeroCount || isLess("positive") || isLess("negative");
}

export function meanings(samples: readonly MixedSample[]) {
  return samples.map(([timeMs, value]) => [
    timeMs,
    typeof value === "number" ? value : meaningOf(value),
  ]);
}
