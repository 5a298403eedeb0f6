/** Groups the rows of a push by series, to look up their stored samples. */
import { maxOf, minOf } from "../../base/arrays.ts";
import type { OverlapRule } from "../../kernel/host/overlap.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";
import type { LastSample } from "../../rpc/last-samples.ts";
import { histogramAt, type Samples } from "../../tsdb/block/sample-codec.ts";
import type { Tenant } from "../tenants.ts";
import type { Lookup } from "./samples-by-id.ts";

/** Read around the samples in question: enough to tell a series' interval. */
export const CONTEXT_MS = 10 * 60_000;

export function overlapsBlocks(
  { blocks }: Tenant,
  { timestampsMs }: SeriesBatch,
  rule: OverlapRule,
): boolean {
  const untilMs = maxOf(blocks.metas.map(({ maxTimeMs }) => maxTimeMs)) + rule.skewMaxMs;
  return !blocks.isEmpty && timestampsMs.some((timeMs) => timeMs < untilMs);
}

export function idWords({ ids, seriesCount }: SeriesBatch): Uint32Array {
  return new Uint32Array(new Uint8Array(ids).buffer, 0, 4 * seriesCount);
}

export interface PushedSeries extends Lookup {
  readonly rows: readonly number[];
  /** Its samples' indices in the batch, by time. Rows may have different values at one time. */
  readonly pushed: ReadonlyMap<number, readonly number[]>;
}

/** The series that have a wanted row, each with all its rows. */
export function seriesAmong(
  batch: SeriesBatch,
  isWanted: (row: number) => boolean,
): PushedSeries[] {
  const allRows = Array.from({ length: batch.seriesCount }, (_, row) => row);
  const ids = idWords(batch);
  // Grouping is slow, and mostly few rows are wanted.
  const firstWords = new Set(allRows.filter(isWanted).map((row) => ids[4 * row]));
  const likely = allRows.filter((row) => firstWords.has(ids[4 * row]));
  const idOf = (row: number): Uint32Array => ids.subarray(4 * row, 4 * row + 4);
  return [...Map.groupBy(likely, (row) => idOf(row).join()).values()].flatMap((rows) => {
    const samples = rows.some(isWanted) ? rows.flatMap((row) => samplesOf(batch, row)) : [];
    if (samples.length === 0) return [];
    const pushed = Map.groupBy(samples, (at) => Number(batch.timestampsMs[at]));
    const minTimeMs = minOf([...pushed.keys()]) - CONTEXT_MS;
    return { id: idOf(rows[0] ?? 0), minTimeMs, maxTimeMs: Number.MAX_SAFE_INTEGER, rows, pushed };
  });
}

export function samplesOf({ sampleOffsets }: SeriesBatch, row: number): number[] {
  const [from = 0, to = 0] = sampleOffsets.subarray(row, row + 2);
  return Array.from({ length: to - from }, (_, at) => from + at);
}

export function sampleAt(samples: Samples, at: number): LastSample {
  return {
    time: BigInt(samples.times[at] ?? 0),
    bits: bitsOf(samples.values)[at] ?? 0n,
    message: histogramAt(samples, at)?.slice(),
  };
}

export function bitsOf(values: Float64Array): BigInt64Array {
  return new BigInt64Array(values.buffer, values.byteOffset, values.length);
}
