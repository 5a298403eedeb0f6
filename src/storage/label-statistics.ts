/** How many series have which labels: what ingesters know of the series that they hold, and how several say it together. */
import { maxOf, minOf } from "../base/arrays.ts";
import { Pace } from "../base/pace.ts";
import type { Matcher } from "../model/matchers.ts";

/** A series without a sample for so long is not active any more. */
export const ACTIVE_SERIES_IDLE_MS = 20 * 60_000;

/** Label values that are merged without a pause. */
const SLICE_VALUES = 20_000;

export interface LabelStatisticsRequest {
  /** All must hold; empty: all series. */
  readonly matchers: readonly Matcher[];
  /** Labels that are asked for; empty: all. */
  readonly names: readonly string[];
  /** Only series with a sample since then. */
  readonly activeSinceMs?: number | undefined;
  /** Values of a label that are told, the most frequent first; 0: all. */
  readonly valuesMax: number;
  /** Of the values told. More is an error; 0: any size. */
  readonly sizeMaxBytes: number;
  readonly signal?: AbortSignal | undefined;
}

export interface LabelStatistics {
  /** Of the tenant: all, or all active ones, whatever the matchers. */
  readonly seriesCount: number;
  readonly chunkCount: number;
  readonly minTimeMs: number | null;
  readonly maxTimeMs: number | null;
  readonly labels: readonly LabelStatistic[];
}

export interface LabelStatistic {
  readonly name: string;
  readonly seriesCount: number;
  /** Different values, also those that are not told. */
  readonly valueCount: number;
  /** Length of the values, as often as series have them. */
  readonly valueBytes: number;
  readonly values: readonly string[];
  /** Of each of the values. (A list of its own, since there may be very many.) */
  readonly valueSeriesCounts: readonly number[];
}

export interface ValueCount {
  readonly value: string;
  readonly seriesCount: number;
}

/** The values that a statistic tells, each with its count. */
export function* valueCounts(label: LabelStatistic): Generator<ValueCount> {
  for (const [i, value] of label.values.entries()) {
    yield { value, seriesCount: label.valueSeriesCounts[i] as number };
  }
}

export const NO_STATISTICS: LabelStatistics = {
  seriesCount: 0,
  chunkCount: 0,
  minTimeMs: null,
  maxTimeMs: null,
  labels: [],
};

/**
 * One answer out of those of all ingesters, each series being on `copies` of them. The number of values is exact where all were told;
 * else it is what there are at most. `pause` lets other work in between.
 */
export async function mergeLabelStatistics(
  answers: readonly LabelStatistics[],
  copies: number,
  pause: () => Promise<void>,
): Promise<LabelStatistics> {
  const times = (of: "minTimeMs" | "maxTimeMs"): number[] =>
    answers.map((answer) => answer[of]).filter((time) => time !== null);
  const [minTimes, maxTimes] = [times("minTimeMs"), times("maxTimeMs")];
  const byName = Map.groupBy(
    answers.flatMap(({ labels }) => labels),
    ({ name }) => name,
  );
  const pace = new Pace(SLICE_VALUES, pause);
  const labels: LabelStatistic[] = [];
  for (const parts of byName.values()) labels.push(await mergeLabel(parts, copies, pace));
  return {
    seriesCount: shared(answers, copies, ({ seriesCount }) => seriesCount),
    chunkCount: shared(answers, copies, ({ chunkCount }) => chunkCount),
    minTimeMs: minTimes.length === 0 ? null : minOf(minTimes),
    maxTimeMs: maxTimes.length === 0 ? null : maxOf(maxTimes),
    labels,
  };
}

async function mergeLabel(
  parts: readonly LabelStatistic[],
  copies: number,
  pace: Pace,
): Promise<LabelStatistic> {
  const counts = new Map<string, number>();
  for (const { values, valueSeriesCounts } of parts) {
    for await (const [from, to] of pace.ranges(values.length)) {
      for (let i = from; i < to; i++) {
        const value = values[i] as string;
        counts.set(value, (counts.get(value) ?? 0) + (valueSeriesCounts[i] as number));
      }
    }
  }
  const isWhole = parts.every(({ valueCount, values }) => valueCount === values.length);
  const atMost = shared(parts, copies, ({ valueCount }) => valueCount);
  return {
    name: (parts[0] as LabelStatistic).name,
    seriesCount: shared(parts, copies, ({ seriesCount }) => seriesCount),
    valueCount: isWhole ? counts.size : Math.max(counts.size, atMost),
    valueBytes: shared(parts, copies, ({ valueBytes }) => valueBytes),
    values: [...counts.keys()],
    valueSeriesCounts: Array.from(counts.values(), (count) => once(count, copies)),
  };
}

function shared<Part>(
  parts: readonly Part[],
  copies: number,
  countOf: (part: Part) => number,
): number {
  const total = parts.reduce((sum, part) => sum + countOf(part), 0);
  return once(total, copies);
}

/**
 * Rounded up: what is on fewer ingesters than it should be is there all the same. A fractional `copies` is an average, which
 * a single series may exceed.
 */
function once(total: number, copies: number): number {
  return Math.max(Math.ceil(total / Math.ceil(copies)), Math.round(total / copies));
}

export interface UserStats {
  readonly tenant: string;
  readonly seriesCount: number;
  /** Samples a second that this ingester takes from the tenant (moving average). */
  readonly samplesPerSecond: number;
}
