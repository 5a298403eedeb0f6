/** What a push after an HA failover needs to know of its series' earlier samples (docs/internals/formats/ha-replica.md). */

import { maxOf, minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import type { TimeSlicer } from "../../base/time-slicer.ts";
import type { Refusal } from "../../kernel/host/head-kernel.ts";
import { OverlapRule } from "../../kernel/host/overlap.ts";
import type { UncheckedSample } from "../../kernel/host/unchecked-samples.ts";
import { INTERVAL_SAMPLES_MIN } from "../../kernel/layout/head-reads.ts";
import { gapRejection } from "../../rpc/gap-rejection.ts";
import type { RejectedSamples, SeriesBatch } from "../../rpc/ingester.ts";
import { encodeTimes, type LastSample, sampleColumns } from "../../rpc/last-samples.ts";
import { Claims } from "../claims.ts";
import type { PushRows } from "../push-rows.ts";
import type { Tenant } from "../tenants.ts";
import { readLastSamples } from "./last-samples.ts";
import { previousTimes } from "./previous-times.ts";
import {
  CONTEXT_MS,
  idWords,
  overlapsBlocks,
  type PushedSeries,
  sampleAt,
  seriesAmong,
} from "./pushed-series.ts";
import { SamplesById } from "./samples-by-id.ts";

/** Longer intervals make no difference to the overlap. */
const INTERVAL_MS_MAX = 0xffff;
/** So short that no later sample overlaps. */
const SAME_REPLICA_MS = 1;

interface Prepared {
  /** To append first. */
  readonly earlier: SeriesBatch | undefined;
  readonly intervalsMs: Uint16Array;
}

export class FailoverReads {
  /** Claims read the same samples, so they share the summaries of blocks. */
  readonly claims: Claims;
  readonly #samples: SamplesById;
  #madeRule: OverlapRule | undefined;

  constructor(clock: Clock, slicer: TimeSlicer) {
    this.#samples = new SamplesById(clock, slicer);
    this.claims = new Claims(this.#samples);
  }

  /** Made at first use, since it holds a WebAssembly instance. */
  get #rule(): OverlapRule {
    return (this.#madeRule ??= new OverlapRule());
  }

  dropIdle(): void {
    this.#samples.dropIdle();
  }

  /** Those samples around whose time the series has none. Dropping them without an error would lose data. */
  async gapsAmong(
    tenant: Tenant,
    samples: readonly UncheckedSample[],
  ): Promise<(Refusal & Pick<RejectedSamples, "rows">) | undefined> {
    const lookups = Array.from(Map.groupBy(samples, ({ id }) => id.join()).values(), (own) => {
      const timesMs = own.map(({ timestampMs }) => timestampMs);
      const [minTimeMs, maxTimeMs] = [minOf(timesMs) - CONTEXT_MS, maxOf(timesMs) + CONTEXT_MS];
      return { id: (own[0] as UncheckedSample).id, minTimeMs, maxTimeMs, own };
    });
    const found = await this.#samples.read(tenant, lookups, ({ own }, { times }) =>
      this.#rule.uncovered(times, own),
    );
    const gaps = found.flat();
    if (gaps[0] === undefined) return undefined;
    return gapRejection(
      Array.from(
        Map.groupBy(gaps, (one) => one.seriesIndex),
        ([row, own]) => [
          row,
          own.length,
          own.filter(({ isHistogram }) => isHistogram).length,
          own[0]?.timestampMs ?? 0,
        ],
      ),
    );
  }

  /** See IngesterClient. */
  async lastSamples(tenant: Tenant | undefined, batch: SeriesBatch): Promise<BigInt64Array> {
    const { seriesCount } = batch;
    if (tenant === undefined) return encodeTimes(new Float64Array(seriesCount).fill(-Infinity));
    if (batch.startAgesMs) return encodeTimes(await previousTimes(this.#samples, tenant, batch));
    const intervalsMs = batch.isFailover ? await this.#intervals(tenant, batch) : undefined;
    return await readLastSamples(this.#samples, this.#rule, tenant, batch, intervalsMs);
  }

  /** What the head lacks to find the overlap of these rows. Undefined: append them at once. */
  prepare(tenant: Tenant, rows: PushRows): Promise<Prepared> | undefined {
    if (rows.intervalsMs && tenant.blocks.isEmpty) return undefined;
    const batch = rows.batch();
    const flushed = this.#flushedSamples(tenant, batch);
    if (rows.intervalsMs && !flushed) return undefined;
    return Promise.all([flushed, rows.intervalsMs ?? this.#intervals(tenant, batch)]).then(
      ([earlier, signedMs]) => ({ earlier, intervalsMs: Uint16Array.from(signedMs, Math.abs) }),
    );
  }

  /** By row, as in `LastSample`. Closed chunks and blocks are read only where the open chunk cannot tell, and a sample may overlap. */
  async #intervals(tenant: Tenant, batch: SeriesBatch): Promise<Int32Array> {
    const { ids, seriesCount, sampleOffsets, timestampsMs, replicaHashes } = batch;
    const { reader } = tenant.head.scan;
    const open = reader.openIntervals(ids);
    const newestMs = reader.timesBefore(ids, new Float64Array(seriesCount).fill(Infinity));
    const flushedMs = overlapsBlocks(tenant, batch, this.#rule)
      ? tenant.blocks.endMs - 1
      : -Infinity;
    const distanceOf = (row: number): number =>
      Number(timestampsMs[sampleOffsets[row] ?? 0]) - Math.max(newestMs[row] ?? 0, flushedMs);
    const intervalsMs = new Int32Array(seriesCount).map((_, row) =>
      open[2 * row + 1] === replicaHashes?.[row] &&
      distanceOf(row) > 0 &&
      (newestMs[row] ?? 0) >= flushedMs
        ? SAME_REPLICA_MS
        : Math.max(-INTERVAL_MS_MAX, Math.min(open[2 * row] ?? 0, INTERVAL_MS_MAX)),
    );
    const series = seriesAmong(
      batch,
      (row) => (intervalsMs[row] ?? 0) <= 0 && distanceOf(row) < this.#rule.skewMaxMs,
    );
    await this.#samples.read(tenant, series, ({ rows, pushed }, { times }) => {
      const isSure = times.length >= INTERVAL_SAMPLES_MIN;
      // The push may show that a few stored samples have only gaps between them.
      const known = (isSure ? [times] : [times, Float64Array.from(pushed.keys()).sort()])
        .filter(({ length }) => length > 1)
        .map((timesMs) => Math.min(this.#rule.intervalMs(timesMs), INTERVAL_MS_MAX));
      if (known.length > 0)
        for (const row of rows) intervalsMs[row] = minOf(known) * (isSure ? 1 : -1);
    });
    return intervalsMs;
  }

  /**
   * After a flush or a repair, only a block may have a series' last sample. This gives them as a batch to append first, so that the head knows
   * where each series stopped. Undefined, and nothing is awaited, if there can be none.
   */
  #flushedSamples(
    tenant: Tenant,
    batch: SeriesBatch,
  ): Promise<SeriesBatch | undefined> | undefined {
    if (!overlapsBlocks(tenant, batch, this.#rule)) return undefined;
    const refs = tenant.head.scan.reader.refsOfIds(idWords(batch));
    // The others are sent again, with their labels.
    const hasLabels = (row: number): boolean =>
      batch.labels?.offsets[row] !== batch.labels?.offsets[row + 1];
    const headMs = tenant.head.scan.reader.timesBefore(
      batch.ids,
      new Float64Array(batch.seriesCount).fill(Infinity),
    );
    const blocksLastMs = tenant.blocks.endMs - 1;
    const series = seriesAmong(batch, (row) =>
      refs[row] === -1 ? hasLabels(row) : (headMs[row] ?? 0) < blocksLastMs,
    );
    return series.length === 0 ? undefined : this.#lastInBlocks(tenant, batch, series, headMs);
  }

  async #lastInBlocks(
    tenant: Tenant,
    batch: SeriesBatch,
    series: readonly PushedSeries[],
    headMs: Float64Array,
  ): Promise<SeriesBatch | undefined> {
    const byRow = Array.from({ length: batch.seriesCount }, (): LastSample[] => []);
    await this.#samples.read(tenant, series, ({ rows, pushed }, samples) => {
      const lastMs = samples.times.at(-1) ?? -Infinity;
      if (lastMs + this.#rule.skewMaxMs < minOf([...pushed.keys()])) return;
      if (lastMs <= (headMs[rows[0] ?? 0] ?? 0)) return;
      // In every row, since only some may have the labels.
      for (const row of rows) byRow[row] = [sampleAt(samples, samples.times.length - 1)];
    });
    let count = 0;
    const sampleOffsets = Uint32Array.from([0, ...byRow.map(({ length }) => (count += length))]);
    if (count === 0) return undefined;
    return {
      ...batch,
      ...sampleColumns(byRow.flat()),
      sampleOffsets,
      startAgesMs: undefined,
      isFailover: true,
      replicaHashes: undefined,
    };
  }
}
