import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import {
  type CompactionOptions,
  planCompactions,
} from "../../../src/compactor/plan/compactions.ts";
import type { BlockMeta } from "../../../src/tsdb/block/block-meta.ts";
import { block, HOUR_MS, RANGES_MS, shown } from "./blocks.ts";

const OPTIONS: CompactionOptions = {
  rangesMs: RANGES_MS,
  firstLevelWaitMs: 25 * 60_000,
  jobBlocksMax: 64,
  shardCount: 0,
  splitGroups: 1,
};

function plan(blocks: readonly BlockMeta[], nowHour: number, options = {}): string[] {
  return planCompactions(blocks, { ...OPTIONS, ...options }, nowHour * HOUR_MS).map(shown);
}

test("replicas of a range are merged once all of them have had time to come", () => {
  const replicas = [block("a 0-2"), block("b 0-2"), block("c 0-2", { uploadedAtHour: 3 })];
  assert.deepEqual(plan(replicas, 3.1), []);
  assert.deepEqual(plan(replicas, 3.5), ["merge 0-2: a b c"]);
});

test("2 h, then 12 h, then 24 h, each when its window is over", () => {
  const twoHours = (from: number, to: number) =>
    Array.from({ length: (to - from) / 2 }, (_, i) => {
      const start = from + 2 * i;
      return block(`h${start} ${start}-${start + 2}`);
    });
  assert.deepEqual(plan(twoHours(0, 12), 13.9), []);
  assert.deepEqual(plan(twoHours(0, 12), 14), ["merge 0-12: h0 h2 h4 h6 h8 h10"]);
  const halves = [block("am 0-12", { level: 2 }), ...twoHours(12, 24)];
  assert.deepEqual(plan(halves, 25), []);
  // The day is over: the afternoon does not get a block of its own first.
  assert.deepEqual(plan(halves, 26), ["merge 0-24: am h12 h14 h16 h18 h20 h22"]);
  assert.deepEqual(plan([block("day 0-24", { level: 3 })], 100), []);
});

test("a backlog of a day is written once, and late blocks are merged in", () => {
  const backlog = [0, 2, 4].flatMap((h) => [
    block(`a${h} ${h}-${h + 2}`),
    block(`b${h} ${h}-${h + 2}`),
  ]);
  assert.deepEqual(plan(backlog, 200), ["merge 0-6: a0 b0 a2 b2 a4 b4"]);
  const late = [block("day 0-24", { level: 3 }), block("late 4-6", { uploadedAtHour: 60 })];
  assert.deepEqual(plan(late, 60), []);
  assert.deepEqual(plan(late, 61), ["merge 0-24: day late"]);
});

test("what does not belong together stays apart", () => {
  const blocks = [
    block("a 0-2", { labels: { replica: "1" } }),
    block("b 0-2", { labels: { replica: "2" } }),
    block("c 0-2", { labels: { replica: "1", __out_of_order__: "true" } }),
    block("d 0-2", { resolutionMs: 300_000 }),
    block("e 0-2", { resolutionMs: 300_000 }),
  ];
  assert.deepEqual(plan(blocks, 5), ["merge 0-2: a c"]);
});

test("blocks across the borders of a window, and of the future, are left alone", () => {
  const blocks = [block("a 1-3"), block("b 1-3"), block("x 23-25"), block("y 23-25")];
  assert.deepEqual(plan(blocks, 100), ["merge 1-3: a b"]);
  assert.deepEqual(plan([block("a 48-50"), block("b 48-50")], 10), []);
});

test("a job has no more blocks than it may read at once; the rest follows", () => {
  const blocks = Array.from({ length: 7 }, (_, i) => block(`b${i} 0-2`));
  assert.deepEqual(plan(blocks, 100, { jobBlocksMax: 4 }), ["merge 0-2: b0 b1 b2 b3"]);
  const rest = [block("m 0-2", { sources: ["b0", "b1", "b2", "b3"] }), ...blocks.slice(4)];
  assert.deepEqual(plan(rest, 100, { jobBlocksMax: 4 }), ["merge 0-2: b4 b5 b6 m"]);
});

