/** Histogram series through pushes in any order, retries, checkpoints, head compactions and power cuts, against a list of samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { SeededRandom } from "../../src/base/random.ts";
import { histogramRuns, type MixedSample } from "../testkit/histograms.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { meanings, pushMixed, readMixed } from "./histogram-fixture.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const HOUR = 3600_000;
const START = 1_700_000_000_000;
const SAMPLES = 80;

/** Mostly histograms, with runs of floats and float staleness markers. */
const anySeries = fc
  .tuple(histogramRuns(SAMPLES), fc.constantFrom(15_000, 5 * 60_000), fc.nat(SAMPLES), fc.nat(4))
  .map(([run, stepMs, floatsFrom, floats]) =>
    run.map((one, i): MixedSample => {
      const isFloat = i >= floatsFrom && i < floatsFrom + floats;
      return [START + i * stepMs, isFloat ? i : one.isStale && i % 2 === 0 ? Number.NaN : one];
    }),
  );

const anyStep = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      next: fc.integer({ min: 1, max: 20 }),
      skip: fc.constantFrom(0, 0, 3, 40),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ from: fc.nat(SAMPLES), count: fc.nat(50), isReversed: fc.boolean() }),
  },
  { weight: 4, arbitrary: fc.constantFrom("maintain", "maintain", "crash", "crash", "flush") },
);

test("every acknowledged sample is read back, and no other [slow]", async () => {
  const property = fc.property(
    fc.array(anySeries, { minLength: 1, maxLength: 3 }),
    fc.array(anyStep, { minLength: 4, maxLength: 14 }),
    async (series, steps) => {
      const options = {
        limits: { outOfOrderTimeWindowMs: 100 * HOUR },
        ingester: {
          checkpointBytes: 1,
          chunkIdleTimeoutMs: 10 * 60_000,
          maintenancePeriodMs: 100 * HOUR,
        },
      };
      let fixture = await IngesterFixture.start({ ...options, clock: new TestClock(START + HOUR) });
      const acknowledged: Record<string, MixedSample[]> = {};
      const push = async (from: number, count: number, isReversed: boolean): Promise<void> => {
        const rows = series
          .map((samples) => samples.slice(from, from + count))
          .map((samples, i) => [`h${i}`, isReversed ? samples.reverse() : samples] as const)
          .filter(([, samples]) => samples.length > 0);
        assert.deepEqual(await pushMixed(fixture, Object.fromEntries(rows)), []);
        for (const [name, samples] of rows) (acknowledged[name] ??= []).push(...samples);
      };
      let sent = 0;
      for (const [index, step] of [...steps, "crash" as const, "flush" as const].entries()) {
        if (step === "maintain") await fixture.maintain();
        else if (step === "flush") await fixture.flush();
        else if (step === "crash") {
          const files = fixture.files.crash(new SeededRandom(index));
          fixture = await IngesterFixture.start({
            ...options,
            files,
            seed: 2 + index,
            clock: new TestClock(START + HOUR),
          });
        } else if ("next" in step) {
          await push(sent + step.skip, step.next, false);
          sent += step.skip + step.next;
        } else await push(step.from, step.count, step.isReversed);
        if (typeof step === "string")
          assert.deepEqual(await readMixed(fixture), meanings(acknowledged));
        assert.doesNotMatch(JSON.stringify(fixture.logger.lines), /failed/);
      }
    },
  );
  await fc.assert(property, { numRuns: 30 });
});
