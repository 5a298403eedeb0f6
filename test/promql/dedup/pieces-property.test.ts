/** What is merged for a piece of the time is what the whole has there, and a counter grows as its target has seen it grow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { withDedupMargin } from "../../../src/promql/dedup/margin.ts";
import { mergeReplicas } from "../../../src/promql/dedup/merge-replicas.ts";
import { type ReplicaSamples, writeMarker } from "../../../src/promql/dedup/track.ts";
import { growth } from "./thanos-twin.ts";

const NEAR_MS = 300_000;
const LENGTH_MS = 3 * 3_600_000;
/** Of the target: each second it has a value. */
const SECONDS = LENGTH_MS / 1000 + 60;

/** Times in seconds. */
interface Replica {
  readonly offset: number;
  readonly jittersMs: readonly number[];
  readonly away: readonly { readonly from: number; readonly length: number }[];
  /** It says so when it loses the target. */
  readonly marks: boolean;
}

const replica = fc.record<Replica>({
  offset: fc.nat(59),
  jittersMs: fc.array(fc.nat(400), { minLength: 1, maxLength: 20 }),
  away: fc.array(
    fc.record({ from: fc.nat(SECONDS), length: fc.constantFrom(10, 40, 70, 200, 400, 3000) }),
    { maxLength: 8 },
  ),
  marks: fc.boolean(),
});

const pair = fc.record({
  every: fc.constantFrom(15, 30, 60),
  replicas: fc.tuple(replica, replica),
  gains: fc.array(fc.nat(4), { minLength: 1, maxLength: 50 }),
  resets: fc.array(fc.nat(SECONDS), { maxLength: 3 }),
});

function counterOf(gains: readonly number[], resets: readonly number[]): number[] {
  let value = 1000;
  return Array.from({ length: SECONDS }, (_, second) => {
    value = resets.includes(second) ? 0 : value + (gains[second % gains.length] ?? 0);
    return value;
  });
}

function scraped(
  counter: readonly number[],
  every: number,
  { offset, jittersMs, away, marks }: Replica,
): ReplicaSamples {
  const times: number[] = [];
  const values: (number | undefined)[] = [];
  for (let second = offset % every, i = 0; second < counter.length; second += every, i++) {
    const isAway = away.some(({ from, length }) => second >= from && second < from + length);
    if (isAway && (!marks || values.length === 0 || values.at(-1) === undefined)) continue;
    times.push(second * 1000 + (jittersMs[i % jittersMs.length] ?? 0));
    values.push(isAway ? undefined : counter[second]);
  }
  const columns = { times: Float64Array.from(times), values: Float64Array.from(values, Number) };
  values.forEach((value, i) => {
    if (value === undefined) writeMarker(columns.values, i);
  });
  return columns;
}

function within(
  { times, values }: ReplicaSamples,
  { minTimeMs, maxTimeMs }: { minTimeMs: number; maxTimeMs: number },
): ReplicaSamples {
  const isIn = (i: number): boolean => times[i]! >= minTimeMs && times[i]! <= maxTimeMs;
  return { times: times.filter((_, i) => isIn(i)), values: values.filter((_, i) => isIn(i)) };
}

/** What a counter gains from sample to sample, as rate() counts it. */
function gainsOf({ times, values }: ReplicaSamples): object {
  const gains = values
    .slice(1)
    .map((value, i) => (value < values[i]! ? value : value - values[i]!));
  return { times, gains };
}

test("a piece has the samples of the whole, and its counters gain the same [slow]", async () => {
  await fc.assert(
    fc.property(
      pair,
      fc.nat(LENGTH_MS),
      fc.nat(3_600_000),
      fc.boolean(),
      ({ every, replicas, gains, resets }, minTimeMs, lengthMs, isCounter) => {
        const counter = counterOf(gains, resets);
        // Rates look at no markers.
        const all = replicas.map((one) =>
          scraped(counter, every, { ...one, marks: one.marks && !isCounter }),
        );
        const piece = { minTimeMs, maxTimeMs: minTimeMs + lengthMs };
        const merged = (some: readonly ReplicaSamples[]): object => {
          const samples = within(mergeReplicas(some, { isCounter, nearMs: NEAR_MS }), piece);
          return isCounter ? gainsOf(samples) : samples;
        };
        const wide = withDedupMargin(piece, NEAR_MS);
        const some = all.map((one) => within(one, wide)).filter(({ times }) => times.length > 0);
        assert.deepEqual(merged(some), merged(all));
      },
    ),
    { numRuns: Number(process.env["RUNS"] ?? 500) },
  );
});

test("a counter gains what its target has gained, if one replica is there all the time [slow]", async () => {
  await fc.assert(
    fc.property(pair, fc.nat(1), ({ every, replicas, gains }, whole) => {
      const counter = counterOf(gains, []);
      const all = replicas.map((one, i) =>
        scraped(counter, every, { ...one, marks: false, ...(i === whole ? { away: [] } : {}) }),
      );
      const { times, values } = mergeReplicas(all, { isCounter: true, nearMs: NEAR_MS });
      const merged = Array.from(times, (timeMs, i) => [timeMs, values[i]!] as const);
      const seen = (timeMs: number): number => counter[Math.floor(timeMs / 1000)]!;
      const missed = seen(times.at(-1)!) - seen(times[0]!) - growth(merged);
      // At either end there may be a moment that only one of them saw.
      assert.ok(missed >= 0 && missed <= 2 * every * Math.max(...gains), `${missed}`);
    }),
    { numRuns: Number(process.env["RUNS"] ?? 500) },
  );
});
