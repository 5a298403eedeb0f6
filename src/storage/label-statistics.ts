/** How many series have which labels: what ingesters know of the series that they hold, and how several say it together. */

import { maxOf, minOf } from "../base/arrays.ts";
import { inSteps, type RequestBudget, type Work } from "../base/work.ts";
import type { LabelPolicy } from "../model/label-policy.ts";
import type { Matcher } from "../model/matchers.ts";

/** A series without a sample for so long is not active any more. */
export const ACTIVE_SERIES_IDLE_MS = 20 * 60_000;

/** Label values that are merged without a pause. */
const STEP_VALUES = 2048;

/** One selector of a pending deletion. The times are inclusive. */
export interface DeletedSeries {
  readonly matchers: readonly Matcher[];
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

export interface LabelStatisticsRequest {
  /** All must hold; empty: all series. */
  readonly matchers: readonly Matcher[];
  /** Other series count nowhere, not even in the totals. */
  readonly policy?: LabelPolicy | undefined;
  /** Labels that are asked for; empty: all. */
  readonly names: readonly string[];
  /** Only series with a sample since then. */
  readonly activeSinceMs?: number | undefined;
  /** A series that these leave no sample does not count. */
  readonly deleted?: readonly DeletedSeries[] | undefined;
  /** Values of a label that are told, the most frequent first; 0: all. */
  readonly valuesMax: number;
  /** Of the values told. More is an error; 0: any size. */
  readonly sizeMaxBytes: number;
  readonly signal?: AbortSignal | undefined;
  /** As in SelectRequest. */
  readonly budget?: RequestBudget | undefined;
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
 * else it is what there are at most.
 */
export function* mergeLabelStatistics(
  answers: readonly LabelStatistics[],
  copies: number,
): Work<LabelStatistics> {
  const times = (of: "minTimeMs" | "maxTimeMs"): number[] =>
    answers.map((answer) => answer[of]).filter((time) => time !== null);
  const [minTimes, maxTimes] = [times("minTimeMs"), times("maxTimeMs")];
  const byName = Map.groupBy(
    answers.flatMap(({ labels }) => labels),
    ({ name }) => name,
  );
  const labels: LabelStatistic[] = [];
  for (const parts of byName.values()) labels.push(yield* mergeLabel(parts, copies));
  return {
    seriesCount: shared(answers, copies, ({ seriesCount }) => seriesCount),
    chunkCount: shared(answers, copies, ({ chunkCount }) => chunkCount),
    minTimeMs: minTimes.length === 0 ? null : minOf(minTimes),
    maxTimeMs: maxTimes.length === 0 ? null : maxOf(maxTimes),
    labels,
  };
}

function* mergeLabel(parts: readonly LabelStatistic[], copies: number): Work<LabelStatistic> {
  const values: string[] = [];
  const counts: number[] = [];
  const largest: number[] = [];
  const places = new Map<string, number>();
  for (const [index, part] of parts.entries()) {
    yield* inSteps(part.values.length, STEP_VALUES, (from, to) => {
      for (let i = from; i < to; i++) {
        const value = part.values[i] as string;
        const place = places.get(value) ?? values.length;
        if (place === values.length) {
          // Nothing is looked up after the last part, which in a single process is the only one.
          if (index < parts.length - 1) places.set(value, place);
          values.push(value);
          counts.push(0);
        }
        const count = part.valueSeriesCounts[i] as number;
        counts[place] = (counts[place] as number) + count;
        largest[place] = Math.max(largest[place] ?? 0, count);
      }
    });
    yield;
  }
  yield* inSteps(counts.length, 16 * STEP_VALUES, (from, to) => {
    for (let i = from; i < to; i++) {
      counts[i] = Math.max(once(counts[i] as number, copies), largest[i] as number);
    }
  });
  const isWhole = parts.every(({ valueCount, values }) => valueCount === values.length);
  const atMost = shared(parts, copies, ({ valueCount }) => valueCount);
  return {
    name: (parts[0] as LabelStatistic).name,
    seriesCount: shared(parts, copies, ({ seriesCount }) => seriesCount),
    valueCount: isWhole ? values.length : Math.max(values.length, atMost),
    valueBytes: shared(parts, copies, ({ valueBytes }) => valueBytes),
    values,
    valueSeriesCounts: counts,
  };
}

function shared<Part>(
  parts: readonly Part[],
  copies: number,
  countOf: (part: Part) => number,
): number {
  const total = parts.reduce((sum, part) => sum + countOf(part), 0);
  // A replica may lack series in memory, as after a lost disk.
  return Math.max(once(total, copies), maxOf(parts.map(countOf)));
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
