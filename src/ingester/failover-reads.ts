/** What a push after an HA failover needs to know of a head's earlier samples (docs/formats/ha-replica.md). */
import { maxOf, minOf } from "../base/arrays.ts";
import type { Turns } from "../base/turns.ts";
import { mapInSteps } from "../base/work.ts";
import type { Refusal } from "../kernel/host/head-kernel.ts";
import type { UncheckedSample } from "../kernel/host/unchecked-samples.ts";
import type { RejectedSamples, SeriesBatch } from "../rpc/ingester.ts";
import { decodeLastSamples, encodeLastSamples, type LastSample } from "../rpc/last-samples.ts";
import { histogramAt, SampleCodec, type Samples } from "../tsdb/block/sample-codec.ts";
import type { Tenant } from "./tenants.ts";

/** The same two as in the kernel, which checks open chunks (assembly/failover.ts). */
const SKEW_MAX_MS = 10_000;
const SPACING_MAX_MS = 150_000;
/** Read on both sides of the samples in question: enough to tell a series' interval. */
const CONTEXT_MS = 15 * 60_000;
const SERIES_AT_ONCE = 256;

interface Lookup {
  /** The SeriesId, as four words. */
  readonly id: ArrayLike<number>;
  readonly timesMs: readonly number[];
}

export class FailoverReads {
  readonly #turns: Turns;
  /** Made at first use, since it holds a WebAssembly instance. */
  #codec: SampleCodec | undefined;

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /** Those samples around whose time the series has none. Dropping them without an error would lose data. */
  async gapsAmong(
    tenant: Tenant,
    samples: readonly UncheckedSample[],
  ): Promise<Refusal | undefined> {
    const lookups = Array.from(Map.groupBy(samples, ({ id }) => id.join()).values(), (own) => ({
      id: (own[0] as UncheckedSample).id,
      timesMs: own.map(({ timestampMs }) => timestampMs),
      own,
    }));
    const found = await this.#read(tenant, lookups, ({ own }, { times }) => {
      const intervalMs = medianInterval(times);
      return own.filter(({ timestampMs }) => !isCovered(times, timestampMs, intervalMs));
    });
    const gaps = found.flat();
    if (gaps[0] === undefined) return undefined;
    const { seriesIndex, timestampMs } = gaps[0];
    const histograms = gaps.filter(({ isHistogram }) => isHistogram).length;
    const refusal = { count: gaps.length, seriesIndex, timestampMs };
    return { reason: "sample-out-of-order", ...refusal, ...(histograms > 0 && { histograms }) };
  }

  /** See IngesterClient. */
  async lastSamples(tenant: Tenant | undefined, batch: SeriesBatch): Promise<BigInt64Array> {
    if (tenant === undefined) return encodeLastSamples(Array.from({ length: batch.seriesCount }));
    const answer = tenant.head.lastSamples(batch.ids);
    const last = decodeLastSamples(answer, batch.seriesCount) ?? [];
    const retried = retriedSeries(batch, last);
    if (retried.length === 0) return answer;
    await this.#read(tenant, retried, ({ rows, pushed }, samples) => {
      const other = lastOther(samples, pushed);
      for (const row of rows) last[row] = other;
    });
    return encodeLastSamples(last);
  }

  /** The samples are valid only during `use`. */
  async #read<One extends Lookup, Result>(
    tenant: Tenant,
    lookups: readonly One[],
    use: (lookup: One, samples: Samples) => Result,
  ): Promise<Result[]> {
    const codec = (this.#codec ??= new SampleCodec());
    const share = this.#turns.shareOf(tenant.name, undefined);
    const results: Result[][] = [];
    for (let from = 0; from < lookups.length; from += SERIES_AT_ONCE) {
      const some = lookups.slice(from, from + SERIES_AT_ONCE);
      const ids = Uint32Array.from(some.flatMap(({ id }) => Array.from(id)));
      const timesMs = some.flatMap((one) => one.timesMs);
      const chunks = await tenant.head.scan.chunksOfIds(ids, {
        minTimeMs: minOf(timesMs) - CONTEXT_MS,
        maxTimeMs: maxOf(timesMs) + CONTEXT_MS,
      });
      const useOne = ([at, lookup]: [number, One]): Result =>
        use(lookup, codec.decode((chunks[at] ?? []).sort((a, b) => a.minTimeMs - b.minTimeMs)));
      results.push(await share.run(mapInSteps([...some.entries()], useOne)));
    }
    return results.flat();
  }
}

