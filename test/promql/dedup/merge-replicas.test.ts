import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { mergeReplicas } from "../../../src/promql/dedup/merge-replicas.ts";
import { writeMarker } from "../../../src/promql/dedup/track.ts";
import { growth, penaltyMerge, rowsOf, type Samples } from "./thanos-twin.ts";

const SCRAPE_MS = 15_000;
const NEAR_MS = 300_000;

function merged(replicas: readonly Samples[], isCounter = false): Samples {
  const columns = replicas.map((samples) => ({
    times: Float64Array.from(samples, ([timeMs]) => timeMs),
    values: Float64Array.from(samples, ([, value]) => value),
  }));
  const { times, values } = mergeReplicas(columns, { isCounter, nearMs: NEAR_MS });
  return [...times].map((timeMs, i) => [timeMs, values[i] ?? 0]);
}

const scrapes = (count: number, offsetMs = 0, everyMs = SCRAPE_MS): Samples =>
  Array.from({ length: count }, (_, i) => [i * everyMs + offsetMs, i]);
const timesOf = (samples: Samples): number[] => samples.map(([timeMs]) => timeMs);
const spaces = (samples: Samples): number[] =>
  samples.slice(1).map(([timeMs], i) => timeMs - (samples[i]?.[0] ?? 0));

test("a whole replica is taken as it is, and one missing scrape comes from the other one", () => {
  const [first, second] = [scrapes(20), scrapes(20, 1000)];
  assert.deepEqual(merged([first, second]), first);
  const holed = first.filter((_, i) => i !== 7);
  const wanted = first.map((sample, i) => (i === 7 ? second[7] : sample));
  assert.deepEqual(merged([holed, second]), wanted);
});

test("where the first replica stops the second goes on, and the other way round", () => {
  const [first, second] = [scrapes(20), scrapes(20, 1000)];
  const half = first.slice(0, 8);
  assert.deepEqual(merged([half, second]), [...half, ...second.slice(8)]);
  assert.deepEqual(merged([first.slice(8), second]), [...second.slice(0, 8), ...first.slice(8)]);
});

test("the newest sample of the second is not shown while that of the first is on its way", () => {
  const [first, second] = [scrapes(20), scrapes(20, 14_000)];
  assert.deepEqual(merged([first, second]), first);
});

test("a replica that loses every second scrape is filled up for ever; Thanos stops using the other", () => {
  const first = scrapes(200).filter((_, i) => i < 4 || i % 2 === 0);
  const second = scrapes(200, 1000);
  assert.ok(Math.max(...spaces(merged([first, second]))) <= SCRAPE_MS + 1000);
  // The very last one may still come from the first.
  assert.equal(merged([first, second]).length, 199);
  assert.ok(Math.min(...spaces(penaltyMerge([first, second])).slice(5, -2)) >= 2 * SCRAPE_MS);
});

test("the left edge has no sample too many, wherever a query begins; Thanos has one", () => {
  const [first, second] = [scrapes(60, 0, 60_000), scrapes(60, 6000, 60_000)];
  const from = (samples: Samples, fromMs: number): Samples =>
    samples.filter(([timeMs]) => timeMs >= fromMs);
  assert.deepEqual(timesOf(penaltyMerge([first, second])).slice(0, 3), [0, 6000, 60_000]);
  const whole = merged([first, second]);
  for (let fromMs = 0; fromMs < 600_000; fromMs += 1500) {
    const warm = merged([from(first, fromMs), from(second, fromMs)]);
    assert.deepEqual(from(warm, fromMs + 60_000), from(whole, fromMs + 60_000));
    assert.ok(Math.min(...spaces(warm)) >= 30_000);
  }
});

test("chunks of three replicas make no false reset; Thanos mixes them in rows", () => {
  // The third lags: it sees the counter later than the first.
  const counter = (fromMs: number, toMs: number, lagMs: number): Samples =>
    Array.from({ length: (toMs - fromMs) / 10_000 }, (_, i) => {
      const timeMs = fromMs + i * 10_000 + lagMs;
      return [timeMs, 1000 + Math.floor((timeMs - 3 * lagMs) / 1000)] as const;
    });
  const chunks = [
    [counter(0, 90_000, 0), counter(90_000, 400_000, 0)],
    [counter(0, 200_000, 300), counter(200_000, 400_000, 300)],
    [counter(0, 80_000, 900), counter(80_000, 400_000, 900)],
  ];
  const replicas = chunks.map((own) => own.flat());
  assert.ok(growth(merged(replicas, true)) <= 400);
  assert.ok(growth(penaltyMerge(rowsOf(chunks.flat()))) > 1000);
});

test("replicas that count from different beginnings are spliced by what each of them gained", () => {
  const first = scrapes(40).map(([timeMs], i) => [timeMs, 1_000_000 + 10 * i] as const);
  const second = scrapes(40, 2000).map(([timeMs], i) => [timeMs, 50 + 10 * i] as const);
  const holed = first.filter((_, i) => i < 10 || (i > 13 && i < 30));
  const found = merged([holed, second], true);
  assert.ok(Math.abs(growth(found) - 390) < 10, String(growth(found)));
  for (const [i, [, value]] of found.entries()) {
    assert.ok(i === 0 || value >= (found[i - 1]?.[1] ?? 0));
  }
});

test("a true reset stays one", () => {
  const reset = (offsetMs: number): Samples =>
    scrapes(40, offsetMs).map(([timeMs], i) => [timeMs, i < 20 ? 500 + i : i - 20]);
  const holed = reset(0).filter((_, i) => i < 18 || i > 23);
  const found = merged([holed, reset(1000)], true);
  const falls = found.filter(([, value], i) => i > 0 && value < (found[i - 1]?.[1] ?? 0));
  assert.equal(falls.length, 1);
});

