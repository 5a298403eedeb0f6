/**
 * Compares a block with the tenant's samples before it is uploaded. Where the two have different values for one time of a series,
 * queries return only one of them, and the counts would not show it.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { secondText } from "../../../base/time-text.ts";
import { formatLabels } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { formatSeries } from "../../../storage/opaque-chunks.ts";
import { chunkSampleCount } from "../../../tsdb/block/chunk-writer.ts";
import { dayOf } from "../../../tsdb/block/pack-chunks.ts";
import { rankAt, SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { harmless } from "../table.ts";
import type { Finding } from "./merged-series.ts";
import { queryableLabels } from "./probes.ts";
import type { QueryClient, QueryProblem } from "./query-client.ts";
import { exactSinceMs } from "./tenant-limits.ts";
import type { Target } from "./verdict.ts";

const DAY_MS = 86_400_000;
const SAMPLES_AT_ONCE = 200_000;

export interface Comparison {
  readonly differing: Finding;
  /** Its example is the reason. A failure takes many retries, so after one the rest of the block is only counted. */
  readonly uncompared: Finding & { failure?: QueryProblem };
}

export class StoredValues {
  readonly #queries: QueryClient;
  readonly #sinceMs: number;
  readonly #hiddenBeforeMs: number;
  readonly #codec = new SampleCodec();
  /** Whether the tenant had series on a day before this import uploaded any. */
  readonly #hadDay = new Map<number, boolean>();

  constructor({ queries, limits, nowMs }: Target) {
    this.#queries = queries;
    this.#sinceMs = limits ? exactSinceMs(limits, nowMs) : 0;
    this.#hiddenBeforeMs = nowMs - (limits?.max_query_lookback || Infinity);
  }

  /** `set` lies within one day, and the chunks of a series do not overlap. */
  async compare(set: EncodedSeriesSet, found: Comparison): Promise<void> {
    const minTimeMs = Math.max(minOf(set.chunkMinTimesMs), Math.ceil(this.#sinceMs));
    const range = { minTimeMs, maxTimeMs: maxOf(set.chunkMaxTimesMs) };
    if (minTimeMs > range.maxTimeMs) return;
    if (minTimeMs < this.#hiddenBeforeMs) this.#countHidden(set, minTimeMs, found);
    if (!(await this.#mayHaveDay(dayOf(minTimeMs)))) return;
    for (let from = 0, to = 0; from < set.seriesCount; from = to) {
      for (let samples = 0; to < set.seriesCount && samples < SAMPLES_AT_ONCE; to++) {
        samples += samplesOf(set, to);
      }
      await this.#compareSeries(set, [from, to], range, found);
    }
  }

  /** A query returns nothing for these times, whatever the tenant has. */
  #countHidden(set: EncodedSeriesSet, minTimeMs: number, { uncompared }: Comparison): void {
    const range = { minTimeMs, maxTimeMs: this.#hiddenBeforeMs - 1 };
    for (let series = 0; series < set.seriesCount; series++)
      uncompared.count += this.#codec.decode(chunksOf(set, series, range)).times.length;
    uncompared.example ??= `max_query_lookback keeps queries from the time before ${secondText(this.#hiddenBeforeMs)}`;
  }

  async #mayHaveDay(day: number): Promise<boolean> {
    const whole = { minTimeMs: day * DAY_MS, maxTimeMs: (day + 1) * DAY_MS - 1 };
    const hadDay = this.#hadDay.get(day) ?? (await this.#queries.mayHaveSeries(whole));
    this.#hadDay.set(day, hadDay);
    return hadDay;
  }

  async #compareSeries(
    set: EncodedSeriesSet,
    [from, to]: readonly [number, number],
    range: TimeRange,
    { differing: found, uncompared }: Comparison,
  ): Promise<void> {
    const all = Array.from({ length: to - from }, (_, i) => from + i).flatMap((index) => {
      const labels = queryableLabels(set, index);
      if (labels !== undefined) return [{ index, labels }];
      uncompared.count += samplesOf(set, index);
      uncompared.example ??= `no selector can name ${harmless(formatSeries(set, index))}`;
      return [];
    });
    const stored = uncompared.failure ?? (await this.#queries.readAll(all, range));
    if ("problem" in stored) {
      for (const { index } of all) uncompared.count += samplesOf(set, index);
      uncompared.example = stored.problem;
      uncompared.failure = stored;
      return;
    }
    for (const [{ index, labels }, theirs] of stored) {
      if (theirs.size === 0) continue;
      const own = this.#codec.decode(chunksOf(set, index, range));
      for (let i = 0; i < own.times.length; i++) {
        const [timeMs, value] = [own.times[i] as number, own.values[i] as number];
        const other = theirs.get(timeMs) ?? value;
        if (other === value || Object.is(other, value) || rankAt(own, i) === 0) continue;
        found.count++;
        found.example ??= `${formatLabels(labels)} has ${other} at ${secondText(timeMs)}, and the source ${value}`;
      }
    }
  }
}

function samplesOf(set: EncodedSeriesSet, series: number): number {
  let samples = 0;
  const end = set.chunkOffsets[series + 1] as number;
  for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
    samples += chunkSampleCount(set, chunk);
  }
  return samples;
}
