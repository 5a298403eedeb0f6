import assert from "node:assert/strict";
import { test } from "node:test";
import { DAY_MS, HOUR_MS, TestTenant } from "./fixture.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";

test("a block with samples beyond its maxTime is set aside, and its neighbours are merged", async () => {
  const tenant = new TestTenant();
  const neighbours = [await uploadHours(tenant, 0), await uploadHours(tenant, 2 * HOUR_MS)];
  const ulid = await uploadHours(tenant, 4 * HOUR_MS);
  const key = `t/${ulid}/meta.json`;
  const meta = JSON.parse(new TextDecoder().decode(await tenant.bucket.get(key, 1e6)));
  await tenant.bucket.put(
    key,
    Buffer.from(JSON.stringify({ ...meta, maxTime: meta.minTime + HOUR_MS })),
  );
  const compactor = tenant.compactor();
  for (let round = 0; round < 6; round++) {
    await tenant.clock.advance(DAY_MS);
    await compactAndClean(tenant, compactor);
  }
  assert.ok((await tenant.keys()).some((one) => one.includes(`${ulid}-no-compact`)));
  const left = (await tenant.blocks()).map((block) => block.ulid);
  assert.deepEqual(
    [...neighbours, ulid].map((one) => left.includes(one)),
    [false, false, true],
  );
});
