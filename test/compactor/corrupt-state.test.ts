/** Small files beside a block that are truncated, or belong to another block. */
import assert from "node:assert/strict";
import test from "node:test";
import { readTombstones } from "../../src/blocks/bucket-tombstones.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { blocksQueryable, HOUR_MS, TestTenant } from "./fixture.ts";
import { sampleCounts, uploadHours } from "./small-day.ts";
import { settle } from "./stored-data.ts";

test("a deletion mark that names another block deletes nothing", async () => {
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

test("tombstones that are truncated to nothing fail queries, also after compaction", async () => {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  await uploadHours(tenant, 2 * HOUR_MS);
  await tenant.bucket.put(`t/${ulid}/tombstones`, new Uint8Array(0));
  await settle(tenant, 3);
  await tenant.compactor().clean();
  await assert.rejects(sampleCounts(blocksQueryable(tenant)), /tombstones/);
});

test("a read tells an empty list of tombstones from a file that is truncated to its size", async () => {
  const { bucket } = new TestTenant();
  const empty = formatTombstones(new Map());
  await bucket.put("t/b/tombstones", empty);
  assert.equal(await readTombstones(bucket, "t", "b"), undefined);
  const whole = formatTombstones(new Map([[1, [{ minTimeMs: 0, maxTimeMs: HOUR_MS }]]]));
  await bucket.put("t/b/tombstones", whole.slice(0, empty.length));
  await assert.rejects(readTombstones(bucket, "t", "b"), /tombstones/);
});
