/** The tasks that make, merge and cut lossless copies, against a plain model of their samples. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { TimeRange } from "../../src/base/time-range.ts";
import { verifyOpenBlock } from "../../src/compactor/jobs/verify-block.ts";
import { scanBeside } from "../../src/compactor/merge/merge-source.ts";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { ChunkPacker } from "../../src/tsdb/block/pack-chunks.ts";
import { histogram } from "../testkit/histograms.ts";
import { injectFault } from "../testkit/inject-fault.ts";
import { mixedChunks, mixedSeries, replica, withoutGaps } from "../testkit/mixed-series.ts";
import { ODD_BITS } from "../testkit/packed.ts";
import { STALE_NAN_BITS } from "../testkit/xor.ts";
import { xor2Fixtures } from "../testkit/xor2.ts";
import { bits, CopyTasks, chunksOf, counter, DAY_MS, type Sample } from "./copy-tasks.ts";

const { packed, xor, xor2 } = CHUNK_ENCODING;
const STEP_MS = 900_000;
const day = (n: number) => ({ minTimeMs: n * DAY_MS, maxTimeMs: (n + 1) * DAY_MS });

function outside(samples: readonly Sample[], ranges: readonly TimeRange[]): Sample[] {
  return samples.filter(([t]) => !ranges.some((one) => t >= one.minTimeMs && t <= one.maxTimeMs));
}

function range(count: number, stepMs: number) {
  return fc
    .tuple(fc.nat(count), fc.nat(count / 3))
    .map(([at, length]) => ({ minTimeMs: at * stepMs, maxTimeMs: (at + length) * stepMs }));
}

test("property: a copy has every bit that tombstones, cuts and deletions leave of its sources [slow]", async () => {
  const source = fc.record({
    steps: range(300, 1),
    every: fc.integer({ min: 1, max: 3 }),
    samplesMax: fc.constantFrom(7, 120),
    isCopy: fc.boolean(),
    tombstone: fc.option(range(300, STEP_MS), { freq: 2 }),
    without: fc.array(fc.oneof(range(300, STEP_MS), fc.nat(3).map(day)), { maxLength: 2 }),
  });
  const odd = fc.array(fc.tuple(fc.nat(400), fc.constantFrom(...ODD_BITS, bits(Math.PI))));
  const sources = fc.array(source, { minLength: 1, maxLength: 4 });
  const deletions = fc.array(range(300, STEP_MS), { maxLength: 2 });
  await fc.assert(
    fc.property(sources, odd, deletions, async (all, oddValues, deleted) => {
      const tasks = new CopyTasks();
      const special = new Map(oddValues);
      const truth = counter(0, 401, STEP_MS).map(([t, v], i): Sample => [t, special.get(i) ?? v]);
      const held = new Set<Sample>();
      const inputs = [];
      for (const [i, { steps, every, samplesMax, isCopy, tombstone, without }] of all.entries()) {
        const own = truth
          .slice(steps.minTimeMs, steps.maxTimeMs + 1)
          .filter((_, k) => k % every === 0);
        await tasks.write(`raw${i}`, { a: chunksOf(own, samplesMax), b: chunksOf(own) });
        if (isCopy) await tasks.run([`raw${i}`], `copy${i}`);
        const directory = isCopy ? `copy${i}` : `raw${i}`;
        if (tombstone) await tasks.tombstone(directory, tombstone);
        inputs.push({ directory, without });
        const cuts = without.map((one) => ({ ...one, maxTimeMs: one.maxTimeMs - 1 }));
        for (const one of outside(own, tombstone ? [...cuts, tombstone] : cuts)) held.add(one);
      }
      const { blocks } = await tasks.run(inputs, "out", { deleted });
      const b = truth.filter((one) => held.has(one));
      const a = outside(b, deleted);
      assert.deepEqual([await tasks.samples("out", "a"), await tasks.samples("out", "b")], [a, b]);
      const series = Object.values(await tasks.chunks("out"));
      assert.deepEqual(blocks[0]!.stats, {
        numSamples: a.length + b.length,
        numSeries: series.length,
        numChunks: series.flat().length,
      });
      for (const chunks of series) {
        const days = chunks
          .filter(({ encoding }) => encoding === packed)
          .map(({ minTimeMs, maxTimeMs }) =>
            [minTimeMs, maxTimeMs].map((t) => Math.floor(t / DAY_MS)),
          );
        assert.ok(days.every(([first, last], i) => first === last && first !== days[i - 1]?.[0]));
      }
      await verifyOpenBlock(await tasks.open("out"), "out");
    }),
    { numRuns: 30, seed: 77 },
  );
});

test("property: series that switch between floats and histograms keep each sample, in order [slow]", async () => {
  const replicas = fc.array(replica, { minLength: 1, maxLength: 3 });
  const deletions = fc.array(range(42, 10), { maxLength: 1 });
  await fc.assert(
    fc.property(mixedSeries, replicas, deletions, async (truth, all, deleted) => {
      const tasks = new CopyTasks();
      for (const [i, { gaps, samplesMax }] of all.entries()) {
        await tasks.write(`raw${i}`, { a: mixedChunks(withoutGaps(truth, gaps), samplesMax) });
      }
      const raw = all.map((_, i) => `raw${i}`);
      await tasks.run(raw, "merged", { deleted, lossless: false });
      await tasks.run(["raw0"], "first");
      await tasks.run(["first", ...raw.slice(1)], "copy", { deleted });
      assert.deepEqual(await tasks.samples("copy"), await tasks.samples("merged"));
      assert.ok(!(await tasks.encodings("merged"))?.includes(packed));
    }),
    { numRuns: 20, seed: 77 },
  );
});

test("a day is one chunk, or as few as hold it, and merges copy those without packing again [slow]", async (t) => {
  const tasks = new CopyTasks();
  await tasks.write("raw0", { a: chunksOf(counter(0, 1440)) });
  await tasks.write("raw1", { a: chunksOf(counter(DAY_MS, 66_000, 1000)) });
  await tasks.run(["raw0"], "day0");
  await tasks.run(["raw1"], "day1");
  const bytesOf = async (name: string) => (await tasks.chunks(name))["a"]!.map((one) => one.bytes);
  const pack = t.mock.method(ChunkKernel.prototype, "pack");
  await tasks.run(["day1", "day0", "day1"], "both");
  assert.deepEqual(await tasks.encodings("both"), [packed, packed, packed]);
  assert.deepEqual(await bytesOf("both"), [...(await bytesOf("day0")), ...(await bytesOf("day1"))]);
  await tasks.run([{ directory: "both", without: [day(1)] }], "split");
  assert.deepEqual(await bytesOf("split"), await bytesOf("day0"));
  assert.equal(pack.mock.callCount(), 0);
});

test("histograms, unknown encodings, start times and smaller raw chunks are copied unchanged", async () => {
  const tasks = new CopyTasks();
  const fixtures = xor2Fixtures().filter(
    ({ columns: { timestampsMs: times } }) => times[0]! > 0n && times.at(-1)! < 2n ** 50n,
  );
  const flips = Array.from(
    { length: 120 },
    (_, i): Sample => [i * 1000, bits(Math.PI) ^ (BigInt((i * i * 31) % 7 < 3) << 63n)],
  );
  await tasks.write("raw", {
    histograms: mixedChunks([[10, histogram({ positiveBuckets: [1] })]]),
    unknown: chunksOf(counter(0, 100)).map((chunk) => ({ ...chunk, encoding: 9 })),
    starts: fixtures.filter(({ bytes }) => bytes[2] !== 0).slice(0, 1),
    flips: chunksOf(flips),
  });
  await tasks.run(["raw"], "copy");
  const [raw, copy] = [await tasks.chunks("raw"), await tasks.chunks("copy")];
  for (const [name, encoding] of Object.entries({
    histograms: 2,
    unknown: 9,
    starts: xor2,
    flips: xor,
  })) {
    assert.deepEqual(
      copy[name]!.map((chunk) => [chunk.encoding, chunk.bytes]),
      [[encoding, raw[name]![0]!.bytes]],
      name,
    );
  }
});

test("a copy that would have to cut an unknown chunk names its block", async () => {
  const tasks = new CopyTasks();
  await tasks.write("raw", {
    a: chunksOf(counter(0, 100)).map((one) => ({ ...one, encoding: 9 })),
  });
  const { ulid } = (await tasks.open("raw")).meta;
  const cut = { minTimeMs: 0, maxTimeMs: 60_000 };
  const byDeletion = await tasks.attempt(["raw"], "copy", { deleted: [cut] });
  await tasks.tombstone("raw", cut);
  for (const answer of [byDeletion, await tasks.attempt(["raw"], "copy")]) {
    assert.deepEqual(answer.ok || answer.unsupported, [ulid]);
  }
});

test("a late sample joins its day, and a real value replaces a stale marker", async () => {
  const tasks = new CopyTasks();
  const early = counter(0, 100).with(50, [3_000_000, STALE_NAN_BITS]);
  const late: Sample[] = [
    [60_000, bits(-1)],
    [3_000_000, bits(5)],
    [3_000_001, bits(6)],
  ];
  await tasks.write("raw", { a: chunksOf(early) });
  await tasks.write("late", { a: chunksOf(late) });
  await tasks.run(["raw"], "copy");
  await tasks.run(["copy", "late"], "out");
  assert.deepEqual(await tasks.samples("out"), early.toSpliced(50, 1, ...late.slice(1)));
  assert.deepEqual(await tasks.encodings("out"), [packed]);
});

test("series that expire, are deleted or are cut out leave no labels behind", async () => {
  const tasks = new CopyTasks();
  const [first, second] = [chunksOf(counter(0, 100)), chunksOf(counter(DAY_MS, 100))];
  await tasks.write("raw", { a: first, b: first, c: second, d: first });
  await tasks.run(["raw"], "copy");
  const expiry = { rules: [{ selector: "b", hasExpired: true }], othersExpired: false };
  await tasks.run(["copy"], "edited", { deleted: [day(0)], expiry });
  assert.deepEqual(await tasks.symbols("edited"), ["__name__", "c", "d"]);
  await tasks.run([{ directory: "copy", without: [day(0)] }], "split");
  assert.deepEqual(await tasks.symbols("split"), ["__name__", "c"]);
});

test("the more copies a job reads, the smaller are their batches", async () => {
  const tasks = new CopyTasks();
  const chunks = chunksOf(counter(0, 5));
  const series = Array.from({ length: 300 }, (_, i) => [`m${i}`, chunks] as const);
  await tasks.write("raw", Object.fromEntries(series));
  await tasks.run(["raw"], "copy");
  const copy = await tasks.open("copy");
  const sizes = (count: number) =>
    Array.fromAsync(scanBeside(copy, count), ({ set }) => set.seriesCount);
  assert.deepEqual([await sizes(2), await sizes(32)], [[300], [256, 44]]);
});

test("a copy can be split into shards", async () => {
  const tasks = new CopyTasks();
  const names = ["a", "b", "c", "d", "e", "f", "g", "h"];
  await tasks.write("raw", Object.fromEntries(names.map((one) => [one, chunksOf(counter(0, 50))])));
  await tasks.run(["raw"], ["left", "right"]);
  const shards = [await tasks.chunks("left"), await tasks.chunks("right")].map(Object.keys);
  assert.ok(shards.every((one) => one.length > 0));
  assert.deepEqual(shards.flat().sort(), names);
});

test("a copy does not become a raw block, nor aggregates a copy", async () => {
  const tasks = new CopyTasks();
  await tasks.write("raw", { a: chunksOf(counter(0, 100)) });
  await tasks.run(["raw"], "copy");
  await tasks.run(["raw"], "old", { downsampleToMs: 300_000 });
  await assert.rejects(tasks.run(["raw", "copy"], "out", { lossless: false }), /copy stays one/);
  await assert.rejects(tasks.run(["old"], "out"), /is made from samples/);
});

type Change = (times: Float64Array, words: BigUint64Array) => number | undefined;

const FAULTS: Record<string, Change> = {
  "the last bit of a value": (_, words) => void (words[70]! ^= 1n),
  "the sign of a zero": (_, words) => void (words[10] = bits(0)),
  "a stale marker for a NaN": (_, words) => void (words[20] = STALE_NAN_BITS),
  "a time": (times) => {
    times[70]!++;
  },
  "a lost sample": (times) => times.length - 1,
};

for (const [what, change] of Object.entries(FAULTS)) {
  test(`verification notices ${what}, with and without overlapping sources`, async (t) => {
    const tasks = new CopyTasks();
    const samples = counter(0, 200)
      .with(10, [600_000, bits(-0)])
      .with(20, [1_200_000, ODD_BITS[1]!]);
    await tasks.write("raw", { a: chunksOf(samples) });
    await tasks.write("replica", { a: chunksOf(samples, 50) });
    injectFault(t, ChunkKernel.prototype, "pack", (real, columns) => {
      const [times, values] = [columns.times.slice(), columns.values.slice()];
      const count = change(times, new BigUint64Array(values.buffer));
      return real({ times: times.subarray(0, count), values: values.subarray(0, count) });
    });
    for (const inputs of [["raw"], ["raw", "replica"]]) {
      const answer = await tasks.attempt(inputs, "copy");
      assert.ok(!answer.ok);
      assert.deepEqual([answer.code, answer.damaged], ["block-verification", undefined]);
      assert.match(answer.message, /source is kept: series a: the sample at \d+ ms differs/);
    }
    assert.deepEqual(await tasks.samples("raw"), samples);
  });
}

test("verification notices a changed bit in any byte of a copied chunk, and a lost series [slow]", async (t) => {
  const tasks = new CopyTasks();
  const samples = counter(0, 30).map(([time], i): Sample => [time + (i % 3), bits((i * i) % 11)]);
  await tasks.write("raw", { a: chunksOf(samples) });
  await tasks.run(["raw"], "copy");
  const [{ bytes }] = (await tasks.chunks("copy"))["a"] as unknown as [{ bytes: number[] }];
  let at = 0;
  injectFault(t, ChunkPacker.prototype, "pack", (real, input) => {
    const set = real(input);
    if (at === bytes.length) return { ...set, chunkOffsets: new Uint32Array(2) };
    return { ...set, data: set.data.with(at, set.data[at]! ^ 1) };
  });
  for (; at <= bytes.length; at++) {
    const answer = await tasks.attempt(["copy"], "out");
    // The lowest bit of some bytes is padding.
    if (answer.ok) assert.deepEqual(await tasks.samples("out"), samples, `byte ${at}`);
    else assert.equal(answer.code, "block-verification", `byte ${at}`);
  }
});

test("a copy contains an older copy, lossless or of 5 m, only if it has all of its samples [slow]", async () => {
  const tasks = new CopyTasks();
  const all = counter(0, 300);
  const versions = {
    same: all,
    fewer: all.slice(5, 200),
    more: all.toSpliced(8, 0, [420_001, bits(1)]),
    other: all.with(7, [420_000, bits(1)]),
  };
  const compared = [];
  for (const [name, samples] of Object.entries(versions)) {
    await tasks.write(name, { a: chunksOf(samples) });
    await tasks.run([name], `${name}-copy`);
    await tasks.run([name], `${name}-5m`, { downsampleToMs: 300_000 });
    for (const directory of [`${name}-copy`, `${name}-5m`]) {
      compared.push({ ulid: directory, directory, edits: { deletions: [] } });
    }
  }
  const { contained } = await tasks.run(["same"], "out", { compared });
  assert.deepEqual(contained, ["same-copy", "same-5m", "fewer-copy", "fewer-5m", "other-5m"]);

  const deletions = [
    { id: "", selectors: ["a"], requestedAtMs: 0, minTimeMs: 420_001, maxTimeMs: 420_001 },
  ];
  const excused = [{ ulid: "more", directory: "more-copy", edits: { deletions } }];
  assert.deepEqual((await tasks.run(["same"], "out", { compared: excused })).contained, ["more"]);
  const lossy = { downsampleToMs: 300_000, compared: compared.slice(0, 1) };
  assert.deepEqual((await tasks.run(["same"], "out", lossy)).contained, []);
});
