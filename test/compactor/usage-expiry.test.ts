import assert from "node:assert/strict";
import { test } from "node:test";
import { USAGE_TENANTS, usageFile } from "../../src/blocks/layout.ts";
import { DAY_MS, TestTenant } from "./fixture.ts";

test("the usage record of a tenant without data expires, unless the clock is not trusted", async () => {
  const world = new TestTenant();
  const { bucket, clock } = world;
  const foreign = `${USAGE_TENANTS}made-up/notes.txt`;
  const keys = () => Array.fromAsync(bucket.list(USAGE_TENANTS), ({ key }) => key);
  for (const key of ["real/notes.txt", foreign, usageFile("made-up"), usageFile("real")]) {
    await bucket.put(key, Buffer.from("{}"));
  }
  await clock.advance(2 * DAY_MS);
  await bucket.put(usageFile("new"), Buffer.from("{}"));
  await clock.advance(31 * DAY_MS);
  world.skewMs = DAY_MS;
  await world.compactor().clean();
  assert.equal((await keys()).length, 4);
  world.skewMs = 0;
  const compactor = world.compactor();
  await compactor.clean();
  assert.deepEqual(await keys(), [foreign, usageFile("new"), usageFile("real")]);
  await clock.advance(DAY_MS);
  await compactor.clean();
  assert.deepEqual(await keys(), [foreign, usageFile("real")]);
});
