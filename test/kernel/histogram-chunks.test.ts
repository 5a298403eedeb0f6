import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import {
  decodeHistogramChunk,
  encodeHistogramChunks,
} from "../../src/kernel/host/histogram-chunks.ts";
import { type Histogram, RESET_HINT } from "../../src/model/histogram.ts";
import {
  histogram,
  histogramRuns,
  type MixedSample,
  meaningOf,
  sampleColumns,
  samplesOf,
} from "../testkit/histograms.ts";

const timed = (run: readonly Histogram[]): MixedSample[] =>
  run.map((one, i) => [1_700_000_000_000 + 15_000 * i + ((i * i) % 7), one]);
const encode = (run: readonly Histogram[], samplesMax?: number) =>
  encodeHistogramChunks(sampleColumns(timed(run)), samplesMax);
const decode = (chunks: ReturnType<typeof encode>) =>
  chunks.flatMap(({ encoding, bytes }) => samplesOf(decodeHistogramChunk(encoding, bytes)));
const meanings = (samples: readonly MixedSample[]) =>
  samples.map(([timeMs, one]) => [timeMs, meaningOf(one as Histogram)]);

test("chunks give back every histogram of a series", () => {
  fc.assert(
    fc.property(histogramRuns(40), fc.integer({ min: 1, max: 50 }), (run, samplesMax) => {
      assert.deepEqual(meanings(decode(encode(run, samplesMax))), meanings(timed(run)));
    }),
    { numRuns: 200 },
  );
});

test("new buckets stay in the chunk, and a counter reset starts the next", () => {
  const chunks = encode(
    [[1], [1, 2], [2, 2, 1], [9, 1, 1], [9, 1, 1]].map((positiveBuckets) =>
      histogram({ positiveBuckets }),
    ),
  );
  assert.deepEqual(
    chunks.map(({ bytes }) => [...bytes.subarray(0, 3)]),
    [
      [0, 3, 0],
      [0, 2, 0x80],
    ],
  );
  const { unknown, noReset } = RESET_HINT;
  assert.deepEqual(
    decode(chunks).map(([, one]) => (one as Histogram).resetHint),
    [unknown, noReset, noReset, unknown, noReset],
  );
});
