/** Drawn pairs whose raw data has expired, against the counter that they scraped and against each replica alone. */

import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import type { TimeRange } from "../../../src/base/time-range.ts";
import type { AnySample } from "../../testkit/encoded-series.ts";
import { histogram } from "../../testkit/histograms.ts";
import { DownsampledStore, HOUR, MINUTE, rowsOf } from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const LENGTH = 12 * HOUR;
const BURST = 50_000;
const RUNS = Number(process.env["PAIR_RUNS"] ?? 20);

type Row = (number | undefined)[];
type Hole = readonly [fromMs: number, toMs: number];

interface Replica {
  readonly everyMs: number;
  readonly phaseMs: number;
  readonly holes: readonly Hole[];
  /** Added to its values. */
  readonly offset?: number;
}

interface Pair {
  readonly replicas: readonly Replica[];
  readonly finestMs: number;
  readonly burstMs: number;
  readonly resetMs: number;
  readonly writer?: "Thanos" | undefined;
  readonly deleted?: TimeRange | undefined;
}

/** By 1 a second, and by one burst. */
function grownAt({ burstMs }: Pair, ms: number): number {
  return ms / 1000 + (ms >= burstMs ? BURST : 0);
}

function counterAt(pair: Pair, ms: number): number {
  return grownAt(pair, ms) + (ms < pair.resetMs ? 1000 : -grownAt(pair, pair.resetMs));
}

function scrapesOf({ everyMs, phaseMs, holes }: Replica): number[] {
  const all = Array.from({ length: LENGTH / everyMs }, (_, i) => i * everyMs + (phaseMs % everyMs));
  return all.filter((ms) => !holes.some(([fromMs, toMs]) => ms >= fromMs && ms < toMs));
}

type Ask = (query: string, stepMs: number, only?: number) => Promise<Row>;

type ValueAt = (ms: number) => AnySample[1];

/** Steps run from 1 h to 11 h. `only`: that replica alone. */
async function stored(pair: Pair, valueAt: ValueAt = (ms) => counterAt(pair, ms)): Promise<Ask> {
  const samples = pair.replicas.map((replica) =>
    scrapesOf(replica).map((ms): AnySample => {
      const value = valueAt(ms);
      return [START + ms, typeof value === "number" ? value + (replica.offset ?? 0) : value];
    }),
  );
  const labels = (i: number): Record<string, string> => ({ __name__: "m", replica: `${i}` });
  const stores = [await DownsampledStore.of(samples, labels)];
  for (const own of samples) stores.push(await DownsampledStore.of([own], labels));
  return async (query, stepMs, only = -1) => {
    const options = {
      startMs: START + HOUR,
      endMs: START + LENGTH - HOUR,
      stepMs,
      lookbackMs: 5 * MINUTE,
      subqueryStepMs: MINUTE,
      delayedNameRemoval: false,
      replicaLabels: ["replica"],
      resolutionMaxMs: pair.finestMs,
    };
    return rowsOf(await stores[only + 1]!.ask(query, options, pair))[0] ?? [];
  };
}

const anyTime = fc.integer({ min: 2 * HOUR, max: 8 * HOUR });
const anyLength = fc.oneof(fc.nat(20 * MINUTE), fc.nat(2 * HOUR));

/** The replicas are away in turn, and both are there for a while in between. */
const anyTurns = fc
  .array(fc.tuple(fc.integer({ min: 3 * MINUTE, max: 20 * MINUTE }), anyLength, fc.nat(1)), {
    minLength: 2,
    maxLength: 4,
  })
  .map((turns) => {
    const holes: Hole[][] = [[], []];
    let ms = 2 * HOUR;
    for (const [bothMs, awayMs, who] of turns) {
      holes[who]!.push([ms + bothMs, ms + bothMs + awayMs]);
      ms += bothMs + awayMs;
    }
    return holes;
  });
const anyOwnHoles = fc.array(
  fc.tuple(anyTime, anyLength).map(([fromMs, ms]): Hole => [fromMs, fromMs + ms]),
  { maxLength: 3 },
);
const anyHoles = fc.tuple(anyOwnHoles, anyOwnHoles);

function anyPair(holes: fc.Arbitrary<Hole[][]>, seconds = [15, 30, 60]): fc.Arbitrary<Pair> {
  const scrape = fc.record({
    everyMs: fc.constantFrom(...seconds.map((s) => s * 1000)),
    phaseMs: fc.nat(10 * MINUTE),
  });
  const replicas = fc
    .tuple(fc.tuple(scrape, scrape), holes)
    .map(([both, away]) => both.map((one, i) => ({ ...one, holes: away[i]! })));
  const finestMs = fc.constantFrom(5 * MINUTE, HOUR);
  const resetMs = fc.oneof(anyTime, fc.constant(Infinity));
  return fc.noBias(fc.record({ replicas, finestMs, burstMs: anyTime, resetMs }));
}

