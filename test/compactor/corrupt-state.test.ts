/** Small files beside a block that are truncated, or belong to another block. */
import assert from "node:assert/strict";
import test from "node:test";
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
