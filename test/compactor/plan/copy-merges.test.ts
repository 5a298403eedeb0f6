import assert from "node:assert/strict";
import test from "node:test";
import { planCopyMerges } from "../../../src/compactor/plan/copy-merges.ts";
import type { BlockMeta } from "../../../src/tsdb/block/block-meta.ts";
import { block, HOUR_MS, RANGES_MS } from "./blocks.ts";

const DAY_MS = 24 * HOUR_MS;

function copies(count: number, indexBytes = 1, name = "d"): BlockMeta[] {
  return Array.from({ length: count }, (_, day) => {
    const one = block(`${name}${day} ${24 * day}-${24 * day + 24}`, {
      resolutionMs: 300_000,
      origin: {},
    });
    const files = [{ path: "index", sizeBytes: indexBytes }];
    return { ...one, thanos: { ...one.thanos!, files } };
  });
}

/** The days of each merge, and the numbers of its blocks and members. */
function merges(
  blocks: readonly BlockMeta[],
  { periodDays = 0, changing = [] as BlockMeta[] } = {},
) {
  const retention = {
    periodMs: periodDays * DAY_MS,
    rules: [],
    byResolution: new Map(),
    isDownsampled: true,
  };
  const limits = { firstLevelWaitMs: 0, jobBlocksMax: 64, shardCount: 0, splitGroups: 1 };
  const options = { ...limits, rangesMs: RANGES_MS, retention, deletions: [] };
  return planCopyMerges(blocks, changing, options, 33 * DAY_MS).map(
    (job) =>
      `${job.minTimeMs / DAY_MS}-${job.maxTimeMs / DAY_MS}: ${job.blocks.length} ${job.pieces?.[0]?.length}`,
  );
}

test("shorter windows are merged where the indexes exceed 1 GiB", () => {
  assert.deepEqual(merges(copies(16, 2 ** 26)), ["0-16: 16 16"]);
  assert.deepEqual(merges(copies(16, 2 ** 27)), ["0-8: 8 8", "8-16: 8 8"]);
  assert.deepEqual(merges(copies(16, 2 ** 30)), []);
});

test("no window is merged that retention would split within its own length", () => {
  assert.deepEqual(merges(copies(16, 2 ** 22), { periodDays: 66 }), ["0-16: 16 16"]);
  assert.deepEqual(merges(copies(16, 2 ** 22), { periodDays: 65 }), ["0-8: 8 8", "8-16: 8 8"]);
  assert.deepEqual(merges(copies(4), { periodDays: 34 }), ["2-4: 2 2"]);
});

test("small copies are also merged in windows of 16 days", () => {
  assert.deepEqual(merges(copies(16), { periodDays: 50 }), ["0-16: 16 16"]);
  assert.deepEqual(merges(copies(16), { periodDays: 49 }), ["0-8: 8 8", "8-16: 8 8"]);
});

test("a window waits whole for a job on any of its days", () => {
  assert.deepEqual(merges(copies(16), { changing: [block("raw 480-504")] }), []);
});

test("twins become one member, and other copies of the same day stay apart", () => {
  const days = copies(2);
  assert.deepEqual(merges([...days, { ...days[0]!, ulid: "twin" }]), ["0-2: 3 2"]);
  assert.deepEqual(merges([...days, ...copies(1, 1, "late")]), ["0-2: 2 2"]);
});