test("a big tenant's blocks are split, then merged shard by shard", () => {
  const split = { shardCount: 2 };
  const fresh = [block("a 0-2"), block("b 0-2")];
  assert.deepEqual(plan(fresh, 3, split), ["split 0-2 into 2: a b"]);
  // A single one too: it has to become shards.
  assert.deepEqual(plan([block("a 0-2")], 3, split), ["split 0-2 into 2: a"]);
  const shards = [0, 2].flatMap((h) => [
    block(`p${h} ${h}-${h + 2}`, { shard: "1_of_2", level: 2 }),
    block(`q${h} ${h}-${h + 2}`, { shard: "2_of_2", level: 2 }),
  ]);
  assert.deepEqual(plan(shards, 100, split), ["merge 0-4: p0 p2", "merge 0-4: q0 q2"]);
  // A late block is split before the shards of its day are merged with it.
  const late = [...shards, block("late 0-2", { uploadedAtHour: 90 })];
  assert.deepEqual(plan(late, 100, split), ["split 0-2 into 2: late"]);
});

test("blocks to split are dealt out to groups", () => {
  const blocks = Array.from({ length: 12 }, (_, i) =>
    block(`ULID${String(i).padStart(4, "0")} 0-2`),
  );
  const jobs = planCompactions(blocks, { ...OPTIONS, shardCount: 2, splitGroups: 3 }, 1e9);
  assert.equal(jobs.length, 3);
  assert.equal(new Set(jobs.map(({ key }) => key)).size, 3);
  const ulids = jobs.flatMap((job) => job.blocks.map(({ ulid }) => ulid)).sort();
  assert.deepEqual(
    ulids,
    blocks.map(({ ulid }) => ulid),
  );
});

test("property: whatever blocks there are, doing the jobs comes to an end with one block for a group and day", async () => {
  const fixture = fc.record({
    start: fc.integer({ min: 0, max: 23 }),
    replica: fc.constantFrom("1", "2"),
    length: fc.constantFrom(1, 2),
  });
  await fc.assert(
    fc.property(
      fc.array(fixture, { maxLength: 40 }),
      fc.constantFrom(0, 2, 3),
      fc.integer({ min: 2, max: 9 }),
      (fixtures, shardCount, jobBlocksMax) => {
        let blocks = fixtures.map(({ start, replica, length }, i) => {
          const from = 2 * start;
          return block(`u${i} ${from}-${from + length}`, { labels: { replica } });
        });
        const sources = new Set(blocks.map(({ ulid }) => ulid));
        let next = 0;
        for (let round = 0; ; round++) {
          assert.ok(round < 100, "the plan never ends");
          const options = { ...OPTIONS, shardCount, jobBlocksMax, splitGroups: 2 };
          const jobs = planCompactions(blocks, options, 1000 * HOUR_MS);
          if (jobs.length === 0) break;
          const used = jobs.flatMap((job) => job.blocks);
          assert.equal(new Set(used).size, used.length, "a block is in two jobs");
          blocks = blocks.filter((one) => !used.includes(one));
          for (const { kind, minTimeMs, maxTimeMs, blocks: inputs } of jobs) {
            const shards = kind === "split" ? [...Array(shardCount).keys()] : [undefined];
            for (const shard of shards) {
              const from = inputs[0]!;
              const own = from.thanos?.labels["__compactor_shard_id__"];
              const id = shard === undefined ? own : `${shard + 1}_of_${shardCount}`;
              blocks.push(
                block(`m${next++} ${minTimeMs / HOUR_MS}-${maxTimeMs / HOUR_MS}`, {
                  sources: [...new Set(inputs.flatMap(({ compaction }) => compaction.sources))],
                  level: 2,
                  labels: { replica: from.thanos?.labels["replica"] ?? "" },
                  ...(id === undefined ? {} : { shard: id }),
                }),
              );
            }
          }
        }
        const left = new Set(blocks.flatMap(({ compaction }) => compaction.sources));
        assert.deepEqual(left, sources);
        const places = blocks.map(({ minTimeMs, thanos }) =>
          JSON.stringify([Math.floor(minTimeMs / (24 * HOUR_MS)), thanos?.labels]),
        );
        assert.equal(new Set(places).size, places.length);
      },
    ),
  );
});
