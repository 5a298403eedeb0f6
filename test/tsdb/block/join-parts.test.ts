import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { finish } from "../../../src/base/work.ts";
import { ChunkKernel } from "../../../src/kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING } from "../../../src/storage/encoded-series.ts";
import { UNAPPLIED_REVISIONS } from "../../../src/storage/warnings.ts";
import { joinParts } from "../../../src/tsdb/block/join-parts.ts";
import { STALE_BITS } from "../../../src/wire/histogram.ts";
import {
  meanings,
  mixedChunks,
  mixedSeries,
  replica,
  storedSamples,
  withoutGaps,
} from "../../testkit/mixed-series.ts";
import { columnsOf as withBits } from "../../testkit/packed.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { type ChunkFixture, seriesSet } from "../../testkit/series-set.ts";
import { bitsOf, columnsOf, decodeXor } from "../../testkit/xor.ts";

function chunk(...samples: [number, number][]): ChunkFixture {
  return { columns: columnsOf(samples) };
}

function labelsOf(revision: number): Record<string, string> {
  return { __name__: "m", ...(revision > 0 && { __revision__: String(revision) }), job: "a" };
}

test("at each timestamp the highest revision wins, for floats and histograms [slow]", async () => {
  const parts = fc.uniqueArray(
    fc.record({ revision: fc.constantFrom(0, 1, 2, 10), samples: mixedSeries, replica }),
    { selector: ({ revision }) => revision, minLength: 1 },
  );
  await fc.assert(
    fc.property(parts, (drawn) => {
      const stored = drawn.map(({ revision, samples, replica: { gaps, samplesMax } }) => {
        const kept = withoutGaps(samples, gaps);
        return {
          revision,
          kept,
          labels: labelsOf(revision),
          chunks: mixedChunks(kept, samplesMax),
        };
      });
      const winners = new Map(
        stored.toSorted((a, b) => a.revision - b.revision).flatMap(({ kept }) => kept),
      );
      const joined = finish(joinParts(seriesSet(stored)));
      assert.equal(joined.seriesCount, 1);
      assert.deepEqual(
        meanings(storedSamples(joined)),
        meanings([...winners].sort(([a], [b]) => a - b)),
      );
    }),
    { numRuns: 40 },
  );
});

test("a revision's stale marker or zero replaces a packed sample, and its value replaces a marker", () => {
  const packed = (times: number[], values: (number | bigint)[]): ChunkFixture => ({
    columns: columnsOf(times.map((timeMs) => [timeMs, 0])),
    encoding: CHUNK_ENCODING.packed,
    bytes: new ChunkKernel().pack(withBits(times, values))[0]!.bytes.slice(),
  });
  const joined = finish(
    joinParts(
      seriesSet([
        { labels: labelsOf(1), chunks: [packed([20, 30, 40], [STALE_BITS, 0, 7])] },
        { labels: labelsOf(0), chunks: [packed([10, 20, 30, 40], [1, 2, 3, STALE_BITS])] },
      ]),
    ),
  );
  const { values } = decodeXor(joined.data.subarray(joined.chunkByteOffsets[0]));
  assert.deepEqual(bitsOf(values), bitsOf(withBits([], [1, STALE_BITS, 0, 7]).values));
});

test("OTLP parts stay apart for the engine, and count as one series", () => {
  const set = seriesSet([
    { labels: { __name__: "m", __otlp__: "delta-starts" }, chunks: [chunk([20, 1024])] },
    { labels: { __name__: "m", __otlp__: "deltas" }, chunks: [chunk([20, 2])] },
    { labels: { __name__: "m" }, chunks: [chunk([10, 1])] },
    { labels: { __name__: "n" }, chunks: [chunk([10, 5])] },
  ]);
  const apart = finish(joinParts(set));
  assert.deepEqual(readSeriesSet(apart), readSeriesSet(set));
  assert.equal(apart.visibleSeriesCount, 2);
});

test("a revision of downsampled windows is left out with a warning", () => {
  const windows = { ...chunk([0, 0], [100, 0]), encoding: CHUNK_ENCODING.windows };
  const set = seriesSet([
    { labels: labelsOf(0), chunks: [windows] },
    { labels: labelsOf(1), chunks: [chunk([50, 1]), chunk([200, 1])] },
  ]);
  const joined = finish(joinParts(set));
  assert.deepEqual([...joined.chunkMinTimesMs], [0, 200]);
  assert.deepEqual(joined.warnings, [UNAPPLIED_REVISIONS]);
});
