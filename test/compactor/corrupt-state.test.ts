/** Small files beside a block that are truncated, or belong to another block. */
import assert from "node:assert/strict";
import test from "node:test";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { blocksDigest } from "../../src/blocks/state-digests.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { blocksQueryable, HOUR_MS, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { DAY, listing, sampleCounts, uploadHours } from "./small-day.ts";
import { settle } from "./stored-data.ts";

test("a deletion mark that names another block deletes nothing [slow]", async () => {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  const mark = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", version: 1, deletion_time: 1 };
  await tenant.bucket.put(`t/${ulid}/deletion-mark.json`, text(JSON.stringify(mark)));
  await settle(tenant, 3);
  assert.deepEqual(await sampleCounts(blocksQueryable(tenant)), [120, 120]);
});

test("tombstones that are truncated to less than an empty list fail queries", async () => {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  await tenant.bucket.put(`t/${ulid}/tombstones`, Uint8Array.of(0x01, 0x30, 0xba, 0x30, 1, 2));
  await tenant.clock.advance(3 * HOUR_MS);
  await assert.rejects(sampleCounts(blocksQueryable(tenant)), /tombstones/);
});

const WHOLE = formatTombstones(new Map([[1, [{ minTimeMs: 0, maxTimeMs: HOUR_MS }]]]));
const EMPTY = formatTombstones(new Map());

for (const length of [0, EMPTY.length]) {
  test(`tombstones that are truncated to ${length} bytes fail queries, also after compaction`, async () => {
    const tenant = new TestTenant();
    const ulid = await uploadHours(tenant);
    await tenant.bucket.put(`t/${ulid}/tombstones`, EMPTY);
    const compactor = tenant.compactor();
    await compactor.clean();
    await tenant.clock.advance(1000);
    await tenant.bucket.put(`t/${ulid}/tombstones`, WHOLE.slice(0, length));
    await compactor.clean();
    await assert.rejects(sampleCounts(blocksQueryable(tenant)), /tombstones/);
    await uploadHours(tenant, 2 * HOUR_MS);
    await settle(tenant, 3);
    await tenant.compactor().clean();
    await assert.rejects(sampleCounts(blocksQueryable(tenant)), /tombstones/);
  });
}

test("truncated tombstones that arrive during a merge stop it", async () => {
  const tenant = new TestTenant();
  const [first, second] = [await uploadHours(tenant), await uploadHours(tenant, 2 * HOUR_MS)];
  tenant.bucket.before = async ({ key }) => {
    if (key !== `t/${second}/index`) return;
    tenant.bucket.before = () => undefined;
    await tenant.bucket.put(`t/${first}/tombstones`, WHOLE.slice(0, EMPTY.length));
  };
  await tenant.compactUntil(0);
  await assert.rejects(sampleCounts(blocksQueryable(tenant)), /tombstones/);
});

test("an empty list of tombstones is read once, and changes nothing for caches", async () => {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  const { index: without } = await listing(tenant);
  await tenant.bucket.put(`t/${ulid}/tombstones`, EMPTY);
  let reads = 0;
  tenant.bucket.before = ({ key }) => {
    if (key.endsWith("/tombstones")) reads++;
  };
  let index = without;
  for (let i = 0; i < 3; i++) {
    const built = await buildBucketIndex(tenant.bucket, "t", index, { nowMs: 0 });
    index = await decodeBucketIndex(await encodeBucketIndex(built.index), "index");
  }
  assert.equal(reads, 1);
  assert.equal(blocksDigest(index, DAY), blocksDigest(without, DAY));
});

test("a corrupt list of finished deletions pauses deletion while one is pending", async () => {
  const tenant = new TestTenant();
  const logger = new MemoryLogger();
  tenant.logger = logger;
  await uploadHours(tenant);
  await tenant.clock.advance(3 * 24 * HOUR_MS);
  const { limits } = tenant;
  tenant.limits = { ...limits, compactorBlocksRetentionPeriodMs: 24 * HOUR_MS };
  await tenant.compactor().clean();
  assert.equal((await tenant.blocks()).length, 0);
  tenant.limits = limits;
  await deleteSeries(tenant, "up", 0, 0);
  await tenant.bucket.put("t/series-deletions-finished.json", new Uint8Array(0));
  await tenant.compactor().clean();
  assert.match(JSON.stringify(logger.lines), /deletion is paused/);
  assert.equal((await tenant.blocks()).length, 1, "a corrected retention still restores");
});
