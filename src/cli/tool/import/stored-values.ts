/**
 * Compares a block with the tenant's samples before it is uploaded. Where the two have different values for one time of a series,
 * queries return only one of them, and the counts would not show it.
 */
import { maxOf, minOf } from "../../../base/arrays.ts";
import { overlaps, type TimeRange } from "../../../base/time-range.ts";
import { secondText } from "../../../base/time-text.ts";
import { formatLabels } from "../../../model/labels.ts";
import type { EncodedSeriesSet } from "../../../storage/encoded-series.ts";
import { chunkSampleCount } from "../../../tsdb/block/chunk-writer.ts";
import { dayOf } from "../../../tsdb/block/pack-chunks.ts";
import { rankAt, SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import type { Finding } from "./merged-series.ts";
import { queryableLabels } from "./probes.ts";
import type { QueryClient } from "./query-client.ts";
import { queryableSinceMs } from "./tenant-limits.ts";
import type { Target } from "./verdict.ts";

const DAY_MS = 86_400_000;
/** Of a whole import. A sample costs many times more in a query than in an upload, and senders may have written months to both servers. */
export const COMPARED_SAMPLES_MAX = 10_000_000;
/** What it costs to look for a series, in samples. */
export const SERIES_SAMPLES = 50;
const SAMPLES_AT_ONCE = 200_000;

export class StoredValues {
  readonly #queries: QueryClient;
  /** Before this time a query may return means, or nothing. */
  readonly #sinceMs: number;
  readonly #codec = new SampleCodec();
  /** Whether the tenant had series on a day before this import uploaded any. */
  readonly #hadDay = new Map<number, boolean>();
  /** Of the source's finished blocks, and of the present one. */
  readonly #sent: TimeRange[] = [];
  #sending = { minTimeMs: Infinity, maxTimeMs: -Infinity };
  #samplesLeft: number;
  /** Samples that the tenant may have too were left uncompared. */
  isPartial = false;

  /** Undefined if the tenant cannot be queried. */
  static of({ queries, limits, nowMs }: Target): StoredValues | undefined {
    return queries && new StoredValues(queries, limits ? queryableSinceMs(limits, nowMs) : 0);
  }

  constructor(queries: QueryClient, sinceMs: number, samplesMax: number = COMPARED_SAMPLES_MAX) {
    this.#queries = queries;
    this.#sinceMs = sinceMs;
    this.#samplesLeft = samplesMax;
  }

  /** `set` lies within one day, and the chunks of a series do not overlap. */
  async compare(set: EncodedSeriesSet, found: Finding): Promise<void> {
    const minTimeMs = Math.max(minOf(set.chunkMinTimesMs), Math.ceil(this.#sinceMs));
    const range = { minTimeMs, maxTimeMs: maxOf(set.chunkMaxTimesMs) };
    if (this.isPartial || minTimeMs > range.maxTimeMs || !(await this.#mayOverlap(range))) return;
    for (let from = 0, to = 0; from < set.seriesCount && !this.isPartial; from = to) {
      for (let samples = 0; to < set.seriesCount && samples < SAMPLES_AT_ONCE; to++) {
        const end = set.chunkOffsets[to + 1] as number;
        for (let chunk = set.chunkOffsets[to] as number; chunk < end; chunk++) {
          samples += chunkSampleCount(set, chunk);
        }
      }
      if (this.#samplesLeft <= 0) this.isPartial = true;
      else await this.#compareSeries(set, [from, to], range, found);
    }
  }

  /** The next block of the source may overlap this one. */
  endBlock(): void {
    this.#sent.push(this.#sending);
    this.#sending = { minTimeMs: Infinity, maxTimeMs: -Infinity };
  }

  async #mayOverlap(range: TimeRange): Promise<boolean> {
    this.#sending.minTimeMs = Math.min(this.#sending.minTimeMs, range.minTimeMs);
    this.#sending.maxTimeMs = Math.max(this.#sending.maxTimeMs, range.maxTimeMs);
    const day = dayOf(range.minTimeMs);
    const whole = { minTimeMs: day * DAY_MS, maxTimeMs: (day + 1) * DAY_MS - 1 };
    const hadDay = this.#hadDay.get(day) ?? (await this.#queries.mayHaveSeries(whole));
    this.#hadDay.set(day, hadDay);
    return hadDay || this.#sent.some((other) => overlaps(other, range));
  }

  async #compareSeries(
    set: EncodedSeriesSet,
    [from, to]: readonly [number, number],
    range: TimeRange,
    found: Finding,
  ): Promise<void> {
    const all = Array.from({ length: to - from }, (_, i) => from + i).flatMap((index) => {
      const labels = queryableLabels(set, index);
      return labels === undefined ? [] : [{ index, labels }];
    });
    const stored = await this.#queries.readAll(all, range);
    if ("problem" in stored) {
      this.isPartial = true;
      return;
    }
    for (const [{ index, labels }, theirs] of stored) {
      this.#samplesLeft -= SERIES_SAMPLES + theirs.size;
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
