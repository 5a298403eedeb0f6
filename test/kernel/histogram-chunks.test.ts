import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  decodeHistogramChunk,
  encodeHistogramChunks,
  type HistogramChunk,
} from "../../src/kernel/host/histogram-chunks.ts";
import { type Histogram, RESET_HINT } from "../../src/model/histogram.ts";
import { decodeHistogram } from "../../src/wire/histogram.ts";
import { histogramFixtures } from "../testkit/histogram-fixtures.ts";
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

test("chunks give back every histogram of a series [slow]", async () => {
  await fc.assert(
    fc.property(histogramRuns(40), fc.integer({ min: 1, max: 50 }), (run, samplesMax) => {
      assert.deepEqual(meanings(decode(encode(run, samplesMax))), meanings(timed(run)));
    }),
    { numRuns: 200 },
  );
});

test("deltas of one, two and three bytes are read at every position of a message", () => {
  for (const delta of [63, 64, 65, 8191, 8192, 8193]) {
    for (const before of [...Array(18).keys(), 507, 508, 509, 510]) {
      const positiveBuckets = [...Array<number>(before).fill(1), 1 + delta, 1];
      const run = [histogram({ positiveBuckets, negativeBuckets: positiveBuckets.slice(0, -1) })];
      assert.deepEqual(
        meanings(decode(encode(run))),
        meanings(timed(run)),
        `${delta} at ${before}`,
      );
    }
  }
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

test("Prometheus' chunks decode to what it was sent, and encode to the same bits [slow]", () => {
  for (const { messages, chunks } of histogramFixtures()) {
    const decoded = chunks.map(({ encoding, bytes }) => decodeHistogramChunk(encoding, bytes));
    const sent = messages.map((message) => decodeHistogram(message));
    assert.deepEqual(
      meanings(decoded.flatMap(samplesOf)),
      meanings(sent.map((one) => [one.timestampMs, one.histogram])),
    );
    // But for the header, which depends on the chunk before.
    assert.deepEqual(
      decoded
        .flatMap((samples) => encodeHistogramChunks(samples, 65_535))
        .map(({ bytes }) => bytes.with(2, 0)),
      chunks.map(({ bytes }) => bytes.with(2, 0)),
    );
  }
});

test("counts of 64 bits are kept exactly", () => {
  // count_int 2^64 - 1, zero_count_int 2^63, one bucket of 2^63 - 1
  const message =
    "08ffffffffffffffffff01" + "3080808080808080808001" + "5a021001" + "620afeffffffffffffffff01";
  const bytes = new Uint8Array(Buffer.from(`08003000${message}${message}`, "hex"));
  const offsets = Uint32Array.of(0, 4, 4 + message.length / 2, bytes.length);
  const [chunk] = encodeHistogramChunks({
    timestampsMs: BigInt64Array.of(1n, 2n, 3n),
    histograms: { offsets, bytes },
  });
  const { histograms } = decodeHistogramChunk(2, chunk!.bytes);
  assert.equal(
    Buffer.from(histograms.bytes.subarray(histograms.offsets[1])).toString("hex"),
    `${message}7002`.repeat(2),
  );
});

test("buckets too far apart for one layout go into two chunks", () => {
  const run = [-(2 ** 31), 2 ** 31 - 1].map((offset) =>
    histogram({
      resetHint: RESET_HINT.gauge,
      positiveSpans: [{ offset, length: 1 }],
      positiveBuckets: [1],
    }),
  );
  assert.deepEqual(meanings(decode(encode(run))), meanings(timed(run)));
});

test("a chunk that ends early is an error at every length", () => {
  for (const isFloat of [false, true]) {
    const [{ encoding, bytes }] = encode(
      [1, 5, 90].map((n) => histogram({ isFloat, sum: n, positiveBuckets: [n, n] })),
    ) as [HistogramChunk];
    for (let length = 0; length < bytes.length; length++) {
      assert.throws(() => decodeHistogramChunk(encoding, bytes.subarray(0, length)), {
        code: "corruption",
      });
    }
  }
});
