import assert from "node:assert/strict";
import test from "node:test";
import { Registry } from "prom-client";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import {
  InvalidationSource,
  NEVER_VALID,
} from "../../src/query-frontend/cache/invalidation-state.ts";
import { putMeta, ulid } from "../blocks/bucket-fixture.ts";
import { indexed } from "../querier/blocks/fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2026, 0, 1);
const RANGE = { minTimeMs: START_MS, maxTimeMs: START_MS + HOUR_MS - 1 };

const block = (index: number, changes: Partial<IndexedBlock> = {}): IndexedBlock =>
  indexed(ulid(index), START_MS, START_MS + HOUR_MS, { source: "receive", ...changes });

class Frontend {
  index: Partial<BucketIndex> = {};
  deletions: { version: string; warning?: string } = { version: "" };
  tenantDeletedAtMs: number | undefined;
  retentionMs = 0;
  ingestersBehindMs = 0;
  warnsUntilMs = -Infinity;
  readonly clock: TestClock;
  readonly #source: InvalidationSource;

  constructor(hour: number, isInCluster = false) {
    this.clock = new TestClock(START_MS + hour * HOUR_MS);
    this.#source = new InvalidationSource({
      ingesters: {
        lateSamples: async () => {
          const nowMs = this.clock.nowMs() - this.ingestersBehindMs;
          return { knownSinceMs: 0, hours: [], nowMs };
        },
      },
      indexes: {
        getSoon: async () => ({ blocks: [], deletionMarks: [], updatedAtMs: 0, ...this.index }),
      },
      deletions: { of: async () => this.deletions },
      deletedTenants: {
        isSuspended: () => false,
        markedAtMs: (name) => (name === "b" ? this.tenantDeletedAtMs : undefined),
      },
      limits: {
        forTenant: () => ({ ...defaultConfig().limits, compactorRetentionRawMs: this.retentionMs }),
      },
      warnsFrom: (name, minTimeMs) => name === "b" && minTimeMs <= this.warnsUntilMs,
      isInCluster,
      clock: this.clock,
    });
  }

  async mark(): Promise<string | undefined> {
    return (await this.#source.of("a|b", new AbortController().signal))?.blocksMark(RANGE);
  }

  /** Whether a result cached now is still served after `change`. */
  async survives(change: () => unknown): Promise<boolean> {
    const stored = await this.mark();
    await change();
    const current = await this.mark();
    return stored !== undefined && stored !== NEVER_VALID && stored === current;
  }

  survivesFor(minutes: number): Promise<boolean> {
    return this.survives(() => this.clock.advance(minutes * MINUTE_MS));
  }
}

const marked = (successors?: string[]): Partial<BucketIndex> => ({
  deletionMarks: [{ ulid: ulid(1), deletionTimeMs: 0, ...(successors && { successors }) }],
});

test("no cached result survives a change to the blocks of its range, at any age [slow]", async () => {
  const range = { minTimeMs: START_MS, maxTimeMs: START_MS + HOUR_MS };
  const states: Partial<BucketIndex>[] = [
    {},
    { blocks: [block(1)] },
    { blocks: [block(1), block(2)] },
    { blocks: [block(1), block(3, { source: "compactor", compactionLevel: 2 })] },
    { blocks: [block(4, { resolutionMs: HOUR_MS })] },
    { blocks: [block(1), block(4, { resolutionMs: HOUR_MS, unrelated: [] })] },
    { blocks: [block(1), block(4, { resolutionMs: HOUR_MS, unrelated: [ulid(1)] })] },
    { blocks: [block(1), block(4, { resolutionMs: HOUR_MS, unrelated: [], lacks: [ulid(1)] })] },
    { blocks: [block(1)], ...marked() },
    { blocks: [block(1, { labels: { site: "eu" } })] },
    { blocks: [block(1, { uploadedAtMs: 5000 })] },
    { blocks: [block(1, { tombstones: { sizeBytes: 20, modifiedMs: 1 } })] },
    { blocks: [block(1, { tombstones: { sizeBytes: 20, modifiedMs: 2 } })] },
    { damagedBlocks: [{ ulid: ulid(1), message: "", range }] },
    { damagedBlocks: [{ ulid: ulid(2), message: "" }] },
  ];
  for (const hour of [5, 100]) {
    const frontend = new Frontend(hour);
    for (const [i, before] of states.entries()) {
      for (const [j, after] of states.entries()) {
        frontend.index = before;
        const survives = await frontend.survives(() => (frontend.index = after));
        assert.equal(survives, i === j, `${hour} h: from ${i} to ${j}`);
      }
    }
  }
});

