/** An approximate rate at a step does not depend on where the query starts and ends. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import { DownsampledStore, HOUR, MINUTE, rowsOf } from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const STEP = 7 * MINUTE;
const STEPS = 96;
const RUNS = Number(process.env["PIECES_RUNS"] ?? 4);
const QUERIES = ["increase(m[5m])", "rate(m[2h])", "irate(m[5m])", "irate(m[2h])"];

const anySource = fc.record({
  phaseMs: fc.nat(MINUTE - 1),
  fromMs: fc.oneof(fc.constant(0), fc.nat(6 * HOUR)),
  lengthMs: fc.integer({ min: 3 * HOUR, max: 12 * HOUR }),
  holes: fc.array(fc.tuple(fc.nat(10 * HOUR), fc.nat(HOUR)), { maxLength: 2 }),
});
type Source = typeof anySource extends fc.Arbitrary<infer Drawn> ? Drawn : never;

/** Of a counter that grows unevenly and restarts every 200 minutes. */
function samplesOf({ phaseMs, fromMs, lengthMs, holes }: Source): Sample[] {
  const samples: Sample[] = [];
  for (let minute = 0, total = 0; minute < 12 * 60; minute++) {
    total = minute % 200 === 199 ? 0 : total + (minute ** 2 % 101);
    const ms = minute * MINUTE + phaseMs;
    const isAway = holes.some(([atMs, awayMs]) => ms >= atMs && ms < atMs + awayMs);
    if (ms >= fromMs && ms < fromMs + lengthMs && !isAway) samples.push([START + ms, total]);
  }
  return samples;
}

const anyCase = fc.record({
  sources: fc.tuple(anySource, anySource),
  finestMs: fc.constantFrom(5 * MINUTE, HOUR),
  writer: fc.constantFrom(undefined, "Thanos" as const),
  pieceSteps: fc.integer({ min: 1, max: 12 }),
});

for (const kind of ["overlapping blocks", "raw beside windows", "replicas", "replicas, then raw"]) {
  test(`${kind}: pieces of a query have the rates of the whole [slow]`, async () => {
    const property = fc.property(fc.noBias(anyCase), async (drawn) => {
      const { finestMs, writer, pieceSteps } = drawn;
      const [first, second] = drawn.sources.map(samplesOf) as [Sample[], Sample[]];
      const isPair = kind.startsWith("replicas");
      const store = await DownsampledStore.of(isPair ? [first, second] : [first]);
      const rawFromMs = kind === "replicas, then raw" ? START + 6 * HOUR : undefined;
      const others = isPair
        ? { rawFromMs }
        : { beside: await DownsampledStore.of([second]), isBesideRaw: kind.startsWith("raw") };
      const ask = async (query: string, from: number, count: number) => {
        const options = {
          ...{ startMs: START + from * STEP, endMs: START + (from + count - 1) * STEP },
          ...{ stepMs: STEP, lookbackMs: 5 * MINUTE, subqueryStepMs: MINUTE },
          ...{ delayedNameRemoval: false, resolutionMaxMs: finestMs },
          replicaLabels: isPair ? ["i"] : [],
        };
        const stored = { finestMs, writer, ...others, omitsUnreadChunks: true };
        return rowsOf(await store.ask(query, options, stored))[0] ?? [];
      };
      for (const query of QUERIES) {
        const whole = await ask(query, 0, STEPS + pieceSteps);
        assert.ok(whole.some((value) => value !== undefined));
        for (let from = 0; from < STEPS; from += Math.max(6, pieceSteps)) {
          const piece = await ask(query, from, pieceSteps);
          for (let i = 0; i < pieceSteps; i++) {
            const [found, wanted] = [piece[i], whole[from + i]];
            if (Math.abs(found! - wanted!) <= 1e-9 * (1 + wanted!)) continue;
            assert.equal(found, wanted, `${query} at step ${from + i}: ${found}, not ${wanted}`);
          }
        }
      }
    });
    await fc.assert(property, { numRuns: RUNS, endOnFailure: true });
  });
}
