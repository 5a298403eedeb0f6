import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OverlapRule } from "../../src/kernel/host/overlap.ts";

/** docs/internals/formats/ha-replica.md, "Overlap after a failover". */
function isCovered(times: readonly number[], timeMs: number): boolean {
  const next = times.filter((one) => one < timeMs).length;
  const [before, after] = [times[next - 1] ?? -Infinity, times[next] ?? Infinity];
  const distance = Math.min(timeMs - before, after - timeMs);
  if (times.length < 2) return distance <= 1000;
  const near = times.slice(0, Math.max(next + 8, 16)).slice(-16);
  const intervals = near.slice(1).map((one, at) => one - (near[at] ?? 0));
  const interval = intervals.sort((a, b) => a - b)[(intervals.length - 1) >> 1] ?? 0;
  if (distance <= Math.min(10_000, interval / 2)) return true;
  if (next === 0) return distance < Math.min(150_000, interval);
  return after - before <= Math.min(150_000, 1.5 * interval);
}

test("the overlap rule is the documented one", async () => {
  const rule = new OverlapRule();
  const seen = { covered: 0, uncovered: 0 };
  const steps = fc.array(fc.constantFrom(1, 1, 1, 1.4, 2, 3, 20), { maxLength: 40, size: "max" });
  const places = fc.array(fc.integer({ min: -100, max: 1100 }), { minLength: 1 });
  await fc.assert(
    fc.property(fc.constantFrom(1000, 15_000, 60_000, 300_000), steps, places, (unit, all, at) => {
      let lastMs = 0;
      const times = all.map((step) => (lastMs += step * unit));
      const samples = at.map((place) => ({ timestampMs: Math.round((lastMs * place) / 1000) }));
      const expected = samples.filter(({ timestampMs }) => !isCovered(times, timestampMs));
      assert.deepEqual(rule.uncovered(Float64Array.from(times), samples), expected);
      seen.uncovered += expected.length;
      seen.covered += samples.length - expected.length;
    }),
    { numRuns: 300 },
  );
  assert.ok(seen.covered > 100 && seen.uncovered > 100, JSON.stringify(seen));
});