test("growth during an outage of the target counts, whichever replica scrapes first after it", () => {
  const cases = [
    { offset: 0, resetMs: Infinity, wanted: 2985 },
    { offset: 1_000_000, resetMs: Infinity, wanted: 2985 },
    { offset: -50_000, resetMs: Infinity, wanted: 2985 },
    // What grew between the last scrape and the reset is unknown.
    { offset: 0, resetMs: 900_000, wanted: 2685 },
  ];
  for (const { offset, resetMs, wanted } of cases) {
    for (let endMs = 1_800_000; endMs < 1_800_000 + SCRAPE_MS; endMs += 1000) {
      const replica = (phaseMs: number, start: number): Samples =>
        timesOf(scrapes(200, phaseMs))
          .filter((ms) => ms <= 600_000 || ms >= endMs)
          .map((ms) => [ms, ms < resetMs ? start + ms / 1000 : (ms - resetMs) / 1000]);
      const found = growth(merged([replica(0, 100_000), replica(6000, 100_000 + offset)], true));
      assert.ok(Math.abs(found - wanted) < 1e-6, `${offset}, until ${endMs}: ${found}`);
    }
  }
});

/** Scrapes for 50 minutes, but for the hole. */
function scrapedBut(
  phaseMs: number,
  [fromMs, toMs]: readonly [number, number],
  valueAt: (seconds: number) => number,
): Samples {
  return timesOf(scrapes(200, phaseMs))
    .filter((ms) => ms <= fromMs || ms >= toMs)
    .map((ms) => [ms, valueAt(ms / 1000)]);
}

function assertGrowth(replicas: readonly Samples[], wanted: number): void {
  const found = growth(merged(replicas, true));
  assert.ok(Math.abs(found - wanted) < 1e-6, `${found}, not ${wanted}`);
}

test("replicas that count from nearby values make no reset and no jump next to an outage", () => {
  const first = scrapedBut(0, [600_000, 1_830_000], (s) => 100_000 + s);
  for (const offset of [-300, 300]) {
    const second = scrapedBut(6000, [610_000, 1_820_000], (s) => 100_000 + offset + s);
    assertGrowth([first, second], 2985);
  }
  const higher = scrapedBut(6000, [590_000, 1_820_000], (s) => 100_300 + s);
  assertGrowth([first.filter(([ms]) => ms > 600_000), higher], 2979);
});

test("a burst that is larger than the difference between replicas makes no reset", () => {
  const bursty = (s: number): number => 100_000 + s + (s > 610 ? 5000 : 0);
  const second = scrapedBut(6000, [0, 0], (s) => bursty(s) + 300);
  assertGrowth([scrapedBut(0, [-1, 630_000], bursty), second], 7979);
});

test("a replica that restarts next to a switch does not pass for the same counter", () => {
  // Both count for themselves, and are restarted a scrape apart.
  const first = scrapedBut(0, [600_000, 720_000], (s) => (s <= 600 ? 1000 + s : s - 700));
  const second = scrapedBut(8000, [610_000, 720_000], (s) => (s <= 610 ? 100_000 + s : s - 700));
  assertGrowth([first, second], 608 + 2285);
});

test("a label with very many values may tell replicas apart [slow]", () => {
  const count = 70_000;
  const replicas = Array.from({ length: count }, (_, i): Samples => {
    return [[i === count - 1 ? 10 * NEAR_MS : 0, i]];
  });
  assert.deepEqual(merged(replicas), [replicas[0]?.[0], replicas.at(-1)?.[0]]);
});

const history = fc.array(
  fc.record({
    jitterMs: fc.integer({ min: -200, max: 200 }),
    isLost: fc.nat(4).map((n) => n === 0),
  }),
  { minLength: 30, maxLength: 80 },
);

test("what any replica has of a time is in the answer, in order, and not twice [slow]", async () => {
  await fc.assert(
    fc.property(
      fc.array(history, { minLength: 1, maxLength: 3 }),
      fc.nat(7000),
      (all, offsetMs) => {
        const replicas = all.map((scraped, replica) =>
          scraped.flatMap(({ jitterMs, isLost }, i) =>
            isLost && i % 3 === 1
              ? []
              : [[i * SCRAPE_MS + jitterMs + replica * offsetMs, 1] as const],
          ),
        );
        const found = merged(replicas);
        const given = new Set(replicas.flatMap(timesOf));
        assert.ok(found.every(([timeMs]) => given.has(timeMs)));
        assert.ok(Math.min(...spaces(found), Infinity) > SCRAPE_MS / 2 - 1000);
        // Whatever is left out has a neighbour that was taken for it.
        for (const timeMs of given) {
          const nearest = Math.min(...timesOf(found).map((one) => Math.abs(one - timeMs)));
          assert.ok(nearest <= 1.5 * SCRAPE_MS, `${timeMs} of ${timesOf(found).join()}`);
        }
      },
    ),
  );
});

test("a series ends when its last replica has ended it", () => {
  const column = (times: readonly number[], staleAt: number) => {
    const values = Float64Array.from(times, () => 1);
    writeMarker(values, times.indexOf(staleAt));
    return { times: Float64Array.from(times), values };
  };
  const grid = timesOf(scrapes(11));
  // The first one failed once, then both lost the target.
  const first = column(grid, grid[10] ?? 0);
  writeMarker(first.values, 4);
  const second = column(timesOf(scrapes(11, 1000)), 151_000);
  const { times, values } = mergeReplicas([first, second], { isCounter: false, nearMs: NEAR_MS });
  assert.deepEqual([...times], [...grid.with(4, 61_000).slice(0, 10), 151_000]);
  assert.deepEqual(
    [...values].map(Number.isNaN),
    [...times].map((timeMs) => timeMs === 151_000),
  );
});
