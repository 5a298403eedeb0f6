/** What reads from a ring are for: whatever was acknowledged at quorum is in the answer, as long as no more fails than may. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { decodeSeries, labelsOf, type TestSeries } from "../testkit/memory-queryable.ts";
import { settle } from "../testkit/test-clock.ts";
import { type Behaviour, ringFixture, SELECT_ALL, type TestMember } from "./ring-fixture.ts";

interface Sample {
  readonly series: number;
  readonly timeMs: number;
  /** Chance, used to choose units and members. */
  readonly dice: readonly number[];
  /** Of the replication factor; fewer than the quorum: not acknowledged. */
  readonly copies: number;
}

interface Scenario {
  readonly replicationFactor: number;
  /** Members by unit: zones, or instances (one each) if not zone-aware. */
  readonly unitSizes: readonly number[];
  readonly zoneAware: boolean;
  readonly samples: readonly Sample[];
  readonly delaysMs: readonly number[];
  /** Units that fail, and how each of their members does. */
  readonly failingUnits: readonly number[];
  readonly failures: readonly ("dead" | "fails" | "hangs" | "answers")[];
  readonly minimizeRequests: boolean;
}

interface Shape extends Pick<Scenario, "replicationFactor" | "unitSizes" | "zoneAware"> {}

const shape: fc.Arbitrary<Shape> = fc
  .record({
    replicationFactor: fc.constantFrom(1, 3, 5),
    spare: fc.nat(2),
    zoneAware: fc.boolean(),
    sizes: fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 7, maxLength: 7 }),
  })
  .map(({ replicationFactor, spare, zoneAware, sizes }) => ({
    replicationFactor,
    zoneAware,
    unitSizes: sizes.slice(0, replicationFactor + spare).map((size) => (zoneAware ? size : 1)),
  }));

function scenario(failingMax: (quorum: number) => number): fc.Arbitrary<Scenario> {
  return shape.chain((found) => {
    const quorum = Math.floor(found.replicationFactor / 2) + 1;
    const units = found.unitSizes.length;
    return fc.record({
      replicationFactor: fc.constant(found.replicationFactor),
      unitSizes: fc.constant(found.unitSizes),
      zoneAware: fc.constant(found.zoneAware),
      samples: fc.array(
        fc.record({
          series: fc.nat(2),
          timeMs: fc.nat(9),
          dice: fc.array(fc.nat(1000), { minLength: 14, maxLength: 14 }),
          copies: fc.integer({ min: 1, max: found.replicationFactor }),
        }),
        { maxLength: 20 },
      ),
      delaysMs: fc.array(fc.constantFrom(0, 1, 400, 501, 3000), { minLength: 21, maxLength: 21 }),
      failingUnits: fc.uniqueArray(fc.nat(units - 1), { maxLength: failingMax(quorum) }),
      failures: fc.array(fc.constantFrom("dead", "fails", "hangs", "answers"), {
        minLength: 21,
        maxLength: 21,
      }),
      minimizeRequests: fc.boolean(),
    });
  });
}

interface Written {
  readonly members: readonly TestMember[];
  readonly acknowledged: ReadonlySet<string>;
  readonly all: ReadonlySet<string>;
}

/** Writes each sample to as many distinct units as it has copies, to one member of each. */
function write(given: Scenario): Written {
  const { unitSizes, replicationFactor } = given;
  const quorum = Math.floor(replicationFactor / 2) + 1;
  const stored = unitSizes.map((size) => Array.from({ length: size }, () => new Set<string>()));
  const acknowledged = new Set<string>();
  const all = new Set<string>();
  for (const { series, timeMs, dice, copies } of given.samples) {
    const key = `${series} ${timeMs}`;
    all.add(key);
    if (copies >= quorum) acknowledged.add(key);
    const order = unitSizes
      .map((_, unit) => unit)
      .sort((left, right) => (dice[left] ?? 0) - (dice[right] ?? 0));
    for (const unit of order.slice(0, copies)) {
      const members = stored[unit] ?? [];
      members[(dice[7 + unit] ?? 0) % members.length]?.add(key);
    }
  }
  let number = 0;
  const members = stored.flatMap((unit, index) =>
    unit.map((keys) => {
      const fails = given.failingUnits.includes(index) ? given.failures[number] : "answers";
      const afterMs = given.delaysMs[number] ?? 0;
      number++;
      const changes = given.zoneAware ? { zone: `zone-${index}` } : {};
      const member = { id: `i-${number}`, changes, series: seriesOf(keys) };
      return { ...member, isAlive: fails !== "dead", behaviour: behaviourOf(fails, afterMs) };
    }),
  );
  return { members, acknowledged, all };
}

