/** Jobs on blocks with native histograms and XOR2 chunks, against a plain model of their samples. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { TimeRange } from "../../src/base/time-range.ts";
import { runTask } from "../../src/compactor/jobs/task.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { chunkBytes } from "../../src/storage/opaque-chunks.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { ChunkMerger } from "../../src/tsdb/block/merge-chunks.ts";
import { SampleCodec } from "../../src/tsdb/block/sample-codec.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { histogram, type MixedSample } from "../testkit/histograms.ts";
import { injectFault } from "../testkit/inject-fault.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import {
  meanings,
  mixedChunks,
  mixedSeries,
  replica,
  storedSamples,
  withoutGaps,
} from "../testkit/mixed-series.ts";
import { type ChunkFixture, seriesSet } from "../testkit/series-set.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { bitsOf, columnsOf, decodeXor, STALE_NAN_BITS } from "../testkit/xor.ts";
import { xor2Fixtures } from "../testkit/xor2.ts";
import { description, NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { pointsOf } from "../tsdb/downsample/fixtures.ts";

const RANGE = { minTimeMs: 0, maxTimeMs: 2 ** 50 };

const range: fc.Arbitrary<TimeRange> = fc
  .tuple(fc.nat(400), fc.nat(100))
  .map(([minTimeMs, lengthMs]) => ({ minTimeMs, maxTimeMs: minTimeMs + lengthMs }));

function outside(samples: readonly MixedSample[], ranges: readonly TimeRange[]): MixedSample[] {
  return samples.filter(([t]) => !ranges.some((one) => t >= one.minTimeMs && t <= one.maxTimeMs));
}

class Blocks {
  readonly disk = new MemoryFileSystem();

  async write(name: string, chunks: readonly ChunkFixture[], tombstone?: TimeRange): Promise<void> {
    const source = seriesSource([{ labels: { __name__: "m" }, chunks }]);
    await writeBlock(this.disk, name, source, description(0, RANGE.maxTimeMs));
    const [ref] = await (await openLocalBlock(this.disk, name)).block.refs([]);
    if (tombstone === undefined || ref === undefined) return;
    const bytes = formatTombstones(new Map([[ref, [tombstone]]]));
    await this.disk.writeFileAtomic(`${name}/tombstones`, bytes);
  }

  /** Resolves with the series of the new block. */
  async job(
    inputs: readonly string[],
    directory: string,
    { deleted = [] as readonly TimeRange[], downsampleToMs = 0, resolutionMs = 0 } = {},
  ): Promise<EncodedSeriesSet | undefined> {
    const thanos = { labels: {}, resolutionMs: resolutionMs || downsampleToMs, source: "test" };
    const deletions = deleted.map((one) => ({
      ...one,
      id: "",
      selectors: ["m"],
      requestedAtMs: 0,
    }));
    const answer = await runTask(this.disk, {
      range: RANGE,
      inputs: inputs.map((name) => ({ ulid: name, directory: name })),
      outputs: [{ directory, description: { ...description(0, RANGE.maxTimeMs), thanos } }],
      edits: { deletions },
      downsampleToMs,
    });
    assert.ok(answer.ok, JSON.stringify(answer));
    const { block } = await openLocalBlock(this.disk, directory);
    return (await Array.fromAsync(block.batches()))[0];
  }
}

