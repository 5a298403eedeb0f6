import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { SentSeries } from "../testkit/remote-write-v2.ts";
import { counted, StartCluster, type Stored, T } from "./start-fixture.ts";

const INTERVAL_MS = 15_000;
/** Floats, histograms, and a series that changes its type. */
const NAMES = ["f", "h", "mixed"];

const anyStep = fc.record({
  name: fc.constantFrom(...NAMES),
  value: fc.integer({ min: 1, max: 9 }),
  start: fc.constantFrom("same", "restart", "previous sample", "own time", "none"),
  isHistogram: fc.boolean(),
  /** The standby of the HA pair sends it too, a little later and with another value. */
  hasStandby: fc.boolean(),
  /** Changes places with the sample before it in the stream. */
  isLate: fc.constantFrom(false, false, false, true),
});

/** What follows a sample: more of its row, another row, or the end of the request, which may be repeated. */
const anyCut = fc.constantFrom("sample", "row", "row", "request", "retry", "other distributor");

type Generated<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;

interface Sample {
  readonly name: string;
  readonly replica: string;
  readonly atMs: number;
  readonly startMs: number | undefined;
  readonly value: number;
  readonly isHistogram: boolean;
}

function streamOf(steps: readonly Generated<typeof anyStep>[]): Sample[] {
  const lastOf = new Map<string, Sample>();
  const stream: Sample[] = [];
  for (const { name, value, start, hasStandby, isLate, ...step } of steps) {
    const last = lastOf.get(name);
    const atMs = (last?.atMs ?? 0) + INTERVAL_MS;
    const startMs = {
      same: last?.startMs,
      restart: atMs - 1000 * value,
      "previous sample": atMs - INTERVAL_MS,
      "own time": atMs,
      none: undefined,
    }[start];
    const isHistogram = name === "mixed" ? step.isHistogram : name === "h";
    const sample = { name, replica: "a", atMs, startMs, value, isHistogram };
    lastOf.set(name, sample);
    stream.splice(isLate ? -1 : stream.length, 0, sample);
    if (hasStandby)
      stream.push({ ...sample, replica: "b", atMs: atMs + 7, startMs: atMs + 1, value: 99 });
  }
  return stream;
}

function expectedOf(stream: readonly Sample[], hasWindow: boolean): Stored {
  const series = new Map<string, Map<number, number | string>>();
  for (const { name, replica, atMs, startMs, value, isHistogram } of stream) {
    if (replica !== "a") continue;
    const samples = series.get(name) ?? new Map<number, number | string>();
    series.set(name, samples);
    const newestMs = Math.max(...samples.keys());
    const newest = samples.get(newestMs);
    const isSameType = (typeof newest === "string") === isHistogram;
    const hasFallen = isSameType && value < Number(String(newest).replace("h", ""));
    const isYoung = startMs !== undefined && startMs < atMs && atMs - startMs <= 300_000;
    if (isYoung && newestMs < startMs && (newest === undefined || hasFallen)) {
      samples.set(startMs, isHistogram ? "h0" : 0);
    }
    if (hasWindow || atMs > newestMs) samples.set(atMs, isHistogram ? `h${value}` : value);
  }
  return Object.fromEntries(
    Array.from(series, ([name, samples]) => [name, [...samples].sort(([a], [b]) => a - b)]),
  );
}

function rowOf(samples: readonly Sample[], hasCreated: boolean): SentSeries {
  const [{ name, replica, startMs }] = samples as [Sample];
  const starts = samples.map((one) => (one.startMs === undefined ? 0 : T + one.startMs));
  return {
    labels: { __name__: name, cluster: "c", __replica__: replica },
    samples: samples.map(({ atMs, value, isHistogram }) => [
      T + atMs,
      isHistogram ? counted(value) : value,
    ]),
    ...(hasCreated && samples.every((one) => one.startMs === startMs)
      ? { created: starts[0] ?? 0 }
      : { starts }),
  };
}

test("a stream stores the same data however it is cut into rows and requests [slow]", async () => {
  const setups = fc.record({
    hasWindow: fc.boolean(),
    hasCreated: fc.boolean(),
    ingesters: fc.constantFrom(1, 1, 4),
    // The small one makes requests go in pieces.
    frameBytesMax: fc.constantFrom(2 ** 20, 2 ** 20, 300),
  });
  const steps = fc.array(anyStep, { minLength: 2, maxLength: 24, size: "max" });
  const cuts = fc.array(anyCut, { minLength: 48, maxLength: 48 });
  await fc.assert(
    fc.property(setups, steps, cuts, async (setup, allSteps, allCuts) => {
      const { hasWindow, hasCreated, ingesters, frameBytesMax } = setup;
      const limits = { outOfOrderTimeWindowMs: hasWindow ? 1_800_000 : 0 };
      await using cluster = await StartCluster.of(ingesters, limits, { frameBytesMax });
      const elect = (): Promise<number> =>
        cluster.send({
          labels: { __name__: "up", cluster: "c", __replica__: "a" },
          samples: [[T, 1]],
        });
      await elect();
      const stream = streamOf(allSteps);
      let rows: Sample[][] = [];
      for (const [at, sample] of stream.entries()) {
        const last = rows.at(-1);
        const isSameSeries = last?.[0]?.name === sample.name && last[0].replica === sample.replica;
        // A row has floats and histograms in separate fields, so only their times order them.
        const keepsOrder =
          last?.every(({ isHistogram }) => isHistogram === sample.isHistogram) ||
          last?.every(({ atMs }) => atMs < sample.atMs);
        if (isSameSeries && keepsOrder && allCuts[at - 1] === "sample") last.push(sample);
        else rows.push([sample]);
        const cut = allCuts[at];
        if ((cut === "sample" || cut === "row") && at < stream.length - 1) continue;
        for (let times = cut === "retry" ? 2 : 1; times > 0; times--) {
          const status = await cluster.send(...rows.map((one) => rowOf(one, hasCreated)));
          // The stream is a backlog, in which the standby may have to wait.
          const isHeld = status === 503 && rows.flat().every(({ replica }) => replica === "b");
          assert.ok(status < 300 || isHeld || (!hasWindow && status === 400), String(status));
        }
        rows = [];
        if (cut !== "other distributor") continue;
        cluster.switchDistributor();
        await elect();
      }
      assert.deepEqual(await cluster.stored(), { up: [[0, 1]], ...expectedOf(stream, hasWindow) });
    }),
    { numRuns: 60 },
  );
});
