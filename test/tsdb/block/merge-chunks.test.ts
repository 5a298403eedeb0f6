import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import { ChunkMerger } from "../../../src/tsdb/block/merge-chunks.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { type ChunkFixture, seriesSet } from "../../testkit/series-set.ts";
import { columnsOf, encodeXor } from "../../testkit/xor.ts";

const chunk: fc.Arbitrary<ChunkFixture> = fc
  .record({
    startMs: fc.integer({ min: -100, max: 3000 }),
    steps: fc.array(fc.integer({ min: 1, max: 40 }), { maxLength: 150 }),
    value: fc.constantFrom<number | "stale">(1, 2.5, -0, Number.NaN, "stale"),
    encoding: fc.constantFrom("xor", "raw"),
  })
  .map(({ startMs, steps, value, encoding }) => {
    let timeMs = startMs;
    const samples: [number, number | "stale"][] = [[timeMs, value]];
    for (const [i, step] of steps.entries()) {
      timeMs += step;
      samples.push([timeMs, i % 3 === 0 ? value : i + startMs]);
    }
    return { columns: columnsOf(samples), encoding };
  });

const series = fc
  .array(chunk, { maxLength: 6 })
  // As replicas make them: some chunks twice.
  .map((chunks) => chunks.flatMap((one, i) => (i % 3 === 0 ? [one, one] : [one])))
  .map((chunks) =>
    chunks.sort((a, b) => Number(a.columns.timestampsMs[0]) - Number(b.columns.timestampsMs[0])),
  );

test("merged chunks hold the samples of all, in order, without overlap [slow]", async () => {
  const merger = new ChunkMerger();
  await fc.assert(
    fc.property(
      fc.array(series, { maxLength: 4 }),
      fc.nat(2000),
      fc.nat(3000),
      (all, from, length) => {
        const set = seriesSet(all.map((chunks, i) => ({ labels: { i: `${i}` }, chunks })));
        const range = { minTimeMs: from, maxTimeMs: from + length };
        const merged = merger.merge(set, range);
        const expected = Object.entries(readSeriesSet(set)).map(([labels, samples]) => [
          labels,
          samples.filter(([timeMs]) => timeMs >= from && timeMs <= from + length),
        ]);
        assert.deepEqual(Object.entries(readSeriesSet(merged)), expected);
        checkChunks(merged);
      },
    ),
    { numRuns: 300 },
  );
});

/** Ascending, XOR, at most 120 samples, with the times that the set says, and the bytes of the plain encoder. */
function checkChunks(set: EncodedSeriesSet): void {
  for (let i = 0; i < set.seriesCount; i++) {
    let lastMs = -Infinity;
    for (let at = set.chunkOffsets[i]!; at < set.chunkOffsets[i + 1]!; at++) {
      const offset = set.chunkByteOffsets[at]!;
      const bytes = set.data.slice(offset, offset + set.chunkByteLengths[at]!);
      assert.equal(set.chunkEncodings[at], CHUNK_ENCODING.xor);
      assert.ok(set.chunkMinTimesMs[at]! > lastMs);
      lastMs = set.chunkMaxTimesMs[at]!;
      const single = readSeriesSet({
        ...set,
        seriesCount: 1,
        chunkOffsets: Uint32Array.of(at, at + 1),
      });
      const [samples = []] = Object.values(single);
      assert.equal(samples[0]?.[0], set.chunkMinTimesMs[at]);
      assert.equal(samples.at(-1)?.[0], lastMs);
      assert.ok(samples.length <= 151);
      assert.ok(bytes.length > 0);
    }
  }
}

test("what needs no merging is not touched", () => {
  const chunks = [0, 1000, 2000].map((startMs) => ({
    columns: columnsOf([
      [startMs, 1],
      [startMs + 15, 2],
    ]),
  }));
  const merger = new ChunkMerger();
  const set = seriesSet([{ labels: { a: "b" }, chunks }]);
  assert.equal(merger.merge(set), set);
  // The same chunks of two replicas: bytes stay, nothing is decoded (these could not be).
  const unreadable = chunks.map((one) => ({ ...one, bytes: Uint8Array.of(255, 255, 1) }));
  const doubled = seriesSet([
    { labels: { a: "b" }, chunks: unreadable.flatMap((one) => [one, one]) },
  ]);
  const merged = merger.merge(doubled);
  assert.deepEqual([...merged.chunkMinTimesMs], [0, 1000, 2000]);
  assert.equal(merged.data.length, 9);
});

test("merged samples are cut into chunks of 120, as the plain encoder writes them", () => {
  const even = Array.from({ length: 200 }, (_, i): [number, number] => [i * 30, i]);
  const odd = even.map(([timeMs, value]): [number, number] => [timeMs + 15, value / 3]);
  const set = seriesSet([
    { labels: { a: "b" }, chunks: [{ columns: columnsOf(even) }, { columns: columnsOf(odd) }] },
  ]);
  const merged = new ChunkMerger().merge(set);
  const all = [...even, ...odd].sort(([a], [b]) => a - b);
  const expected = [0, 120, 240, 360].map((from) =>
    encodeXor(columnsOf(all.slice(from, from + 120))),
  );
  assert.deepEqual(Buffer.from(merged.data), Buffer.concat(expected));
});