test("merging replicas with gaps, tombstones and deletions leaves each other sample once [slow]", async () => {
  const replicas = fc.array(fc.tuple(replica, fc.option(range, { nil: undefined, freq: 2 })), {
    minLength: 1,
    maxLength: 3,
  });
  const deletions = fc.array(range, { maxLength: 2 });
  await fc.assert(
    fc.property(mixedSeries, replicas, deletions, async (truth, all, deleted) => {
      const blocks = new Blocks();
      const held = new Set<MixedSample>();
      for (const [i, [{ gaps, samplesMax }, tombstone]] of all.entries()) {
        const samples = withoutGaps(truth, gaps);
        await blocks.write(`in${i}`, mixedChunks(samples, samplesMax), tombstone);
        for (const sample of outside(samples, tombstone ? [tombstone] : [])) held.add(sample);
      }
      const inputs = all.map((_, i) => `in${i}`);
      const merged = await blocks.job(inputs, "out", { deleted });
      const expected = outside(truth, deleted).filter((sample) => held.has(sample));
      assert.deepEqual(meanings(storedSamples(merged)), meanings(expected));
      const { meta } = (await openLocalBlock(blocks.disk, "out")).block;
      assert.equal(meta.stats.numSamples, expected.length);
    }),
    { numRuns: 60 },
  );
});

test("of different samples with one timestamp, the first that is no zero or stale marker stays, whatever its type [slow]", async () => {
  const isZero = ([, value]: MixedSample): boolean =>
    typeof value === "number" ? Object.is(value, 0) : value.count === 0 && Object.is(value.sum, 0);
  const rankOf = (sample: MixedSample): number =>
    typeof sample[1] === "object" && sample[1].isStale ? 0 : isZero(sample) ? 1 : 2;
  const merger = new ChunkMerger();
  await fc.assert(
    fc.property(mixedSeries, mixedSeries, fc.constantFrom(0, 5, 30), (left, other, shiftMs) => {
      const right = other.map(([timeMs, value]) => [timeMs + shiftMs, value] as const);
      const sources = [left, right]
        .flatMap((samples) => mixedChunks(samples, 7).map((chunk) => ({ chunk, samples })))
        .sort((a, b) =>
          Number(a.chunk.columns.timestampsMs[0]! - b.chunk.columns.timestampsMs[0]!),
        );
      const model = new Map<number, MixedSample>();
      for (const { chunk, samples } of sources) {
        const times = chunk.columns.timestampsMs;
        for (const sample of samples) {
          if (sample[0] < times[0]! || sample[0] > times.at(-1)!) continue;
          const known = model.get(sample[0]);
          if (!known || rankOf(known) < rankOf(sample)) model.set(sample[0], sample);
        }
      }
      const set = seriesSet([{ labels: { a: "b" }, chunks: sources.map(({ chunk }) => chunk) }]);
      assert.deepEqual(
        meanings(storedSamples(merger.merge(set))),
        meanings([...model.values()].sort(([a], [b]) => a - b)),
      );
    }),
    { numRuns: 60 },
  );
});

const counter = (timeMs: number, count: number): MixedSample => [
  timeMs,
  histogram({ positiveBuckets: [count] }),
];

test("a reset that only the merged samples show begins a chunk with a reset header", async () => {
  const blocks = new Blocks();
  await blocks.write("a", mixedChunks([counter(10, 1), counter(40, 5)]));
  await blocks.write("b", mixedChunks([counter(20, 9)]));
  const merged = (await blocks.job(["a", "b"], "out"))!;
  assert.deepEqual([...merged.chunkMinTimesMs], [10, 40]);
  // Unknown, then counter reset.
  assert.deepEqual(
    [0, 1].map((chunk) => chunkBytes(merged, chunk)[2]),
    [0, 0b1000_0000],
  );
});

test("a merge that loses a histogram fails verification", async (t) => {
  const blocks = new Blocks();
  await blocks.write("a", mixedChunks([counter(10, 1), counter(40, 5)]));
  await blocks.write("b", mixedChunks([counter(20, 9)]));
  injectFault(t, SampleCodec.prototype, "encode", (real, samples) => real(samples).slice(0, 1));
  await assert.rejects(blocks.job(["a", "b"], "out"), /block-verification/);
});

