import assert from "node:assert/strict";
import { test } from "node:test";
import { watchBucketChanges } from "../../src/replication/bucket-changes.ts";
import { TestClock } from "../testkit/test-clock.ts";

const DAY_MS = 86_400_000;

test("a new view counts at once, and the end of a loss's day without one", async () => {
  const clock = new TestClock(10 * DAY_MS);
  const view = { members: [], losses: [], lastLossMs: 0, minSuccess: 1 };
  const ring = { view, onChange: () => undefined };
  const changes = watchBucketChanges(ring, clock);
  assert.equal(changes(), "");
  ring.view = { ...view, lastLossMs: clock.nowMs() };
  assert.deepEqual([changes(), changes()], ["1", "1"]);
  await clock.advance(DAY_MS);
  assert.equal(changes(), "2");
});