function slowestSeconds({ replicas }: Pair): number {
  return Math.max(...replicas.map(({ everyMs }) => everyMs)) / 1000;
}

/** Growth at the ends of a range is extrapolated, so a burst may be scaled up or, between two ranges, missed. */
function checkIncreases(pair: Pair, row: Row): void {
  const rangeMs = HOUR;
  assert.equal(row.length, 11);
  const scrapeSeconds = slowestSeconds(pair);
  for (const [step, found] of row.entries()) {
    const endMs = HOUR + step * rangeMs;
    const grown = (marginMs: number): number =>
      grownAt(pair, endMs - marginMs) - grownAt(pair, endMs - rangeMs + marginMs);
    const high = grown(0) * (1 + (2.5 * scrapeSeconds * 1000) / rangeMs) + scrapeSeconds;
    // A reset can hide growth in its own window.
    const isReset = pair.resetMs > endMs - rangeMs && pair.resetMs <= endMs;
    const low = isReset ? 0 : grown(scrapeSeconds * 1000);
    const value = found ?? 0;
    assert.ok(value >= low && value <= high, `${found} for ${grown(0)} at ${endMs / MINUTE}`);
  }
}

test("each hour of a pair has the growth of that hour, whichever replica is away [slow]", async () => {
  const property = fc.property(anyPair(anyTurns), fc.boolean(), async (drawn, isApart) => {
    // Replicas need not count from the same value.
    const [first, second] = drawn.replicas as [Replica, Replica];
    const replicas = [first, { ...second, offset: 1e6 }];
    const pair = isApart ? { ...drawn, replicas, resetMs: Infinity } : drawn;
    const ask = await stored(pair);
    const row = await ask("increase(m[1h])", HOUR);
    checkIncreases(pair, row);
  });
  await fc.assert(property, { numRuns: RUNS, endOnFailure: true });
});

test("with any holes, a pair counts no more than the counter grew and no less than either replica [slow]", async () => {
  const property = fc.property(anyPair(anyHoles), async (pair) => {
    const ask = await stored(pair);
    const total = async (only?: number): Promise<number> =>
      (await ask("increase(m[11h])", 10 * HOUR, only))[1]!;
    const [found, slack] = [await total(), (4 * slowestSeconds(pair) * 1000) / (11 * HOUR)];
    const grown = grownAt(pair, 11 * HOUR);
    assert.ok(found <= grown * (1 + slack), `${found} for ${grown}`);
    for (const only of [0, 1]) assert.ok(found >= (await total(only)) * (1 - slack), `${found}`);
  });
  await fc.assert(property, { numRuns: RUNS, endOnFailure: true });
});

test("the rate of a pair is as steady as that of a complete replica, also where ranges cut windows [slow]", async () => {
  const property = fc.property(anyPair(anyTurns), async (drawn) => {
    const pair = { ...drawn, burstMs: Infinity, resetMs: Infinity };
    const row = await (await stored(pair))("rate(m[10m])", 7 * MINUTE);
    assert.equal(row.length, 86);
    for (const rate of row) assert.ok(Math.abs(rate! - 1) < 0.001, `${rate}`);
  });
  // One replica is away while a range cuts a window of the other that has a hole.
  const replicas: Replica[] = [
    {
      everyMs: 60_000,
      phaseMs: 213_815,
      holes: [
        [7_877_047, 11_041_279],
        [16_153_743, 17_308_296],
      ],
    },
    { everyMs: 15_000, phaseMs: 105_792, holes: [[11_901_448, 15_881_762]] },
  ];
  const examples: [Pair][] = [[{ replicas, finestMs: HOUR, burstMs: 0, resetMs: 0 }]];
  await fc.assert(property, { numRuns: RUNS, endOnFailure: true, examples });
});

