import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { writeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { bucketIndexFile } from "../../src/blocks/layout.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { putMeta, text, ulid } from "./bucket-fixture.ts";

const MINUTE_MS = 60_000;

function fixture() {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const logger = new MemoryLogger();
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    bucket,
    clock,
    logger,
    registry: new Registry(),
  });
  const blocks = async (tenant = "t"): Promise<string[]> =>
    (await indexes.get(tenant)).blocks.map((block) => block.ulid);
  const compact = async (): Promise<void> => {
    const built = await buildBucketIndex(bucket, "t", undefined, { nowMs: clock.nowMs() });
    await writeBucketIndex(bucket, "t", built.index);
  };
  return { clock, bucket, indexes, blocks, compact, lines: logger.lines };
}

test("a bucket without index is read by listing", async () => {
  const { bucket, blocks } = fixture();
  await putMeta(bucket, "t", ulid(1));
  assert.deepEqual(await blocks(), [ulid(1)]);
  assert.deepEqual(await blocks("nobody"), []);
});

test("what the compactor writes is seen within the refresh period, without a wait", async () => {
  const { bucket, indexes, blocks, compact, clock } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await compact();
  assert.deepEqual(await blocks(), [ulid(1)]);
  await putMeta(bucket, "t", ulid(2));
  await clock.advance(10 * MINUTE_MS);
  await compact();
  assert.deepEqual(await blocks(), [ulid(1)]);
  await clock.advance(4 * MINUTE_MS);
  let calls = 0;
  bucket.before = () => {
    calls++;
  };
  assert.deepEqual(await blocks(), [ulid(1)]);
  assert.ok(calls > 0, "it is on its way");
  // Whoever asks for it meanwhile gets the same.
  await indexes.reload("t");
  assert.deepEqual(await blocks(), [ulid(1), ulid(2)]);
});

for (const method of ["get", "getSoon"] as const) {
  test(`after a pause in queries, ${method} gives no index older than the refresh period`, async () => {
    const { bucket, indexes, blocks, compact, clock } = fixture();
    assert.deepEqual(await blocks(), []);
    await putMeta(bucket, "t", ulid(1));
    await compact();
    await clock.advance(15 * MINUTE_MS);
    assert.equal((await indexes[method]("t"))?.blocks.length, 1);
  });
}

test("a refresh that hangs delays queries by a second, and only at its start", async () => {
  const { bucket, blocks, clock } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await blocks();
  await clock.advance(30 * MINUTE_MS);
  bucket.before = () => new Promise(() => undefined);
  const first = blocks();
  await clock.advance(1_000);
  assert.deepEqual(await first, [ulid(1)]);
  assert.deepEqual(await blocks(), [ulid(1)]);
});

test("an index that was loaded while the clock was ahead is still refreshed", async (t) => {
  const { bucket, blocks, clock } = fixture();
  const aheadMs = clock.nowMs() + 365 * 24 * 60 * MINUTE_MS;
  const ahead = t.mock.method(clock, "nowMs", () => aheadMs);
  assert.deepEqual(await blocks(), []);
  ahead.mock.restore();
  await putMeta(bucket, "t", ulid(1));
  await clock.advance(15 * MINUTE_MS);
  assert.deepEqual(await blocks(), [ulid(1)]);
});

test("one load serves all who ask at the same time", async () => {
  const { bucket, blocks } = fixture();
  let listings = 0;
  bucket.before = ({ operation }) => {
    if (operation === "list") listings++;
  };
  await Promise.all([blocks(), blocks(), blocks()]);
  assert.equal(listings, 2);
});

test("a damaged index, and one that nobody renews, are replaced by a listing, and said once", async () => {
  const { bucket, blocks, compact, clock, lines } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await bucket.put(bucketIndexFile("t"), text("rubbish"));
  assert.deepEqual(await blocks(), [ulid(1)]);
  assert.match(JSON.stringify(lines), /t\/bucket-index.json.gz at byte 0/);
  await compact();
  await putMeta(bucket, "t", ulid(2));
  await clock.advance(61 * MINUTE_MS);
  assert.deepEqual(await blocks(), [ulid(1), ulid(2)]);
  const before = lines.length;
  await clock.advance(61 * MINUTE_MS);
  assert.deepEqual(await blocks(), [ulid(1), ulid(2)]);
  assert.equal(lines.length, before);
});