test("cached results survive time, other ranges' blocks and the removal of replaced blocks", async () => {
  const frontend = new Frontend(5);
  const merged = block(2, { source: "compactor" });
  const later = block(3, { minTimeMs: START_MS + HOUR_MS, maxTimeMs: START_MS + 2 * HOUR_MS });
  frontend.index = { blocks: [block(1), merged], ...marked([ulid(2)]) };
  for (const index of [
    { blocks: [merged], hiddenBlocks: [block(1)], ...marked([ulid(2)]) },
    { blocks: [merged] },
    { blocks: [later, merged] },
  ]) {
    assert.ok(await frontend.survives(() => (frontend.index = index)));
  }
  assert.ok(await frontend.survivesFor(24 * 60));
});

test("cached results survive the removal of a replaced block that a copy was compared with", async () => {
  const frontend = new Frontend(100);
  const merged = block(2, { source: "compactor" });
  const copy = (unrelated: string[]): IndexedBlock =>
    block(4, { resolutionMs: HOUR_MS, unrelated });
  frontend.index = { blocks: [block(1), merged, copy([ulid(2), ulid(1)])], ...marked([ulid(2)]) };
  const blocks = [merged, copy([ulid(2)])];
  assert.ok(await frontend.survives(() => (frontend.index = { blocks })));
});

test("what the bucket has lost is not cached while ingesters may still serve it", async () => {
  const hidden = { hiddenBlocks: [block(1)], ...marked() };
  for (const [hour, state, survives] of [
    [5, { index: hidden }, false],
    [100, { index: hidden }, true],
    [5, { retentionMs: 6 * HOUR_MS }, true],
    [8, { retentionMs: 6 * HOUR_MS }, false],
    [100, { retentionMs: 6 * HOUR_MS }, true],
  ] as const) {
    const frontend = new Frontend(hour);
    Object.assign(frontend, state);
    assert.equal(await frontend.survivesFor(1), survives);
  }
});

test("in a cluster, results hold from the start, but not within a minute of a tenant's deletion", async () => {
  const frontend = new Frontend(100, true);
  assert.ok(await frontend.survivesFor(1000));
  frontend.tenantDeletedAtMs = 4e12;
  assert.deepEqual([await frontend.survivesFor(1), await frontend.survivesFor(1)], [false, true]);
});

test("deletions invalidate by what they are, whatever time they carry", async () => {
  const frontend = new Frontend(5);
  for (const version of ["1,a", "1,a,b", "1", ""]) {
    assert.equal(await frontend.survives(() => (frontend.deletions = { version })), false);
    assert.ok(await frontend.survivesFor(1));
  }
  for (const timeMs of [5, 4e12]) {
    assert.equal(await frontend.survives(() => (frontend.tenantDeletedAtMs = timeMs)), false);
    assert.ok(await frontend.survivesFor(1));
  }
  frontend.deletions = { version: "", warning: "unreadable" };
  assert.equal(await frontend.mark(), undefined);
});

test("an idle frontend neither serves nor stores results by an index that no querier uses", async () => {
  const clock = new TestClock(START_MS);
  const bucket = new MemoryBucket(clock);
  const deps = { bucket, clock, logger: SILENT, registry: new Registry() };
  const source = new InvalidationSource({
    ingesters: { lateSamples: async () => ({ knownSinceMs: 0, hours: [] }) },
    indexes: new BucketIndexes(BUCKET_INDEXES_DEFAULTS, deps),
    deletions: { of: async () => ({ version: "" }) },
    clock,
  });
  const markAfterNight = async (): Promise<string | undefined> => {
    await clock.advance(10 * HOUR_MS);
    const state = await source.of("t", new AbortController().signal);
    return state?.blocksMark({ minTimeMs: -Infinity, maxTimeMs: Infinity });
  };
  await markAfterNight();
  const stored = await markAfterNight();
  await putMeta(bucket, "t", ulid(1));
  assert.notEqual(await markAfterNight(), stored);
  bucket.before = () => {
    throw new Error("the bucket is down");
  };
  assert.equal(await markAfterNight(), undefined);
});

test("a frontend whose clock is ahead of the ingesters' does not use the cache", async () => {
  const frontend = new Frontend(5);
  for (const [behindMs, isUsed] of [
    [-HOUR_MS, true],
    [MINUTE_MS, true],
    [MINUTE_MS + 1, false],
  ] as const) {
    frontend.ingestersBehindMs = behindMs;
    assert.equal((await frontend.mark()) !== undefined, isUsed);
  }
});

test("no result is served for a time at which queries warn of samples outside the ring", async () => {
  const frontend = new Frontend(100);
  assert.equal(await frontend.survives(() => (frontend.warnsUntilMs = RANGE.minTimeMs - 1)), true);
  assert.equal(await frontend.survives(() => (frontend.warnsUntilMs = RANGE.minTimeMs)), false);
});
