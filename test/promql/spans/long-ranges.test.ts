/** `increase` over many days of replicas that all have holes. */
import assert from "node:assert/strict";
import test from "node:test";
import { JointIncrease } from "../../../src/promql/functions/spans/joint-increase.ts";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  type StoreOptions,
} from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const RANGE = 6 * DAY;
const STEP = 67 * MINUTE;
const STEPS = 40;
const BURST = 50_000;

type Hole = readonly [fromMs: number, toMs: number];

/** By 1 a second, and by a burst just before every midnight. */
function grownAt(ms: number): number {
  return ms / 1000 + BURST * Math.floor((ms + 20_000) / DAY);
}

function scraped(phaseMs: number, holes: readonly Hole[], offset: number): Sample[] {
  return Array.from({ length: (8 * DAY) / MINUTE }, (_, i) => i * MINUTE + phaseMs)
    .filter((ms) => !holes.some(([fromMs, toMs]) => ms >= fromMs && ms < toMs))
    .map((ms) => [START + ms, grownAt(ms) + offset]);
}

/** The first is away over two midnights, and for the last hours of that the second is too. */
function pairWith(offset: number): Promise<DownsampledStore> {
  return DownsampledStore.of([
    scraped(1000, [[2.8 * DAY, 4.3 * DAY]], 1e6),
    scraped(31_000, [[4.2 * DAY, 5.1 * DAY]], 1e6 + offset),
  ]);
}

async function increases(
  store: DownsampledStore,
  stored: StoreOptions & { readonly finestMs: number },
  from = 0,
  count = STEPS,
): Promise<(number | undefined)[]> {
  const startMs = START + RANGE + HOUR + from * STEP;
  const options = {
    ...{ startMs, endMs: startMs + (count - 1) * STEP, stepMs: STEP },
    ...{ lookbackMs: 5 * MINUTE, subqueryStepMs: MINUTE, delayedNameRemoval: false },
    ...{ replicaLabels: ["i"], resolutionMaxMs: stored.finestMs },
  };
  const result = await store.ask("increase(m[6d])", options, {
    ...stored,
    omitsUnreadChunks: true,
  });
  return rowsOf(result)[0] ?? [];
}

test("the work for a step does not grow with the days in its range", async (t) => {
  const join = t.mock.method(JointIncrease, "of");
  await increases(await pairWith(0), { finestMs: 5 * MINUTE });
  const joined = join.mock.calls.flatMap(({ arguments: [sources] }) => sources);
  const windows = joined.reduce((sum, { spans }) => sum + spans.length, 0);
  const windowsOfDay = (2 * DAY) / (5 * MINUTE);
  assert.ok(windows > 0 && windows < 1.5 * windowsOfDay * STEPS, `${windows} windows`);
});

for (const offset of [0, 777_000]) {
  test(`counters ${offset} apart: all growth counts once, in any piece of the query [slow]`, async () => {
    const store = await pairWith(offset);
    for (const stored of [
      { finestMs: 5 * MINUTE },
      { finestMs: HOUR },
      { finestMs: HOUR, rawFromMs: START + 4 * DAY },
    ]) {
      const whole = await increases(store, stored);
      assert.equal(whole.length, STEPS);
      for (const [step, found] of whole.entries()) {
        const beginMs = HOUR + step * STEP;
        const ends = [beginMs, beginMs + RANGE];
        // A window that a range cuts spreads its burst.
        if (ends.some((ms) => (ms + HOUR) % DAY < 2 * HOUR)) continue;
        const wanted = grownAt(beginMs + RANGE) - grownAt(beginMs);
        assert.ok(Math.abs(found! - wanted) <= 120, `step ${step}: ${found}, not ${wanted}`);
      }
      for (const from of [3, 22]) {
        assert.deepEqual(await increases(store, stored, from, 4), whole.slice(from, from + 4));
      }
    }
  });
}
