/** Refuses samples that a pending series deletion would delete, so that a backfill is not acknowledged and then lost. */
import { SeriesSelector } from "../blocks/deletions/deleted-intervals.ts";
import { pendingDeletionText } from "../blocks/deletions/pending-writes.ts";
import type { SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Labels } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeCanonicalLabels } from "../wire/remote-write.ts";
import { appendWithout } from "../write/append-without.ts";
import type { Appender } from "../write/appender.ts";
import type { WriteBatch } from "../write/batch.ts";
import type { DeletionLists } from "./deletion-lists.ts";

export interface PendingDeletionsDependencies {
  readonly appender: Appender;
  readonly pending: DeletionLists;
}

export class PendingDeletionsAppender implements Appender {
  readonly #deps: PendingDeletionsDependencies;

  constructor(deps: PendingDeletionsDependencies) {
    this.#deps = deps;
  }

  append(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    const { appender, pending } = this.#deps;
    const lateMs = BigInt(pending.lateMs(batch.tenant));
    const times = batch.timestampsMs;
    for (let at = 0; at < times.length; at++) {
      if ((times[at] as bigint) <= lateMs) return this.#appendLate(batch, limits);
    }
    return appender.append(batch, limits);
  }

  async #appendLate(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    const { appender, pending } = this.#deps;
    const deletions = await pending.of(batch.tenant, limits);
    const { rejected, isRefused } = refusedSamples(batch, deletions);
    if (isRefused === undefined) return await appender.append(batch, limits);
    return [...rejected, ...(await appendWithout(appender, batch, limits, isRefused))];
  }
}

/** `isRefused` has a 1 for each refused sample, and is absent if there is none. */
function refusedSamples(
  batch: WriteBatch,
  deletions: readonly SeriesDeletion[],
): { readonly rejected: readonly RejectedSamples[]; readonly isRefused?: Uint8Array } {
  const { sampleOffsets, histograms } = batch;
  const timestampsMs = deletedBy(batch);
  const rejected: RejectedSamples[] = [];
  let isRefused: Uint8Array | undefined;
  // Each row is decoded once, however many requests there are.
  let decoded: readonly Labels[] | undefined;
  for (const deletion of deletions) {
    const [minMs, maxMs] = [BigInt(deletion.minTimeMs), BigInt(deletion.maxTimeMs)];
    const isInRange = (time: bigint): boolean => minMs <= time && time <= maxMs;
    if (!timestampsMs.some(isInRange)) continue;
    decoded ??= labelsOfRows(batch);
    const selectors = deletion.selectors.map((text) => new SeriesSelector(text));
    const samples: number[] = [];
    let seriesIndex = -1;
    decoded.forEach((labels, row) => {
      if (!selectors.some((one) => one.selectsLabels(labels))) return;
      isRefused ??= new Uint8Array(timestampsMs.length);
      for (let one = sampleOffsets[row] ?? 0; one < (sampleOffsets[row + 1] ?? 0); one++) {
        if (isRefused[one] === 1 || !isInRange(timestampsMs[one] as bigint)) continue;
        isRefused[one] = 1;
        if (samples.push(one) === 1) seriesIndex = row;
      }
    });
    const [first] = samples;
    if (first === undefined) continue;
    rejected.push({
      reason: "sample-in-deleted-range",
      count: samples.length,
      histograms: samples.filter((one) => histograms?.offsets[one] !== histograms?.offsets[one + 1])
        .length,
      seriesIndex,
      timestampMs: Number(timestampsMs[first]),
      cause: pendingDeletionText(deletion),
    });
  }
  return isRefused === undefined ? { rejected } : { rejected, isRefused };
}

/** Returns the time by which a deletion takes each sample. For an OTLP point that is its end. */
function deletedBy({ sampleOffsets, timestampsMs, pointEndsMs }: WriteBatch): BigInt64Array {
  if (pointEndsMs === undefined) return timestampsMs;
  const timesMs = timestampsMs.slice();
  for (const [row, endMs] of pointEndsMs.entries())
    if (endMs !== 0n) timesMs.fill(endMs, sampleOffsets[row], sampleOffsets[row + 1]);
  return timesMs;
}

export function labelsOfRows(batch: WriteBatch): Labels[] {
  const rows = allRows(batch);
  const { bytes, offsets } = batch.labelsOf(rows);
  return Array.from(rows, (row) =>
    decodeCanonicalLabels(bytes.subarray(offsets[row], offsets[row + 1])),
  );
}

function allRows({ tokens }: WriteBatch): Uint32Array {
  return tokens.map((_, row) => row);
}