/** An answer has one entry for each reason. */
export function withGaps(rejected: readonly RejectedSamples[], gaps: Refusal): RejectedSamples[] {
  const same = rejected.find(({ reason }) => reason === gaps.reason);
  if (same === undefined) return [...rejected, gaps];
  const histograms = (same.histograms ?? 0) + (gaps.histograms ?? 0);
  const both = { ...same, count: same.count + gaps.count, ...(histograms > 0 && { histograms }) };
  return rejected.map((one) => (one === same ? both : one));
}

function medianInterval(times: Float64Array): number {
  const intervals = times.subarray(1).map((timeMs, at) => timeMs - (times[at] as number));
  return intervals.sort()[(intervals.length - 1) >> 1] ?? Infinity;
}

function isCovered(times: Float64Array, timeMs: number, intervalMs: number): boolean {
  const next = times.findIndex((stored) => stored >= timeMs);
  const beforeMs = (next < 0 ? times.at(-1) : times[next - 1]) ?? -Infinity;
  const afterMs = times[next] ?? Infinity;
  const distanceMs = Math.min(timeMs - beforeMs, afterMs - timeMs);
  if (distanceMs <= Math.min(SKEW_MAX_MS, intervalMs / 2)) return true;
  return afterMs - beforeMs <= Math.min(SPACING_MAX_MS, 1.5 * intervalMs);
}

interface Retried extends Lookup {
  readonly rows: readonly number[];
  /** Value bits by time. */
  readonly pushed: ReadonlyMap<number, bigint>;
}

/** The series whose last sample is one of the batch. A series may have several rows. */
function retriedSeries(batch: SeriesBatch, last: readonly (LastSample | undefined)[]): Retried[] {
  const { seriesCount, sampleOffsets, timestampsMs } = batch;
  const bits = bitsOf(batch.values);
  const samplesOf = (row: number): number[] => {
    const [from = 0, to = 0] = sampleOffsets.subarray(row, row + 2);
    return Array.from({ length: to - from }, (_, at) => from + at);
  };
  const hasLast = (row: number): boolean =>
    samplesOf(row).some(
      (at) => timestampsMs[at] === last[row]?.time && bits[at] === last[row]?.bits,
    );
  const allRows = Array.from({ length: seriesCount }, (_, row) => row);
  if (!allRows.some(hasLast)) return [];
  const ids = new Uint32Array(new Uint8Array(batch.ids).buffer);
  const idOf = (row: number): Uint32Array => ids.subarray(4 * row, 4 * row + 4);
  return [...Map.groupBy(allRows, (row) => idOf(row).join()).values()]
    .filter((rows) => rows.some(hasLast))
    .map((rows) => {
      const pushed = new Map(
        rows.flatMap(samplesOf).map((at) => [Number(timestampsMs[at]), bits[at] ?? 0n]),
      );
      return { id: idOf(rows[0] ?? 0), timesMs: [...pushed.keys()], rows, pushed };
    });
}

function lastOther(samples: Samples, pushed: Retried["pushed"]): LastSample | undefined {
  const bits = bitsOf(samples.values);
  const at = samples.times.findLastIndex((timeMs, index) => pushed.get(timeMs) !== bits[index]);
  if (at < 0) return undefined;
  const time = BigInt(samples.times[at] ?? 0);
  return { time, bits: bits[at] ?? 0n, message: histogramAt(samples, at)?.slice() };
}

function bitsOf(values: Float64Array): BigInt64Array {
  return new BigInt64Array(values.buffer, values.byteOffset, values.length);
}
