import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { ProcessMemory } from "../../../src/base/process-memory.ts";
import { SeededRandom } from "../../../src/base/random.ts";
import { HaTracker } from "../../../src/distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../../../src/distributor/ha-tracker/options.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { LIMITS, newKv } from "./fixture.ts";

test("clusters are tracked while they fit the memory, and a tenant's first ones always", async () => {
  const [clock, memory] = [new TestClock(), new ProcessMemory(2 ** 20)];
  const tracker = new HaTracker(HA_TRACKER_DEFAULTS, {
    clock,
    memory,
    random: new SeededRandom(1),
    registry: new Registry(),
    limits: { forTenant: () => LIMITS, version: 1 },
    store: newKv(clock),
  });
  tracker.start();
  const decide = (tenant: string, n: number) =>
    tracker.decide(tenant, { cluster: `c${n}`, replica: "a" }, LIMITS);
  const verdicts = Array.from({ length: 1000 }, (_, n) => decide("many", n));
  assert.deepEqual([verdicts[100], verdicts[999]], ["accept", "too-many-clusters"]);
  assert.ok(memory.lastingBytes <= memory.capacityBytes);
  assert.deepEqual([decide("many", 0), decide("other", 0)], ["accept", "accept"]);
  await clock.advance(HA_TRACKER_DEFAULTS.idleMs + 2 * HA_TRACKER_DEFAULTS.cleanupPeriodMs);
  assert.equal(memory.lastingBytes, 0);
  tracker.stop();
});
