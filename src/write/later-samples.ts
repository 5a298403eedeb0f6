/**
 * A request may be appended in several batches. After an HA failover, the lookup for one must also skip the samples of the next,
 * which an earlier attempt may have stored. Taken for the old replica's last, one would make those before it count as overlap.
 */
import type { SeriesBatch } from "../rpc/ingester.ts";
import type { Appender } from "./appender.ts";
import { frameBytesOf } from "./pieces.ts";

/** Each batch's lookup may repeat them all, so the work is quadratic. */
const REQUEST_SAMPLES_MAX = 50_000;

interface Request {
  readonly batch: SeriesBatch;
  /** The rows that are appended; undefined: all. */
  readonly kept: Uint32Array | undefined;
  /** Samples in them. */
  readonly samples: number;
}

/** An appender for the batches of one request, which sets their `lookupRows`. */
export function withLaterSamples(
  appender: Appender,
  request: Request,
  frameBytesMax: number,
): Appender {
  if (request.samples > REQUEST_SAMPLES_MAX) return appender;
  let bySeries: Map<string, number[]> | undefined;
  return {
    append(batch, limits) {
      if (batch.values.length === request.samples) return appender.append(batch, limits);
      const lookupRows = extended(batch, request.batch, (bySeries ??= samplesBySeries(request)));
      const fits = frameBytesOf(lookupRows) <= frameBytesMax;
      return appender.append(fits ? { ...batch, lookupRows } : batch, limits);
    },
  };
}

function samplesBySeries({ batch, kept }: Request): Map<string, number[]> {
  const rows = kept ?? new Uint32Array(batch.seriesCount).keys();
  return new Map(
    Array.from(
      Map.groupBy(rows, (row) => keyOf(batch, row)),
      ([key, own]) => [key, own.flatMap((row) => samplesOf(batch, row))],
    ),
  );
}

/** The first row of each series also gets the series' later samples in `whole`. */
function extended(
  batch: SeriesBatch,
  whole: SeriesBatch,
  bySeries: ReadonlyMap<string, readonly number[]>,
): SeriesBatch {
  const { seriesCount, ids } = batch;
  const sampleOffsets = new Uint32Array(seriesCount + 1);
  const times: bigint[] = [];
  // As bits: a staleness marker is a NaN, which a number need not keep.
  const bits: bigint[] = [];
  const adderOf = ({ timestampsMs, values }: SeriesBatch): ((at: number) => void) => {
    const source = new BigInt64Array(values.buffer, values.byteOffset, values.length);
    return (at) => {
      times.push(timestampsMs[at] ?? 0n);
      bits.push(source[at] ?? 0n);
    };
  };
  const [addOwn, addLater] = [adderOf(batch), adderOf(whole)];
  const seen = new Set<string>();
  for (let row = 0; row < seriesCount; row++) {
    for (const at of samplesOf(batch, row)) addOwn(at);
    const key = keyOf(batch, row);
    if (!seen.has(key) && times.length > (sampleOffsets[row] ?? 0)) {
      seen.add(key);
      const lastMs = times.at(-1) ?? 0n;
      for (const at of bySeries.get(key) ?? []) {
        if ((whole.timestampsMs[at] ?? 0n) > lastMs) addLater(at);
      }
    }
    sampleOffsets[row + 1] = times.length;
  }
  const values = new Float64Array(BigInt64Array.from(bits).buffer);
  return { seriesCount, ids, sampleOffsets, timestampsMs: BigInt64Array.from(times), values };
}

function keyOf({ ids }: SeriesBatch, row: number): string {
  return Buffer.from(ids.buffer, ids.byteOffset + 16 * row, 16).toString("latin1");
}

function samplesOf({ sampleOffsets }: SeriesBatch, row: number): number[] {
  const [from = 0, to = 0] = sampleOffsets.subarray(row, row + 2);
  return Array.from({ length: to - from }, (_, at) => from + at);
}
