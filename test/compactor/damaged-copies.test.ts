/** A downsampled block that has lost a file is made again, and then gives way to the new copy. */

import assert from "node:assert/strict";
import test from "node:test";
import { blockFile, downsampledFolder } from "../../src/blocks/layout.ts";
import { resolutionOf } from "../../src/compactor/plan/stream.ts";
import { blocksQueryable, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { sampleCounts, uploadHours } from "./small-day.ts";
import { settle } from "./stored-data.ts";

const FIVE_MINUTES_MS = 300_000;

for (const [resolutionMs, path, isLate] of [
  [FIVE_MINUTES_MS, "index", false],
  [FIVE_MINUTES_MS, "chunks/000001", true],
  [HOUR_MS, "index", true],
] as const) {
  test(`a copy at ${resolutionMs} ms without ${path} is replaced${isLate ? " after a late block" : ""} [slow]`, async () => {
    const tenant = new TestTenant();
    tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
    tenant.afterCompaction = addHourCopies;
    await uploadHours(tenant);
    await tenant.compactUntil(1);
    const damaged = (await tenant.blocks()).find((block) => resolutionOf(block) === resolutionMs);
    assert.ok(damaged !== undefined);
    await tenant.bucket.delete(blockFile(downsampledFolder(TENANT), damaged.ulid, path));
    if (isLate) await uploadHours(tenant, 2 * HOUR_MS);
    await settle(tenant, 3);
    const blocks = await tenant.blocks();
    assert.deepEqual(
      blocks.map(resolutionOf).sort((left, right) => left - right),
      [0, FIVE_MINUTES_MS, HOUR_MS],
    );
    assert.ok(blocks.every(({ ulid }) => ulid !== damaged.ulid));
    assert.deepEqual(await sampleCounts(blocksQueryable(tenant)), isLate ? [240, 240] : [120, 120]);
  });
}
