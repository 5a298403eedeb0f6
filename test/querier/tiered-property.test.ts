/**
 * A random history, spread over replicas that miss some of it, their blocks, compacted and downsampled blocks and store-gateways of which one
 * may be dead, gives the samples that one store with everything in it would give.
 *
 * Time is counted in hours of ten milliseconds. A sample of hour h is stored at 10 h, and downsampled at 10 h + 1: so one that is read in
 * both forms shows.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { labelsOf, MemoryQueryable, type TestSeries } from "../testkit/memory-queryable.ts";
import { indexed, samplesOf, TieredFixture } from "./blocks/fixture.ts";
import { SELECT_ALL } from "./ring-fixture.ts";

const HOURS = 48;
const DAY = 12;
const REPLICAS = [0, 1, 2];
const FIVE_MINUTES_MS = 5;

interface Sample {
  readonly series: "a" | "b";
  readonly hour: number;
  /** The replica that missed it; 3: none. */
  readonly missedBy: number;
}

const scenario = fc.record({
  samples: fc.uniqueArray(
    fc.record({
      series: fc.constantFrom("a", "b"),
      hour: fc.nat(HOURS - 1),
      missedBy: fc.nat(3),
    }),
    { maxLength: 60, selector: ({ series, hour }) => `${series} ${hour}` },
  ),
  /** Ingesters have all from then on, and have uploaded up to `uploadedTo`. */
  keptFrom: fc.integer({ min: 0, max: HOURS }),
  uploadedTo: fc.integer({ min: 0, max: HOURS }),
  /** By day. */
  days: fc.array(
    fc.record({
      isCompacted: fc.boolean(),
      sourcesLeft: fc.boolean(),
      isDownsampled: fc.boolean(),
      isRawExpired: fc.boolean(),
    }),
    { minLength: HOURS / DAY, maxLength: HOURS / DAY },
  ),
  deadGateway: fc.nat(2),
  from: fc.nat(HOURS - 1),
  length: fc.nat(HOURS),
  resolutionMaxMs: fc.constantFrom(0, FIVE_MINUTES_MS),
});

type Scenario = typeof scenario extends fc.Arbitrary<infer Value> ? Value : never;

/** One chunk for each two hours. */
function seriesOf(samples: readonly Sample[], shiftMs = 0): TestSeries[] {
  return [...Map.groupBy(samples, ({ series }) => series)].map(([series, own]) => {
    const hours = own.map(({ hour }) => hour).sort((left, right) => left - right);
    const chunks = Map.groupBy(hours, (hour) => Math.floor(hour / 2));
    return {
      labels: labelsOf({ series }),
      chunks: [...chunks.values()].map((chunk) =>
        chunk.map((hour) => [10 * hour + shiftMs, 1] as const),
      ),
    };
  });
}

function storeOf(given: Scenario): TieredFixture {
  const { samples, uploadedTo } = given;
  // Nothing leaves an ingester before it is uploaded.
  const keptFrom = Math.min(given.keptFrom, uploadedTo);
  const heldBy = (replica: number, from: number, to: number): Sample[] =>
    samples.filter(({ hour, missedBy }) => missedBy !== replica && hour >= from && hour < to);
  const store = new TieredFixture(
    REPLICAS.map(
      (replica) => new MemoryQueryable({ t: seriesOf(heldBy(replica, keptFrom, HOURS)) }),
    ),
  );
  store.completeSinceMs = 10 * keptFrom;
  for (const [
    day,
    { isCompacted, sourcesLeft, isDownsampled, isRawExpired },
  ] of given.days.entries()) {
    const [from, to] = [day * DAY, (day + 1) * DAY];
    const isDone = isCompacted && to <= uploadedTo;
    if (!isDone || sourcesLeft) {
      for (let start = from; start < Math.min(to, uploadedTo); start += 2) {
        for (const replica of REPLICAS) {
          const ulid = `${start}-${replica}`;
          const end = Math.min(start + 2, uploadedTo);
          store.add(indexed(ulid, 10 * start, 10 * end), seriesOf(heldBy(replica, start, end)));
          if (isDone) store.mark(ulid);
        }
      }
    }
    if (!isDone) continue;
    const all = samples.filter(({ hour }) => hour >= from && hour < to);
    const changes = { compactionLevel: 2 };
    if (!isDownsampled || !isRawExpired) {
      store.add(indexed(`day ${day}`, 10 * from, 10 * to, changes), seriesOf(all));
    }
    if (isDownsampled) {
      const coarse = { ...changes, resolutionMs: FIVE_MINUTES_MS };
      store.add(indexed(`day ${day} 5m`, 10 * from, 10 * to, coarse), seriesOf(all, 1));
    }
  }
  const dead = store.gateways[given.deadGateway];
  if (dead !== undefined) dead.failure = new OpError("unavailable", "connection refused");
  return store;
}

test("the answer is that of one store with everything in it, and each sample is in it once", async () => {
  await fc.assert(
    fc.property(scenario, async (given) => {
      const { from, resolutionMaxMs } = given;
      const to = Math.min(HOURS, from + given.length);
      const request = {
        ...SELECT_ALL,
        minTimeMs: 10 * from,
        maxTimeMs: 10 * to + 9,
        hints: { resolutionMaxMs, aggregates: ["count", "sum"] as const },
      };
      const set = await storeOf(given).queryable.select("t", request);
      assert.equal(set.warnings, undefined);
      const found = samplesOf(set);
      for (const series of ["a", "b"]) {
        const hours = (found.get(series) ?? [])
          .map((timeMs) => Math.floor(timeMs / 10))
          // Chunks may hold more than was asked for.
          .filter((hour) => hour >= from && hour <= to);
        const wanted = given.samples
          .filter((one) => one.series === series && one.hour >= from && one.hour <= to)
          .map(({ hour }) => hour)
          .sort((left, right) => left - right);
        assert.deepEqual(hours, wanted, series);
      }
    }),
    { numRuns: 1000 },
  );
});