function behaviourOf(kind: string | undefined, afterMs: number): Behaviour {
  if (kind === "hangs") return { kind };
  return { kind: kind === "fails" ? "fails" : "answers", afterMs };
}

/** Chunks of two-by-two times, so that replicas with the same samples have the same chunks. */
function seriesOf(keys: ReadonlySet<string>): TestSeries[] {
  const bySeries = Map.groupBy([...keys].sort(), (key) => key.split(" ")[0] ?? "");
  return [...bySeries].map(([series, own]) => {
    const times = own.map((key) => Number(key.split(" ")[1]));
    const chunks = Map.groupBy(times, (timeMs) => Math.floor(timeMs / 2));
    return {
      labels: labelsOf({ __name__: "m", series }),
      chunks: [...chunks.values()].map((chunk) => chunk.map((timeMs) => [timeMs, 1] as const)),
    };
  });
}

function samplesOf(series: readonly TestSeries[]): Set<string> {
  return new Set(
    series.flatMap(({ labels, chunks }) =>
      chunks.flat().map(([timeMs]) => `${labels.at(-1)?.value} ${timeMs}`),
    ),
  );
}

/** The answer, or the error; nothing is left of the request then. */
async function read(
  given: Scenario,
  members: readonly TestMember[],
): Promise<TestSeries[] | OpError> {
  const { replicationFactor, zoneAware, minimizeRequests } = given;
  const ring = ringFixture(members, {
    ring: { replicationFactor, zoneAware },
    queryable: { minimizeRequests },
  });
  const answer = ring.queryable.select("t", SELECT_ALL).then(decodeSeries, (error: unknown) => {
    assert.ok(error instanceof OpError, String(error));
    return error;
  });
  await ring.clock.advance(20_000);
  const found = await answer;
  await settle();
  assert.equal(ring.clock.timersWaiting, 0, "no timer is left");
  assert.equal(ring.runningCount(), 0, "no request is left");
  return found;
}

test("every acknowledged sample is in the answer while no more fails than may [slow]", async () => {
  await fc.assert(
    fc.property(
      scenario((quorum) => quorum - 1),
      async (given) => {
        const { members, acknowledged, all } = write(given);
        const found = await read(given, members);
        if (found instanceof OpError) assert.fail(found.message);
        const samples = samplesOf(found);
        assert.deepEqual([...acknowledged.difference(samples)], [], "lost");
        assert.deepEqual([...samples.difference(all)], [], "invented");
        for (const { chunks } of found) {
          const texts = chunks.map((chunk) => JSON.stringify(chunk));
          assert.equal(new Set(texts).size, texts.length, "a chunk is there twice");
        }
        assert.equal(new Set(found.map(({ labels }) => labels.at(-1)?.value)).size, found.length);
      },
    ),
    { numRuns: 400 },
  );
});

test("however much fails: all that was acknowledged, or an error, never less", async () => {
  let refusals = 0;
  await fc.assert(
    fc.property(
      // Who hangs for ever is ended by the deadline of the query, which this test has not.
      scenario(() => 7).map((given) => ({
        ...given,
        failures: given.failures.map((kind) => (kind === "hangs" ? "fails" : kind)),
      })),
      async (given) => {
        const { members, acknowledged } = write(given);
        const found = await read(given, members);
        if (found instanceof OpError) {
          assert.equal(found.code, "too-many-unhealthy-instances");
          refusals++;
        } else {
          assert.deepEqual([...acknowledged.difference(samplesOf(found))], [], "lost");
        }
      },
    ),
    { numRuns: 300 },
  );
  assert.ok(refusals > 0, "the errors were tried too");
});