test("while the bucket is down the last index serves for an hour, and then questions fail", async () => {
  const { bucket, blocks, clock } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await blocks();
  bucket.before = () => {
    throw new Error("down");
  };
  await clock.advance(59 * MINUTE_MS);
  assert.deepEqual(await blocks(), [ulid(1)]);
  await clock.advance(2 * MINUTE_MS);
  await assert.rejects(blocks(), /down/);
  bucket.before = () => undefined;
  assert.deepEqual(await blocks(), [ulid(1)]);
});

test("after an ingester has left with a flush, its blocks are found at once and stay found", async () => {
  const { bucket, clock, compact } = fixture();
  let changes = "";
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    bucket,
    clock,
    logger: new MemoryLogger(),
    registry: new Registry(),
    changes: () => changes,
  });
  await putMeta(bucket, "t", ulid(1));
  await compact();
  assert.equal((await indexes.get("t")).blocks.length, 1);
  await putMeta(bucket, "t", ulid(2));
  changes = "a@1";
  assert.equal((await indexes.get("t")).blocks.length, 2);
  await clock.advance(20 * MINUTE_MS);
  assert.equal((await indexes.reload("t")).blocks.length, 2, "the written index is older");
  await compact();
  bucket.before = ({ operation }) => assert.notEqual(operation, "list");
  assert.equal((await indexes.reload("t")).blocks.length, 2);

  bucket.before = () => undefined;
  await putMeta(bucket, "t", ulid(3));
  changes = "";
  assert.equal((await indexes.getSoon("t"))?.blocks.length, 3, "a member's blocks were moved here");

  changes = "b@2";
  bucket.before = () => {
    throw new Error("the bucket is down");
  };
  for (const when of ["after a failed load", "while the bucket is not tried"]) {
    assert.equal(await indexes.getSoon("t", { mayBeStale: false }), undefined, when);
  }
});

for (const aheadMinutes of [-30, 0, 30, 70]) {
  test(`an index from before a change is not used, with the compactor's clock ${aheadMinutes} minutes ahead`, async () => {
    const { bucket, clock } = fixture();
    let changes = "";
    const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
      bucket,
      clock,
      logger: new MemoryLogger(),
      registry: new Registry(),
      changes: () => changes,
    });
    const compact = async (tenant: string) => {
      const nowMs = clock.nowMs() + aheadMinutes * MINUTE_MS;
      const built = await buildBucketIndex(bucket, tenant, undefined, { nowMs });
      await writeBucketIndex(bucket, tenant, built.index);
    };
    for (const tenant of ["t", "idle"]) {
      await putMeta(bucket, tenant, ulid(1));
      await compact(tenant);
    }
    await indexes.get("t");
    for (const tenant of ["t", "idle"]) await putMeta(bucket, tenant, ulid(2));
    changes = "a@1";
    for (let minute = 0; minute < 60; minute += 15) {
      assert.equal((await indexes.get("t")).blocks.length, 2, `minute ${minute}`);
      await clock.advance(15 * MINUTE_MS);
    }
    assert.equal((await indexes.get("idle")).blocks.length, 2);

    await clock.advance(1440 * MINUTE_MS);
    if (aheadMinutes > 60) return;
    await putMeta(bucket, "later", ulid(1));
    for (const tenant of ["t", "later"]) await compact(tenant);
    bucket.before = ({ operation }) => assert.notEqual(operation, "list");
    assert.equal((await indexes.get("t")).blocks.length, 2);
    assert.equal((await indexes.get("later")).blocks.length, 1);
  });
}

test("a damaged block that a listing found after a change is reported until the index has it", async () => {
  const { bucket, clock, compact } = fixture();
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    bucket,
    clock,
    logger: new MemoryLogger(),
    registry: new Registry(),
    changes: () => "a@1",
  });
  const damaged = async () => (await indexes.reload("t")).damagedBlocks?.map((one) => one.ulid);
  await putMeta(bucket, "t", ulid(1));
  await compact();
  await bucket.put(`t/${ulid(2)}/meta.json`, text("{"));
  assert.deepEqual(await damaged(), [ulid(2)]);
  assert.deepEqual(await damaged(), [ulid(2)], "the written index is older");
  await compact();
  bucket.before = ({ operation }) => assert.notEqual(operation, "list");
  assert.deepEqual(await damaged(), [ulid(2)]);
});

