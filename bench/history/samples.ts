/** The samples of the history benchmarks, a day at a time. The same description always gives the same samples. */
import type { Columns } from "../../src/kernel/host/chunk-kernel.ts";
import { hash2, unit2 } from "../loadgen/hash.ts";
import { mixedSeries, podName, SERIES_PER_TARGET } from "../loadgen/mixed-profile.ts";
import type { LoadSeries } from "../loadgen/profile.ts";
import { LATENCY_BOUNDS, valueAt } from "../loadgen/value.ts";

export const DAY_MS = 86_400_000;
export const STALE_BITS = 0x7ff0000000000002n;

const SEED = 1;
const SCRAPE_OFFSET_MAX_MS = 14_000;
const JITTER_MS = 32;
const POD_LIFE_MS = 5 * DAY_MS;
const RESTART_PERIOD_MS = 11 * DAY_MS;
const SCRAPES_MISSED = 3;

export type Labels = Readonly<Record<string, string>>;

export interface DaySeries {
  readonly labels: Labels;
  /** Called once a day. */
  samples(): Columns;
}

export interface Day {
  readonly startMs: number;
  readonly series: readonly DaySeries[];
}

export interface Scrapes {
  readonly targets: number;
  readonly days: number;
  readonly intervalMs: number;
  /** Jitter, random walks, restarts with stale markers and resets, and pods that are replaced. */
  readonly isRough: boolean;
  /** Which of a target's 500 series exist; all if absent. */
  readonly has?: (labels: Labels) => boolean;
}

export function* scrapedDays(scrapes: Scrapes, endMs: number): Generator<Day> {
  const { targets, days, intervalMs, isRough, has = () => true } = scrapes;
  const sources = Array.from({ length: targets * SERIES_PER_TARGET }, (_, index) => {
    const { labels, ...series } = mixedSeries(index, SEED);
    return { ...series, labels: Object.fromEntries(labels), walk: { value: Number.NaN, load: 1 } };
  }).filter(({ labels }) => has(labels));
  for (let day = 0; day < days; day++) {
    const count = DAY_MS / intervalMs;
    const startMs = endMs - (days - day) * DAY_MS;
    const rounds = { first: day * count, count, intervalMs, startMs };
    const series = sources.flatMap((source) =>
      isRough ? roughSeries(source, rounds) : [smoothSeries(source, rounds)],
    );
    yield { startMs, series };
  }
}

interface Source extends Omit<LoadSeries, "labels"> {
  readonly labels: Labels;
  /** The state of a rough series. A value of NaN starts it anew. */
  readonly walk: { value: number; load: number };
}

/** The scrapes of one day. */
interface Rounds {
  readonly first: number;
  readonly count: number;
  readonly intervalMs: number;
  readonly startMs: number;
}

function firstScrapeMs({ target }: Source, { startMs }: Rounds): number {
  return startMs + (hash2(target, 99, SEED) % SCRAPE_OFFSET_MAX_MS);
}

function smoothSeries(source: Source, rounds: Rounds): DaySeries {
  const samples = (): Columns => {
    const [times, values] = [new Float64Array(rounds.count), new Float64Array(rounds.count)];
    const firstMs = firstScrapeMs(source, rounds);
    for (let i = 0; i < rounds.count; i++) {
      times[i] = firstMs + i * rounds.intervalMs;
      values[i] = valueAt(source, rounds.first + i, SEED);
    }
    return { times, values };
  };
  return { labels: source.labels, samples };
}

/** Two series on a day when the pod is replaced. The node's own metrics outlive their pod. */
function roughSeries(source: Source, rounds: Rounds): DaySeries[] {
  const { labels, target } = source;
  const end = rounds.first + rounds.count;
  const isOfPod = !(labels["__name__"] ?? "").startsWith("node_");
  const life = isOfPod ? POD_LIFE_MS / rounds.intervalMs : Infinity;
  const age = hash2(target, 5, SEED) % life;
  const parts: DaySeries[] = [];
  for (let from = rounds.first; from < end;) {
    const pod = Math.floor((from + age) / life);
    const replacedAt = (pod + 1) * life - age;
    if (isOfPod && (from + age) % life === 0) source.walk.value = Number.NaN;
    const columns = walk(source, rounds, from, replacedAt);
    const name = podName(labels["service"] ?? "", hash2(target, pod, SEED));
    parts.push({ labels: { ...labels, pod: name }, samples: () => columns });
    from = replacedAt;
  }
  return parts.filter((part) => part.samples().times.length > 0);
}

/** The samples from round `from` until the day or the pod ends. */
function walk(source: Source, rounds: Rounds, from: number, replacedAt: number): Columns {
  const { target } = source;
  const to = Math.min(replacedAt, rounds.first + rounds.count);
  const [times, values] = [new Float64Array(to - from), new Float64Array(to - from)];
  const bits = new BigUint64Array(values.buffer);
  const period = RESTART_PERIOD_MS / rounds.intervalMs;
  const phase = hash2(target, 6, SEED) % period;
  const firstMs = firstScrapeMs(source, rounds);
  const next = stepOf(source);
  let count = 0;
  for (let round = from; round < to; round++) {
    const sinceRestart = (round + phase) % period;
    if (sinceRestart > 0 && sinceRestart < SCRAPES_MISSED) continue;
    const jitterMs = hash2(target, round, SEED + 1) % JITTER_MS;
    times[count] = firstMs + (round - rounds.first) * rounds.intervalMs + jitterMs;
    if (sinceRestart === 0 || round === replacedAt - 1) {
      bits[count] = STALE_BITS;
      source.walk.value = Number.NaN;
    } else {
      values[count] = next(round);
    }
    count++;
  }
  return { times: times.subarray(0, count), values: values.subarray(0, count) };
}

/** Advances the series by a scrape, and returns its value. */
function stepOf(source: Source): (round: number) => number {
  const { id, kind, labels, walk: state } = source;
  const h = hash2(id, 77, SEED);
  const add = (amount: number, initial = 0): number => {
    state.value = Number.isNaN(state.value) ? initial : state.value + Math.round(amount);
    return state.value;
  };
  const traffic = (round: number): number => {
    state.load += (unit2(id, round, SEED) - 0.5) / 20 + (1 - state.load) / 100;
    return Math.max(0, state.load) * (0.95 + unit2(id, round, SEED + 2) / 10);
  };
  switch (kind) {
    case "idle-counter":
      return (round) => add(unit2(id, round, SEED) < 0.002 ? 1 : 0);
    case "int-counter": {
      const bucket = LATENCY_BOUNDS.findIndex((bound) => bound === labels["le"]);
      if (bucket === -1) return (round) => add((1 + (h % 5000)) * traffic(round));
      // The buckets of a histogram share their noise, so that they stay cumulative.
      return (round) => add(200 * (bucket + 1) * (0.8 + 0.4 * unit2(id - bucket, round, SEED)));
    }
    case "float-counter":
      return (round) => add((5 + (h % 1500)) * traffic(round)) / 100;
    case "int-gauge": {
      const pages = 1000 + (h % 1e6);
      return (round) => 4096 * add((pages / 500) * (unit2(id, round, SEED) - 0.5), pages);
    }
    case "constant-gauge":
    case "float-gauge":
    case "histogram-bucket":
      return (round) => valueAt(source, round, SEED);
  }
}
