/** Pushes, late samples, cuts, uploads, time that passes and restarts in any order: queries always see what was pushed. */
import { strict as assert } from "node:assert";
import { test } from "node:test";
import * as fc from "fast-check";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { valueText } from "../testkit/read-series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const MINUTE = 60_000;
const START = Math.ceil(1_700_000_000_000 / (120 * MINUTE)) * 120 * MINUTE;

type Step =
  | { readonly kind: "push" | "late"; readonly series: number; readonly minutes: number }
  | { readonly kind: "rest"; readonly minutes: number }
  | { readonly kind: "maintain" | "flush" | "kill" | "power cut" | "restart" };

const series = fc.integer({ min: 0, max: 2 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("push" as const),
      series,
      minutes: fc.integer({ min: 1, max: 200 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("late" as const),
      series,
      minutes: fc.integer({ min: 1, max: 300 }),
    }),
  },
  fc.record({ kind: fc.constant("rest" as const), minutes: fc.integer({ min: 1, max: 100 }) }),
  fc.record({
    kind: fc.constantFrom(
      ...(["maintain", "maintain", "flush", "kill", "power cut", "restart"] as const),
    ),
  }),
);

class World {
  readonly #bucket = new MemoryBucket();
  readonly #pushed = new Map<string, Map<number, string>>();
  #fixture: IngesterFixture | undefined;
  #lives = 0;
  #newestMs = START;

  async #start(files?: IngesterFixture["files"]): Promise<IngesterFixture> {
    this.#fixture = await IngesterFixture.start({
      ...(files && { files }),
      bucket: this.#bucket,
      clock: new TestClock(this.#fixture?.clock.nowMs() ?? START),
      seed: ++this.#lives,
      limits: { outOfOrderTimeWindowMs: 1e9 },
      // What has left this machine is not the matter of this test.
      ingester: { retentionPeriodMs: 0 },
    });
    return this.#fixture;
  }

  async take(next: Step): Promise<void> {
    const fixture = this.#fixture ?? (await this.#start());
    switch (next.kind) {
      case "push": {
        const fromMs = this.#newestMs;
        this.#newestMs += next.minutes * MINUTE;
        return await this.#push(next.series, fromMs, next.minutes);
      }
      case "late":
        // Between the times of the others.
        return await this.#push(next.series, this.#newestMs - next.minutes * MINUTE + 1, 3);
      case "rest":
        return await fixture.clock.advance(next.minutes * MINUTE);
      case "maintain":
        return await fixture.maintain();
      case "flush":
        return await fixture.flush();
      case "kill": {
        await this.#start(fixture.files.copy());
        return;
      }
      case "power cut": {
        await this.#start(fixture.files.crash(new SeededRandom(this.#lives)));
        return;
      }
      case "restart":
        await fixture.during(fixture.ingester.stop());
        {
          await this.#start(fixture.files);
          return;
        }
    }
  }

  async #push(number: number, fromMs: number, count: number): Promise<void> {
    const name = `s${number}`;
    const samples = Array.from({ length: count }, (_, i): [number, number] => {
      const timeMs = fromMs + i * MINUTE;
      return [timeMs, timeMs % 9973];
    });
    const fixture = this.#fixture as IngesterFixture;
    const { rejected } = await fixture.push("t", [{ labels: { __name__: name }, samples }]);
    assert.deepEqual(rejected, []);
    const known = this.#pushed.get(name) ?? new Map<number, string>();
    for (const [timeMs, value] of samples) known.set(timeMs, valueText(value));
    this.#pushed.set(name, known);
  }

  async check(): Promise<void> {
    const expected = Object.fromEntries(
      [...this.#pushed].map(([name, samples]) => [
        `__name__=${name}`,
        [...samples].sort(([left], [right]) => left - right),
      ]),
    );
    assert.deepEqual(await this.#fixture?.read("t"), expected);
  }
}

test("queries see what was pushed, whatever happens between [slow]", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 3, maxLength: 20 }), async (steps) => {
      const world = new World();
      for (const next of steps) {
        await world.take(next);
        await world.check();
      }
    }),
    { numRuns: 60 },
  );
});
