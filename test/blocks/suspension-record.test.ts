/** The stored form of a suspension (docs/internals/formats/deleted-tenants.md). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { SILENT } from "../testkit/loggers.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const NOW_MS = 1_700_000_000_000;
const KEY = "__mimir_cluster/muninn-deleted-tenants/team-a@1700000000000.suspended";

test("a suspension is an empty object, which hides the tenant and erases nothing", async () => {
  const clock = new TestClock(NOW_MS);
  const bucket = new MemoryBucket(clock);
  const deps = { bucket, clock, logger: SILENT };
  await writeTenantDeletion(bucket, "team-a", { requestedAtMs: NOW_MS });
  await new DeletedTenants(deps).suspend("team-a", NOW_MS);
  assert.equal((await bucket.get(KEY, 1))?.length, 0);

  const reader = new DeletedTenants(deps);
  await reader.refresh();
  assert.deepEqual(
    [await reader.isHidden("team-a"), await reader.isErasing("team-a")],
    [true, false],
  );
});
