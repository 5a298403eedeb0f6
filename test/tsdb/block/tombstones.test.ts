import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { CorruptionError } from "../../../src/base/errors.ts";
import { writeBlock } from "../../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import {
  formatTombstones,
  parseTombstones,
  remainingRanges,
} from "../../../src/tsdb/block/tombstones.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, description, NO_LIMITS } from "./fixtures.ts";

const ranges = fc
  .array(fc.record({ from: fc.integer({ min: -50, max: 400 }), length: fc.nat(90) }), {
    maxLength: 5,
  })
  .map((all) => all.map(({ from, length }) => ({ minTimeMs: from, maxTimeMs: from + length })));

test("deleted samples are in no answer and go with the next rewrite [slow]", async () => {
  const samples = Array.from({ length: 30 }, (_, i): [number, number] => [i * 10, i]);
  const fixtures = ["a", "b"].map((id) => ({
    labels: { id },
    chunks: cutChunks(columnsOf(samples), 12),
  }));
  await fc.assert(
    fc.property(ranges, async (deleted) => {
      const disk = new MemoryFileSystem();
      const whole = await blockOf(fixtures, { disk });
      const [ref = 0] = await whole.refs([{ type: "=", name: "id", value: "a" }]);
      await disk.writeFileAtomic("block/tombstones", formatTombstones(new Map([[ref, deleted]])));
      const { block } = await openLocalBlock(disk, "block");
      const isLeft = ([timeMs]: readonly [number, number]) =>
        !deleted.some((range) => timeMs >= range.minTimeMs && timeMs <= range.maxTimeMs);
      const left = samples.filter(isLeft).map(([timeMs, value]) => [timeMs, String(value)]);
      const all = samples.map(([timeMs, value]) => [timeMs, String(value)]);

      const set = await block.select({
        matchers: [],
        minTimeMs: 0,
        maxTimeMs: 1000,
        limits: NO_LIMITS,
      });
      const selected = readSeriesSet(set);
      assert.deepEqual(selected["id=a"] ?? [], left);
      assert.deepEqual(selected["id=b"], all);

      await writeBlock(disk, "rewritten", block, description(0, 1000));
      const { block: rewritten } = await openLocalBlock(disk, "rewritten");
      assert.equal(rewritten.meta.stats.numSamples, left.length + all.length);
      for await (const batch of rewritten.batches()) {
        const read = readSeriesSet(batch);
        assert.deepEqual(read["id=a"] ?? [], left);
        assert.deepEqual(read["id=b"], all);
      }
    }),
    { numRuns: 60 },
  );
});

test("the file holds what was put in, and notices damage [slow]", async () => {
  await fc.assert(
    fc.property(fc.dictionary(fc.nat(10 ** 6).map(String), ranges), fc.nat(), (byRef, at) => {
      const tombstones = new Map(Object.entries(byRef).map(([ref, all]) => [Number(ref), all]));
      const bytes = formatTombstones(tombstones);
      const times = (read: ReturnType<typeof parseTombstones>, ref: number) =>
        Array.from({ length: 500 }, (_, i) => i - 50).filter(
          (timeMs) =>
            remainingRanges({ minTimeMs: timeMs, maxTimeMs: timeMs }, read.get(ref) ?? [])
              .length === 0,
        );
      const read = parseTombstones(bytes, "tombstones");
      for (const [ref, all] of tombstones) {
        const expected = Array.from({ length: 500 }, (_, i) => i - 50).filter((timeMs) =>
          all.some((range) => timeMs >= range.minTimeMs && timeMs <= range.maxTimeMs),
        );
        assert.deepEqual(times(read, ref), expected);
      }
      const damaged = bytes.slice();
      damaged[at % bytes.length]! ^= 1 << (at % 8);
      assert.throws(() => parseTombstones(damaged, "tombstones"), CorruptionError);
    }),
  );
});

test("a file of Prometheus without tombstones is read, and everything can be deleted", () => {
  const empty = Uint8Array.of(0x01, 0x30, 0xba, 0x30, 1, 0, 0, 0, 0);
  assert.equal(parseTombstones(empty, "tombstones").size, 0);
  assert.deepEqual(formatTombstones(new Map()), empty);
  const always = { minTimeMs: -(2 ** 63), maxTimeMs: 2 ** 63 };
  const bytes = formatTombstones(new Map([[7, [always]]]));
  assert.deepEqual(parseTombstones(bytes, "tombstones").get(7), [always]);
});

test("series in any order, and named twice, are found and take 24 bytes for each range", () => {
  const range = (minTimeMs: number, maxTimeMs: number) => ({ minTimeMs, maxTimeMs });
  const written: [number, ReturnType<typeof range>[]][] = [
    [9, [range(5, 6)]],
    [0, [range(1, 2)]],
    [9, [range(0, 4), range(8, 9)]],
    [4, [range(-3, 3)]],
  ];
  const read = parseTombstones(formatTombstones(written), "tombstones");
  assert.deepEqual(
    [...read],
    [
      [0, [range(1, 2)]],
      [4, [range(-3, 3)]],
      [9, [range(0, 6), range(8, 9)]],
    ],
  );
  assert.deepEqual(
    [0, 1, 4, 9, 10].filter((ref) => read.has(ref)),
    [0, 4, 9],
  );
  assert.deepEqual([read.size, read.memoryBytes, read.get(10)], [3, 5 * 24, undefined]);
});