test("every histogram survives both downsamplings, reaches queries, and can be deleted there [slow]", async () => {
  await fc.assert(
    fc.property(mixedSeries, range, async (truth, deleted) => {
      const blocks = new Blocks();
      await blocks.write("raw", mixedChunks(truth, 7));
      await blocks.job(["raw"], "fine", { downsampleToMs: 50 });
      const coarse = (await blocks.job(["fine"], "coarse", { downsampleToMs: 200 }))!;
      const histograms = truth.filter(([, value]) => typeof value !== "number");
      assert.deepEqual(meanings(storedSamples(coarse)), meanings(histograms));

      const { block } = await openLocalBlock(blocks.disk, "coarse");
      const found = await block.select({ ...RANGE, matchers: [], limits: NO_LIMITS });
      const chunkEncodings = found.chunkEncodings.map((one) => (one === 129 ? 255 : one));
      assert.deepEqual(meanings(storedSamples({ ...found, chunkEncodings })), meanings(histograms));

      const left = await blocks.job(["coarse"], "left", { deleted: [deleted], resolutionMs: 200 });
      assert.deepEqual(meanings(storedSamples(left)), meanings(outside(histograms, [deleted])));
    }),
    { numRuns: 30 },
  );
});

test("downsampling keeps the float staleness marker that ends a series of histograms", async () => {
  const blocks = new Blocks();
  await blocks.write("raw", [
    ...mixedChunks([counter(10, 1)]),
    { columns: columnsOf([[20, "stale"]]) },
  ]);
  await blocks.job(["raw"], "fine", { downsampleToMs: 50 });
  const set = (await blocks.job(["fine"], "coarse", { downsampleToMs: 200 }))!;
  assert.deepEqual([...bitsOf(decodeXor(chunkBytes(set, 1)).values)], [STALE_NAN_BITS]);
});

test("XOR2 chunks are copied, merged with XOR, cut and downsampled", async () => {
  const fixtures = xor2Fixtures().filter(({ columns }) => columns.timestampsMs[0]! > 0n);
  const chunk = fixtures.findLast(({ columns }) => columns.values.length === 140)!;
  const times = Array.from(chunk.columns.timestampsMs, Number);
  const blocks = new Blocks();
  await blocks.write("a", [chunk]);
  assert.deepEqual(chunkBytes((await blocks.job(["a", "a"], "copy"))!, 0), chunk.bytes);

  await blocks.write("b", [{ columns: columnsOf([[times[0]! + 1, 7]]) }]);
  const deleted = [{ minTimeMs: times[50]!, maxTimeMs: times[99]! }];
  const values = Array.from(chunk.columns.values, (value, i) => [times[i]!, value] as const);
  assert.deepEqual(
    storedSamples(await blocks.job(["a", "b"], "merged", { deleted })),
    outside(values, deleted).toSpliced(1, 0, [times[0]! + 1, 7]),
  );

  const finite = fixtures.find(
    ({ columns: { values: all } }) => all.length === 3 && all.every(Number.isFinite),
  )!;
  await blocks.write("c", [finite]);
  const [windows] = pointsOf((await blocks.job(["c"], "windows", { downsampleToMs: 2 ** 31 }))!);
  const total = (points: readonly (readonly [number, number])[] = []) =>
    points.reduce((sum, [, value]) => sum + value, 0);
  assert.equal(total(windows?.parts.count), 3);
  assert.equal(
    total(windows?.parts.sum),
    finite.columns.values.reduce((a, b) => a + b),
  );
});

test("an upload's histogram chunks are decoded and checked against the index", async () => {
  const [chunk] = mixedChunks([counter(10, 1), counter(20, 2)]) as [ChunkFixture];
  const verify = async (one: ChunkFixture) => {
    const blocks = new Blocks();
    await blocks.write("upload", [one]);
    const answer = await runTask(blocks.disk, { verify: "upload", decodesChunks: true });
    return answer.ok ? answer.blocks[0]?.stats.numSamples : answer.message;
  };
  assert.equal(await verify(chunk), 2);
  assert.match(`${await verify({ ...chunk, columns: columnsOf([[10, 0]]) })}`, /time range/);
  assert.match(`${await verify({ ...chunk, bytes: chunk.bytes!.subarray(0, 9) })}`, /ends early/);
});
