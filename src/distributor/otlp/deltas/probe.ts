/** Finds the stored series of a request's streams. Only the decoder knows a series after relabelling, so a probe sample carries each stream's number through it. */
import type { SeriesBatch } from "../../../rpc/ingester.ts";
import type { LastSample } from "../../../rpc/last-samples.ts";
import type { Rows } from "../../distributor.ts";
import type { RequestDeltas, RequestStream } from "./request-deltas.ts";
import { LOOK_BACK_MS, type StoredSample } from "./stream.ts";

/** Its key and points are those of the series after relabelling, which may merge streams. */
export interface ProbedStream extends RequestStream {
  /** In the probe's batch. None if the series is dropped or invalid. */
  readonly rows: readonly number[];
  /** It comes from a replica of an HA pair that is not elected. */
  readonly isStandby: boolean;
}

export interface Probed {
  readonly batch: SeriesBatch;
  readonly streams: readonly ProbedStream[];
}

/** Ingesters skip a stored sample that equals the probe's, so its value is one that no counter has. */
export const PROBE_FRACTION = 1 / Math.PI;
const ID_BYTES = 16;

/** A remote write request without samples before `validFromMs`. */
export function probeBody(deltas: RequestDeltas, validFromMs: number): Buffer {
  const writer = deltas.newWriter();
  for (const [at, stream] of deltas.streams.entries()) {
    const firstMs = stream.points.reduce((ms, { point }) => Math.min(ms, point.timeMs), Infinity);
    writer.writeProbe(stream, Math.max(firstMs - LOOK_BACK_MS, validFromMs), at + PROBE_FRACTION);
  }
  return writer.body();
}

/** The rows of each of `count` probes, by the number that it carries. */
export function rowsByProbe(batch: SeriesBatch, count: number): number[][] {
  const rowsOf = Array.from({ length: count }, (): number[] => []);
  for (let row = 0; row < batch.seriesCount; row++) {
    const probes = batch.values.subarray(batch.sampleOffsets[row], batch.sampleOffsets[row + 1]);
    for (const probe of probes) rowsOf[Math.floor(probe)]?.push(row);
  }
  return rowsOf;
}

/** Takes the decoded `probeBody`. */
export function probedStreams(deltas: RequestDeltas, { batch, replicas }: Rows): Probed {
  const { streams } = deltas;
  const rowsOf = rowsByProbe(batch, streams.length);
  const ids = Buffer.from(batch.ids.buffer, batch.ids.byteOffset, batch.ids.byteLength);
  const merged = new Map<string, ProbedStream>();
  for (const [at, stream] of streams.entries()) {
    const rows = rowsOf[at] ?? [];
    const [row = -1] = rows;
    const id = row < 0 ? stream.key : ids.toString("base64", ID_BYTES * row, ID_BYTES * (row + 1));
    // The replicas of a pair send the same deltas, which must not add up.
    const { name = "", isStandby = false } = replicas.get(row) ?? {};
    const key = JSON.stringify([id, stream.family.kind, name]);
    const known = merged.get(key);
    if (known !== undefined) for (const point of stream.points) known.points.push(point);
    else merged.set(key, { ...stream, key, points: [...stream.points], rows, isStandby });
  }
  return { batch, streams: [...merged.values()] };
}

/** The newest among its rows. */
export function storedSampleOf(
  { rows }: ProbedStream,
  byRow: readonly (LastSample | undefined)[],
): StoredSample | undefined {
  let last: LastSample | undefined;
  for (const row of rows) {
    const one = byRow[row];
    if (one !== undefined && (last === undefined || one.time > last.time)) last = one;
  }
  if (last === undefined) return undefined;
  const [value = Number.NaN] = last.message
    ? []
    : new Float64Array(BigInt64Array.of(last.bits).buffer);
  return { timeMs: Number(last.time), value };
}
