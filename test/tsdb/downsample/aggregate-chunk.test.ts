/** The bytes of downsampled chunks: docs/internals/formats/downsampled-chunk.md. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import { finish } from "../../../src/base/work.ts";
import { QueryKernel } from "../../../src/kernel/host/query-kernel.ts";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import { AGGREGATES } from "../../../src/storage/queryable.ts";
import { decodeSpans } from "../../../src/storage/span-codec.ts";
import { readAggregates } from "../../../src/tsdb/downsample/aggregate-chunk.ts";
import { queryWindows } from "../../../src/tsdb/downsample/query-windows.ts";
import { downsampled, setOf } from "./fixtures.ts";

const RESOLUTION_MS = 100;

/** Three samples in the first window, one in the second. */
const set = await downsampled(
  setOf([
    [
      [10, 1],
      [50, 5],
      [90, 3],
      [120, 8],
    ],
  ]),
  { fromMs: 0, toMs: RESOLUTION_MS },
);

function bytesOf({ data, chunkByteOffsets, chunkByteLengths }: EncodedSeriesSet): Uint8Array {
  const [at = 0] = chunkByteOffsets;
  return data.slice(at, at + (chunkByteLengths[0] ?? 0));
}

const hexOf = (chunks: EncodedSeriesSet): string => Buffer.from(bytesOf(chunks)).toString("hex");

test("golden bytes", () => {
  const parts = [
    // count: 17 bytes of XOR, 2 points, at 99: 3, at 120: 1
    "1101" + "0002c601400800000000000015c267ff80",
    // sum: 9, 8
    "0f01" + "0002c601402200000000000015dc0c",
    // min: 1, 8
    "1001" + "0002c6013ff000000000000015c25ffd",
    // max: 5, 8
    "1001" + "0002c601401400000000000015d42680",
    // counter: at 10: 1, at 99: 3, at 120: 8 and once more 8
    "1601" + "000414" + "3ff000000000000059c25ffdbfbcd81dbfeba8",
    // timing: 3 samples from 10 to 90, 40 apart; 1 sample 30 later
    "0a82" + "1f0614a0015050" + "03023c",
    // growth: from 1 to 3 with a reset at 5, deviation 2^-1, increments up to 2^2; then 5 more
    "0e82" + "1f02040a0f20" + "190abf8901bf8901",
  ];
  assert.equal(hexOf(set), parts.join(""));
  const windows = finish(queryWindows(set, RESOLUTION_MS, ["min"]));
  // Of 100 ms; the samples begin 89 ms before the first point; only count, min and timing are there.
  assert.equal(
    hexOf(windows),
    ["64000000", "59000000", parts[0], "00", parts[2], "0000", parts[5], "00"].join(""),
  );
  for (const { chunkMinTimesMs, chunkMaxTimesMs } of [set, windows]) {
    assert.deepEqual([chunkMinTimesMs[0], chunkMaxTimesMs[0]], [10, 120]);
  }
});

const damage = fc.array(fc.tuple(fc.nat(200), fc.nat(255)), { maxLength: 4 });

function damaged(bytes: Uint8Array, length: number, changes: readonly [number, number][]) {
  const out = bytes.slice(0, Math.min(length, bytes.length));
  for (const [at, value] of changes) if (at < out.length) out[at] = value;
  return out;
}

function mayBeCorrupt(read: () => void): void {
  try {
    read();
  } catch (error) {
    assert.ok(error instanceof OpError && error.code === "corruption", String(error));
  }
}

test("damaged chunks are read or refused, by blocks and by queries [slow]", async () => {
  const all = finish(queryWindows(set, RESOLUTION_MS, AGGREGATES));
  const kernel = new QueryKernel();
  const everything = { minTimeMs: -1e15, maxTimeMs: 1e15, keepStale: false };
  const shows = ["count", "sum", "min", "max", "counter", "mean"] as const;
  await fc.assert(
    fc.property(fc.nat(150), damage, fc.constantFrom(...shows), (length, changes, shown) => {
      mayBeCorrupt(() => {
        const { timing, growth } = readAggregates(damaged(bytesOf(set), length, changes));
        if (timing !== undefined) decodeSpans(timing, growth);
      });
      const data = damaged(bytesOf(all), length, changes);
      const chunk = {
        chunkMinTimesMs: Float64Array.of(10),
        chunkMaxTimesMs: Float64Array.of(120),
        chunkEncodings: Uint8Array.of(CHUNK_ENCODING.windows),
        chunkByteOffsets: Uint32Array.of(0),
        chunkByteLengths: Uint32Array.of(data.length),
        data,
      };
      const range = { ...everything, shown, spacingMs: 10, fromChunk: 0, toChunk: 1 };
      mayBeCorrupt(() => kernel.load(chunk, range));
      kernel.release();
    }),
    { numRuns: 3000 },
  );
});
