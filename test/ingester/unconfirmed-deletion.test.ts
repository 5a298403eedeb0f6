import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { deleteTenant, filled, MARK, start } from "./tenant-deletion-fixture.ts";

test("in a bucket that may be wrong, a deletion only holds its tenant's pushes and uploads", async () => {
  const bucket = new MemoryBucket();
  const { files, clock } = await filled(bucket);
  await deleteTenant(bucket, undefined, clock.nowMs());
  await bucket.delete(MARK);
  const node = await start(bucket, files.copy(), "exchanged");
  assert.ok(node.deletedTenants.isCurrent, "repair goes on");
  await assert.rejects(node.push("gone", "new"), /on hold.*exchanged/);
  await node.push("kept", "new");
  await assert.rejects(node.fixture.flush(), /on hold/);
  const isUploaded = async (tenant: string) =>
    (await Array.fromAsync(bucket.list(`${tenant}/`))).length > 0;
  assert.deepEqual([await isUploaded("gone"), await isUploaded("kept")], [false, true]);
  assert.deepEqual(await node.names("gone"), ["gone_block", "gone_head"]);
  assert.deepEqual(node.fixture.ingester.localData.shipping?.missedDeletions.heldTenants(), [
    "gone",
  ]);

  node.trust.doubt = undefined;
  await node.clock.advance(5000);
  await node.push("gone", "new");
  assert.deepEqual([await node.names("gone"), node.losses], [["new"], []]);
});

test("a tenant without local data is held there only while its deletion mark exists", async () => {
  const bucket = new MemoryBucket();
  await deleteTenant(bucket);
  const node = await start(bucket, undefined, "exchanged");
  await assert.rejects(node.push("gone", "early"), /on hold/);
  await bucket.delete(MARK);
  await node.clock.advance(5000);
  await node.push("gone", "new");
  node.trust.doubt = undefined;
  await node.clock.advance(5000);
  assert.deepEqual(await node.names("gone"), ["new"]);
});

test("a deleted tenant's pushes are not accepted while a slow bucket is being checked", async () => {
  const bucket = new MemoryBucket();
  const node = await start(bucket);
  node.trust.mustBeTrusted = () => new Promise(() => undefined);
  await deleteTenant(bucket);
  await node.clock.advance(5000);
  await assert.rejects(node.push("gone", "early"), /on hold/);
});

test("a deletion that is removed to end a doubt is not applied from an earlier listing", async () => {
  const bucket = new MemoryBucket();
  const { files, clock } = await filled(bucket);
  await deleteTenant(bucket, undefined, clock.nowMs());
  const node = await start(bucket, files.copy(), "foreign");
  node.trust.mustBeTrusted = async () => {
    for (const { key } of await Array.fromAsync(bucket.list(""))) await bucket.delete(key);
    node.trust.doubt = undefined;
  };
  await node.clock.advance(10_000);
  assert.deepEqual(await node.names("gone"), ["gone_block", "gone_head"]);
});