test("without spans, a complete replica makes up for the holes of the other [slow]", async () => {
  const property = fc.property(anyPair(anyHoles), fc.nat(1), async (drawn, complete) => {
    const replicas = drawn.replicas.map((one, i) => (i === complete ? { ...one, holes: [] } : one));
    const pair = {
      ...drawn,
      replicas,
      writer: "Thanos",
      burstMs: Infinity,
      resetMs: Infinity,
    } as const;
    const row = await (await stored(pair))("increase(m[1h])", HOUR);
    assert.equal(row.length, 11);
    for (const found of row) {
      assert.ok(Math.abs(found! - 3600) <= 2 * slowestSeconds(pair), `${found}`);
    }
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

test("sparse replicas give the rate of either", async () => {
  const property = fc.property(anyPair(fc.constant([[], []]), [240, 600]), async (drawn) => {
    const pair = { ...drawn, burstMs: Infinity, resetMs: Infinity };
    const row = await (await stored(pair))("rate(m[30m])", 7 * MINUTE);
    assert.equal(row.length, 86);
    for (const rate of row) assert.ok(Math.abs(rate! - 1) < 0.001, `${rate}`);
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

test("replicas that count from different values are off by at most a scrape at each end of a range [slow]", async () => {
  const anyOffset = fc.oneof(fc.integer({ min: -100, max: 100 }), fc.nat(10_000));
  const property = fc.property(anyPair(anyTurns), anyOffset, async (drawn, offset) => {
    const replicas = [drawn.replicas[0]!, { ...drawn.replicas[1]!, offset }];
    const pair = { ...drawn, replicas, burstMs: Infinity, resetMs: Infinity };
    const row = await (await stored(pair))("increase(m[1h])", 7 * MINUTE);
    assert.equal(row.length, 86);
    for (const found of row) {
      assert.ok(Math.abs(found! - 3600) <= 2 * slowestSeconds(pair), `${found}`);
    }
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

test("a pair has a point wherever a replica alone has one, and a selector nowhere else [slow]", async () => {
  const property = fc.property(anyPair(anyHoles, [15, 60, 240, 600]), async (pair) => {
    const ask = await stored(pair);
    for (const query of ["m", "rate(m[20m])"]) {
      const [first, second] = [await ask(query, MINUTE, 0), await ask(query, MINUTE, 1)];
      for (const [step, found] of (await ask(query, MINUTE)).entries()) {
        const alone = first[step] ?? second[step];
        if (query === "m") assert.equal(found, alone, `at ${60 + step}`);
        else assert.ok(found !== undefined || alone === undefined, `at ${60 + step}`);
      }
    }
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

test("extremes of a pair include those in either replica's hole [slow]", async () => {
  const property = fc.property(anyPair(anyTurns), fc.nat(3), async (pair, which) => {
    const holes = pair.replicas.flatMap((replica) => replica.holes);
    const [fromMs, toMs] = holes[which % holes.length]!;
    const isSpike = (ms: number): boolean => Math.abs(ms - (fromMs + toMs) / 2) <= MINUTE;
    for (const [name, spike] of [
      ["max", 1000],
      ["min", 1],
    ] as const) {
      const ask = await stored(pair, (ms) => (isSpike(ms) ? spike : 10));
      assert.equal((await ask(`${name}_over_time(m[11h])`, 10 * HOUR))[1], spike);
    }
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

async function rawRow(pair: Pair, valueAt: ValueAt, query: string, stepMs: number): Promise<Row> {
  return await (await stored({ ...pair, finestMs: 0 }, valueAt))(query, stepMs);
}

/** The first replica is away up to the end of an hour, and the second soon after. The burst is in the first hole. */
const anyRelay = fc
  .tuple(anyPair(fc.constant([[], []])), fc.nat(25 * MINUTE), fc.nat(25 * MINUTE))
  .map(([pair, firstMs, secondMs]): Pair => {
    const holes: Hole[] = [
      [5 * HOUR - 4 * MINUTE - firstMs, 5 * HOUR],
      [5 * HOUR + 2 * MINUTE, 5 * HOUR + 5 * MINUTE + secondMs],
    ];
    const replicas = pair.replicas.map((one, i) => ({ ...one, holes: [holes[i]!] }));
    return { ...pair, replicas, burstMs: 5 * HOUR - 2 * MINUTE, resetMs: Infinity };
  });

const HISTOGRAM = histogram({ sum: 1, positiveBuckets: [1, 2] });
const isNear = (ms: number, hours: number): boolean => Math.abs(ms - hours * HOUR) <= MINUTE;
const DELETED = { minTimeMs: START + 9 * HOUR, maxTimeMs: START + 10 * HOUR - 1 };

for (const [what, valueOf, stores] of [
  ["histograms", (value, ms) => (ms > 10.5 * HOUR ? HISTOGRAM : value), {}],
  ["negative values", (value) => value - 20_000, {}],
  [
    "a reset to a negative value",
    (value, ms) => (ms < 9.4 * HOUR ? value : ms / 1000 - 60_000),
    {},
  ],
  ["NaN values", (value, ms) => (isNear(ms, 1.5) || isNear(ms, 10) ? NaN : value), {}],
  ["a pending deletion", (value) => value, { deleted: DELETED }],
  ["a pending deletion and no spans", (value) => value, { deleted: DELETED, writer: "Thanos" }],
] satisfies [string, (value: number, ms: number) => AnySample[1], Partial<Pair>][]) {
  test(`a pair with ${what} has the raw increase of a complete replica [slow]`, async () => {
    const anyOutages = fc.oneof(anyRelay, anyPair(anyTurns));
    const property = fc.property(anyOutages, async (drawn) => {
      // Late holes would move the samples that decide about these ranges.
      const replicas = drawn.replicas.map((one) => ({
        ...one,
        holes: one.holes.filter(([, toMs]) => toMs < 7.9 * HOUR),
      }));
      const burstMs = Math.min(drawn.burstMs, 6 * HOUR);
      const pair: Pair = { ...drawn, ...stores, replicas, burstMs, resetMs: Infinity };
      const valueAt = (ms: number) => valueOf(counterAt(pair, ms), ms);
      const row = await (await stored(pair, valueAt))("increase(m[11h])", HOUR);
      const whole = { ...pair, writer: undefined, replicas: [{ ...replicas[0]!, holes: [] }] };
      const raw = await rawRow(whole, valueAt, "increase(m[11h])", HOUR);
      for (let step = 7; step <= 10; step++) {
        const [found, wanted] = [row[step], raw[step]];
        // Without spans, up to a window's growth is lost where the replica changes.
        const lost = pair.writer === undefined ? 0 : pair.finestMs / 1000;
        const slack = 0.005 * Math.abs(wanted!) + 2 * slowestSeconds(pair);
        if (found! <= wanted! + slack && found! >= wanted! - slack - lost) continue;
        assert.equal(found, wanted, `at ${step + 1} h`);
      }
    });
    await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
  });
}

test("irate of a pair is that of the counter, also where both replicas have a hole [slow]", async () => {
  const anyCommon = fc.tuple(anyTime, anyLength, fc.nat(10 * MINUTE), fc.nat(10 * MINUTE));
  const anyShared = fc
    .tuple(anyHoles, anyCommon)
    .map(([own, [fromMs, ms, early, late]]): Hole[][] => [
      [...own[0], [fromMs, fromMs + ms]],
      [...own[1], [fromMs - early, fromMs + ms + late - 5 * MINUTE]],
    ]);
  const property = fc.property(anyPair(anyShared), fc.nat(10_000), async (drawn, offset) => {
    const replicas = [drawn.replicas[0]!, { ...drawn.replicas[1]!, offset }];
    const pair = { ...drawn, replicas, burstMs: Infinity, resetMs: Infinity };
    const row = await (await stored(pair))("irate(m[3h])", 7 * MINUTE);
    const raw = await rawRow(pair, (ms) => counterAt(pair, ms), "irate(m[3h])", 7 * MINUTE);
    assert.equal(row.length, 86);
    for (const [step, rate] of row.entries()) {
      if (rate === undefined && raw[step] === undefined) continue;
      assert.ok(Math.abs(rate! - 1) < 1e-6, `${rate} at ${step}`);
    }
  });
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true });
});

test("a selector has the floats in a hole, and the histograms, of a pair that has both [slow]", async () => {
  const property = fc.property(anyPair(anyTurns), anyTime, async (pair, changeMs) => {
    const valueAt = (ms: number) => (ms >= changeMs && ms < changeMs + HOUR ? HISTOGRAM : 10);
    // 1 for a histogram, 10 for a float.
    const query = "histogram_sum(m) or abs(m)";
    const row = await (await stored(pair, valueAt))(query, MINUTE);
    const raw = await rawRow(pair, valueAt, query, MINUTE);
    assert.equal(row.length, 601);
    for (const [step, found] of row.entries()) {
      const ms = HOUR + step * MINUTE;
      const isChanging = [changeMs, changeMs + HOUR].some((at) => Math.abs(ms - at) < 2 * MINUTE);
      if (isChanging) assert.notEqual(found, undefined, `at ${ms / MINUTE}`);
      else assert.equal(found, raw[step], `at ${ms / MINUTE}`);
    }
  });
  const pairOf = (...replicas: [everyMs: number, phaseMs: number, ...holes: Hole[]][]): Pair => ({
    replicas: replicas.map(([everyMs, phaseMs, ...holes]) => ({ everyMs, phaseMs, holes })),
    finestMs: 5 * MINUTE,
    burstMs: Infinity,
    resetMs: Infinity,
  });
  const examples: [Pair, number][] = [
    // The first replica returns inside a window.
    [pairOf([30_000, 16_253, [7_412_720, 13_570_067]], [60_000, 8924]), 2 * HOUR + 5],
    // Only the first has histograms, and the second ends just before them.
    [pairOf([15_000, 12_573], [30_000, 18_639, [7_526_336, 13_104_018]]), 7_654_960],
    // The second ends in the window in which the first changes to histograms.
    [
      { ...pairOf([60_000, 40_661], [15_000, 7566, [11_329_234, 18_394_585]]), finestMs: HOUR },
      13_229_302,
    ],
  ];
  await fc.assert(property, { numRuns: RUNS / 2, endOnFailure: true, examples });
});
