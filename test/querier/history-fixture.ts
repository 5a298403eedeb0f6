/** Days of awkward series, and the query API over a tenant's bucket. */
import { SeededRandom } from "../../src/base/random.ts";
import { blocksQueryable, DAY_MS, START_MS, type TestTenant } from "../compactor/fixture.ts";
import { type AnySample, mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import type { SeriesFixture } from "../testkit/series-set.ts";
import { queryFixture } from "./query-fixture.ts";

export const SCRAPE_MS = 150_000;

export interface HistorySeries {
  readonly labels: Record<string, string>;
  readonly samples: AnySample[];
}

type Values = (chance: () => number) => (step: number) => AnySample[1];

const counter =
  (scale: number, resets: number): Values =>
  (chance) => {
    let total = 0;
    return () => (total = chance() < resets ? 0 : total + Math.floor(40 * chance())) / scale;
  };

const oneOf =
  (...values: AnySample[1][]): Values =>
  (chance) =>
  () =>
    values[Math.floor(chance() * values.length)]!;

const rarely =
  (usual: Values, ...odd: AnySample[1][]): Values =>
  (chance) => {
    const [next, other] = [usual(chance), oneOf(...odd)(chance)];
    return (step) => (chance() < 0.01 ? other(step) : next(step));
  };

const buckets: Values = () => (step) =>
  histogram({
    count: 3 * step,
    sum: step / 3,
    positiveSpans: [{ offset: 0, length: 2 }],
    positiveBuckets: [step, 2 * step],
  });

const KINDS: Record<string, Values> = {
  line: () => (step) => 7 * step,
  constant: () => () => 1,
  counter: counter(100, 0),
  resets: counter(1, 0.01),
  doubles: (chance) => () => Math.exp(40 * chance() - 20) * (chance() - 0.3),
  sums: (chance) => {
    let total = 0;
    return () => (total += Math.floor(100 * chance()) / 1000);
  },
  zeros: oneOf(0, -0),
  special: rarely(counter(10, 0), Number.NaN, Infinity, -Infinity, -0, 5e-324, 1.7e308),
  stale: rarely(counter(1, 0.002), "stale"),
  flapping: oneOf(1, 0, "stale"),
  nan: oneOf(Number.NaN),
  histogram: buckets,
  mixed: (chance) => (step) => (Math.floor(step / 400) % 2 ? buckets(chance)(step) : step),
};

/** Each kind of values on three targets: one scraped on the dot, one with jitter and gaps, and one that comes and goes. */
export function historySeries(seed: number, days: number): HistorySeries[] {
  const random = new SeededRandom(seed);
  const chance = () => random.float();
  const steps = Array.from({ length: (days * DAY_MS) / SCRAPE_MS }, (_, step) => step);
  const born = Math.floor(chance() * 0.3 * steps.length);
  const targets = {
    exact: steps.map((step) => step * SCRAPE_MS),
    jitter: steps
      .filter((step) => step % 700 > 8 && chance() > 0.02)
      .map((step) => step * SCRAPE_MS + 4321 + Math.floor(30 * chance() ** 4)),
    pod: steps.slice(born, born + steps.length / 2).map((step) => (step + 1) * SCRAPE_MS - 1),
  };
  return Object.entries(targets).flatMap(([target, times]) =>
    Object.entries(KINDS).map(([kind, values]) => {
      const next = values(chance);
      const samples = times.map((timeMs, step): AnySample => [START_MS + timeMs, next(step)]);
      if (target === "pod") samples.push([samples.at(-1)![0] + 1, "stale"]);
      return { labels: { __name__: "m", kind, target }, samples };
    }),
  );
}

/** One block for each day in which there are samples. */
export async function uploadDays(
  tenant: TestTenant,
  all: readonly HistorySeries[],
  labels: Record<string, string> = {},
): Promise<void> {
  const days = new Map<number, SeriesFixture[]>();
  for (const series of all) {
    const byDay = Map.groupBy(series.samples, ([ms]) => Math.floor((ms - START_MS) / DAY_MS));
    for (const [day, samples] of byDay) {
      const fixture = { labels: series.labels, chunks: mixedChunks(samples) };
      days.set(day, [...(days.get(day) ?? []), fixture]);
    }
  }
  for (const [day, series] of days) {
    await tenant.upload(series, { fromMs: day * DAY_MS, toMs: (day + 1) * DAY_MS }, labels);
  }
}

/** Runs a compactor for long enough to make, merge and expire blocks. */
export async function settle(tenant: TestTenant): Promise<void> {
  const compactor = tenant.compactor();
  for (let round = 0; round < 8; round++) {
    await compactor.compact();
    await compactor.clean();
    await tenant.clock.advance(DAY_MS / 4);
  }
  await compactor.clean();
}

export function historyApi(tenant: TestTenant) {
  const api = queryFixture([blocksQueryable(tenant)]);
  api.setLimits({ enabledPromqlExperimentalFunctions: ["all"], queryReplicaLabels: ["replica"] });
  return api;
}