test("a mark that a listing has found is not lost to an older index", async () => {
  const { bucket, clock, compact } = fixture();
  const deps = { bucket, clock, logger: new MemoryLogger(), registry: new Registry() };
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, { ...deps, changes: () => "a@1" });
  await putMeta(bucket, "t", ulid(1));
  await compact();
  await clock.advance(MINUTE_MS);
  const mark = { id: ulid(1), deletion_time: Math.floor(clock.nowMs() / 1000), version: 1 };
  await bucket.put(`t/${ulid(1)}/deletion-mark.json`, text(JSON.stringify(mark)));
  assert.equal((await indexes.get("t")).deletionMarks.length, 1);
  assert.equal((await indexes.reload("t")).deletionMarks.length, 1);
});

test("after an idle night, getSoon gives the index that queries will read", async () => {
  const { bucket, indexes, blocks, clock } = fixture();
  assert.deepEqual(await blocks(), []);
  await putMeta(bucket, "t", ulid(1));
  await clock.advance(600 * MINUTE_MS);
  assert.equal((await indexes.getSoon("t"))?.blocks.length, 1);

  await clock.advance(600 * MINUTE_MS);
  bucket.before = () => {
    throw new Error("the bucket is down");
  };
  assert.equal((await indexes.getSoon("t"))?.blocks.length, 1);
  assert.equal(await indexes.getSoon("t", { mayBeStale: false }), undefined);
});

test("a listing compares blocks itself, whatever the stale index of an earlier release says", async () => {
  for (const isLoadedBefore of [false, true]) {
    const { bucket, indexes, clock } = fixture();
    await putMeta(bucket, "t", ulid(1));
    await putMeta(bucket, "t", ulid(2), { thanos: { downsample: { resolution: 5 * MINUTE_MS } } });
    const { index } = await buildBucketIndex(bucket, "t", undefined, { nowMs: clock.nowMs() });
    const blocks = index.blocks.map((block) =>
      block.resolutionMs > 0 ? { ...block, unrelated: [] } : block,
    );
    await writeBucketIndex(bucket, "t", { ...index, blocks });
    await clock.advance(30 * MINUTE_MS);
    if (isLoadedBefore) await indexes.reload("t");
    await clock.advance(31 * MINUTE_MS);
    const copy = (await indexes.reload("t")).blocks.find(({ resolutionMs }) => resolutionMs > 0);
    assert.deepEqual(copy?.unrelated, [ulid(1)]);
  }
});

test("no request after a tenant's restore gets the empty index of its deletion", async () => {
  const { bucket, clock, compact } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await compact();
  let isDeleting = true;
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    bucket,
    clock,
    logger: new MemoryLogger(),
    registry: new Registry(),
    deletedTenants: { markedAtMs: () => 1, isDeleting: async () => isDeleting },
  });
  const count = async (): Promise<number> => (await indexes.get("t")).blocks.length;
  assert.equal(await count(), 0);
  isDeleting = false;
  bucket.before = () => assert.fail("the bucket is down");
  await assert.rejects(count());
  bucket.before = () => undefined;
  assert.deepEqual(await Promise.all([count(), count()]), [1, 1]);
});

test("a block that no index lists yet is found after its tenant's restore", async () => {
  const { bucket, clock, compact } = fixture();
  await compact();
  await putMeta(bucket, "t", ulid(1));
  let isDeleting = true;
  const indexes = new BucketIndexes(BUCKET_INDEXES_DEFAULTS, {
    bucket,
    clock,
    logger: new MemoryLogger(),
    registry: new Registry(),
    changes: () => "a@1",
    deletedTenants: { markedAtMs: () => 1, isDeleting: async () => isDeleting },
  });
  assert.equal((await indexes.get("t")).blocks.length, 0);
  isDeleting = false;
  assert.equal((await indexes.get("t")).blocks.length, 1);
});

test("a listing in place of an index from the future tells that index's time", async () => {
  const { bucket, indexes, clock } = fixture();
  const nowMs = clock.nowMs() + 600 * MINUTE_MS;
  await writeBucketIndex(bucket, "t", { blocks: [], deletionMarks: [], updatedAtMs: nowMs });
  const { updatedAtMs, writtenAtMs } = await indexes.get("t");
  assert.deepEqual([updatedAtMs, writtenAtMs], [clock.nowMs(), nowMs]);
});

test("names without blocks are forgotten before a tenant with blocks is [slow]", async () => {
  const { bucket, indexes, blocks } = fixture();
  await putMeta(bucket, "t", ulid(1));
  await blocks();
  const names = Array.from({ length: 6000 }, (_, i) => `nobody-${i}`);
  for (const name of names) await blocks(name);
  assert.ok(names.filter((name) => indexes.peek(name) !== undefined).length < 5100);
  assert.equal(indexes.peek("t")?.blocks.length, 1);
});
