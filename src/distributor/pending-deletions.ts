/** Refuses samples that a pending series deletion would delete, so that a backfill is not acknowledged and then lost. */
import { LRUCache } from "lru-cache";
import { maxOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import type { Logger } from "../base/logger.ts";
import { STEP_BACK_MS } from "../blocks/bucket-time.ts";
import { SeriesSelector } from "../blocks/deletions/deleted-intervals.ts";
import { KNOWN_DELETIONS_DEFAULTS } from "../blocks/deletions/known-deletions.ts";
import { pendingDeletionText } from "../blocks/deletions/pending-writes.ts";
import { misdated, type SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Labels } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeCanonicalLabels } from "../wire/remote-write.ts";
import type { Appender } from "../write/appender.ts";
import { renumbered, selectRows, type WriteBatch } from "../write/batch.ts";
import { histogramsOf, startAgesOf } from "../write/rows.ts";

/** Younger samples cause no read of the list, unless a known request reaches them. */
const LATE_MS = 60_000;
/** How long late pushes wait for a read of the list. After that the last known one applies. */
const WAIT_MS = 500;
const TENANTS_MAX = 10_000;

export interface PendingDeletionsDependencies {
  readonly appender: Appender;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly read: (tenant: string) => Promise<readonly SeriesDeletion[]>;
}

interface Known {
  deletions: readonly SeriesDeletion[];
  /** The latest time that one of them reaches. */
  maxTimeMs: number;
  /** When the last read ended, by the monotonic clock; Infinity during a read. */
  readAtMs: number;
  hasFailed?: boolean;
  waiting?: Promise<unknown>;
}

export class PendingDeletionsAppender implements Appender {
  readonly #deps: PendingDeletionsDependencies;
  readonly #known = new LRUCache<string, Known>({ max: TENANTS_MAX });

  constructor(deps: PendingDeletionsDependencies) {
    this.#deps = deps;
  }

  append(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    const { appender, clock } = this.#deps;
    const reachedMs = this.#known.get(batch.tenant)?.maxTimeMs ?? -Infinity;
    const lateMs = BigInt(Math.floor(Math.max(clock.nowMs() - LATE_MS, reachedMs)));
    const times = batch.timestampsMs;
    for (let at = 0; at < times.length; at++) {
      if ((times[at] as bigint) <= lateMs) return this.#appendLate(batch, limits);
    }
    return appender.append(batch, limits);
  }

  /** The tenant's list has changed. `added` applies at once, and the next late push reads the list again. */
  learn(tenant: string, added: readonly SeriesDeletion[]): void {
    const before = this.#known.get(tenant)?.deletions ?? [];
    // A new entry, so that a read that began before the change cannot overwrite it.
    this.#known.set(tenant, { ...this.#inForce([...before, ...added]), readAtMs: -Infinity });
  }

  async #appendLate(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    const { appender } = this.#deps;
    const deletions = await this.#deletionsOf(batch.tenant, limits);
    const { rejected, isRefused } = refusedSamples(batch, deletions);
    if (isRefused === undefined) return await appender.append(batch, limits);
    const rest = withoutSamples(batch, isRefused);
    const { sampleOffsets } = rest;
    const rows = allRows(rest).filter((row) => sampleOffsets[row] !== sampleOffsets[row + 1]);
    const others = rows.length === 0 ? [] : await appender.append(selectRows(rest, rows), limits);
    return [...rejected, ...renumbered(others, rows)];
  }

  async #deletionsOf(tenant: string, limits: Limits): Promise<readonly SeriesDeletion[]> {
    const { clock } = this.#deps;
    const { refreshPeriodMs, disabledPeriodMs } = KNOWN_DELETIONS_DEFAULTS;
    const known = this.#known.get(tenant) ?? { ...this.#inForce([]), readAtMs: -Infinity };
    const mayChange = limits.adminApiEnabled || known.hasFailed || known.deletions.length > 0;
    if (clock.monotonicMs() - known.readAtMs >= (mayChange ? refreshPeriodMs : disabledPeriodMs)) {
      this.#known.set(tenant, known);
      const reading = this.#read(tenant, known);
      // While the bucket is down, a backlog does not wait for each new attempt.
      if (!known.hasFailed) known.waiting = within(clock, WAIT_MS, reading);
    }
    await known.waiting;
    return known.deletions;
  }

  /** Never rejects: a push does not fail for this. */
  async #read(tenant: string, known: Known): Promise<void> {
    const { clock, logger, read } = this.#deps;
    known.readAtMs = Infinity;
    try {
      Object.assign(known, this.#inForce(await read(tenant)), { hasFailed: false });
    } catch (err) {
      if (!known.hasFailed)
        logger.warn({ user: tenant, err }, "cannot read the series deletions to check late pushes");
      known.hasFailed = true;
    }
    known.readAtMs = clock.monotonicMs();
  }

  /** Leaves out requests that are dated in the future. They are never carried out, and would refuse current samples. */
  #inForce(all: readonly SeriesDeletion[]): Pick<Known, "deletions" | "maxTimeMs"> {
    const early = new Set(misdated(all, this.#deps.clock.nowMs() + STEP_BACK_MS));
    const deletions = all.filter((one) => !early.has(one));
    return { deletions, maxTimeMs: maxOf(deletions.map(({ maxTimeMs }) => maxTimeMs)) };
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
