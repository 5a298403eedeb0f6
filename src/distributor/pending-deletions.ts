/** Refuses samples that a pending series deletion would delete, so that a backfill is not acknowledged and then lost. */
import { SeriesSelector } from "../blocks/deletions/deleted-intervals.ts";
import { pendingDeletionText } from "../blocks/deletions/pending-writes.ts";
import type { SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Labels } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeCanonicalLabels } from "../wire/remote-write.ts";
import type { Appender } from "../write/appender.ts";
import { renumbered, selectRows, type WriteBatch } from "../write/batch.ts";
import { histogramsOf, startAgesOf } from "../write/rows.ts";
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
    const rest = withoutSamples(batch, isRefused);
    const { sampleOffsets } = rest;
    const rows = allRows(rest).filter((row) => sampleOffsets[row] !== sampleOffsets[row + 1]);
    const others = rows.length === 0 ? [] : await appender.append(selectRows(rest, rows), limits);
    return [...rejected, ...renumbered(others, rows)];
  }
}

/** `isRefused` has a 1 for each refused sample, and is absent if there is none. */
function refusedSamples(
  batch: WriteBatch,
  deletions: readonly SeriesDeletion[],
): { readonly rejected: readonly RejectedSamples[]; readonly isRefused?: Uint8Array } {
  const { sampleOffsets, timestampsMs, histograms } = batch;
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

function labelsOfRows(batch: WriteBatch): Labels[] {
  const rows = allRows(batch);
  const { bytes, offsets } = batch.labelsOf(rows);
  return Array.from(rows, (row) =>
    decodeCanonicalLabels(bytes.subarray(offsets[row], offsets[row + 1])),
  );
}

/** Keeps all rows, so some may be empty. */
function withoutSamples(batch: WriteBatch, isRefused: Uint8Array): WriteBatch {
  const isKept = (_: unknown, sample: number): boolean => isRefused[sample] === 0;
  const kept = Uint32Array.from(isRefused.keys()).filter(isKept);
  const keptBefore = new Uint32Array(isRefused.length + 1);
  isRefused.forEach((refused, at) => {
    keptBefore[at + 1] = (keptBefore[at] ?? 0) + 1 - refused;
  });
  // As bits, so that a stale marker keeps its NaN payload.
  const { buffer, byteOffset, length } = batch.values;
  return {
    ...batch,
    sampleOffsets: batch.sampleOffsets.map((offset) => keptBefore[offset] ?? 0),
    timestampsMs: batch.timestampsMs.filter(isKept),
    values: new Float64Array(new BigInt64Array(buffer, byteOffset, length).filter(isKept).buffer),
    histograms: batch.histograms && histogramsOf(batch.histograms, kept),
    startAgesMs: batch.startAgesMs && startAgesOf(batch.startAgesMs, kept),
  };
}

function allRows({ tokens }: WriteBatch): Uint32Array {
  return tokens.map((_, row) => row);
}
