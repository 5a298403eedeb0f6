import assert from "node:assert/strict";
import test from "node:test";
import { must } from "../../src/base/assert.ts";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { InvalidationSource } from "../../src/query-frontend/cache/invalidation-state.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2026, 0, 1);
const BLOCK: IndexedBlock = {
  ulid: ulid(1),
  minTimeMs: START_MS,
  maxTimeMs: START_MS + HOUR_MS,
  segmentCount: 1,
  uploadedAtMs: START_MS,
  compactionLevel: 1,
  compactorShardId: "",
  source: "receive",
  isOutOfOrder: false,
  resolutionMs: 0,
  labels: {},
};

async function historyAt(
  hour: number,
  index: Partial<BucketIndex>,
  retentionMs = 0,
  isMixed = false,
) {
  const histories = new InvalidationSource({
    hasOldReaders: () => isMixed,
    ingesters: { lateSamples: async () => ({ knownSinceMs: 0, hours: [] }) },
    indexes: { getSoon: async () => ({ blocks: [], deletionMarks: [], updatedAtMs: 0, ...index }) },
    deletions: { lastRequestedAtMs: async () => 0 },
    deletedTenants: { deletedAtMs: (tenant) => (tenant === "b" ? 5 : undefined) },
    limits: {
      forTenant: () => ({ ...defaultConfig().limits, compactorRetentionRawMs: retentionMs }),
    },
    clock: new TestClock(START_MS + hour * HOUR_MS),
  });
  return must(await histories.of("a|b", new AbortController().signal), "the index is known");
}

async function markAt(hour: number, index: Partial<BucketIndex>, retentionMs = 0): Promise<string> {
  return (await historyAt(hour, index, retentionMs)).blocksMark(BLOCK, 0);
}

test("cached answers do not survive the expiry or deletion of a block that they read", async () => {
  const blocks = [BLOCK];
  assert.notEqual(await markAt(100, { blocks }), await markAt(100, {}));
  assert.notEqual(await markAt(5, { blocks }), await markAt(100, {}));
  assert.notEqual(await markAt(5, { blocks }, 6 * HOUR_MS), await markAt(20, {}, 6 * HOUR_MS));
  assert.notEqual(await markAt(5, { blocks }), await markAt(5, { hiddenBlocks: blocks }));
  assert.notEqual(
    await markAt(100, { blocks: [{ ...BLOCK, resolutionMs: HOUR_MS }] }),
    await markAt(100, {}),
  );
});

test("cached answers survive compaction and the passing of time", async () => {
  const blocks = [{ ...BLOCK, ulid: ulid(2), compactionLevel: 2, source: "compactor" }];
  assert.equal(
    await markAt(5, { blocks: [BLOCK] }),
    await markAt(9, { blocks, hiddenBlocks: [BLOCK] }),
  );
  assert.equal(await markAt(100, { blocks }), await markAt(200, { blocks }));
});

test("tombstones end cached answers when they appear, and again when every store-gateway has them", async () => {
  const blocks = [{ ...BLOCK, tombstones: { sizeBytes: 20, modifiedMs: START_MS + 5 * HOUR_MS } }];
  assert.notEqual(await markAt(5, { blocks: [BLOCK] }), await markAt(5, { blocks }));
  assert.notEqual(await markAt(5, { blocks }), await markAt(6, { blocks }));
});

test("the deletion of one tenant of a query counts as a deletion", async () => {
  assert.equal((await historyAt(5, {})).deletedAtMs, 5);
});

test("answers cached beside old queriers hold until the last of those is gone", async () => {
  const mixed = async (hour: number): Promise<string> =>
    (await historyAt(hour, {}, 0, true)).blocksMark(BLOCK, 0);
  assert.equal(await mixed(5), await mixed(6));
  assert.notEqual(await mixed(5), await markAt(5, {}));
});
