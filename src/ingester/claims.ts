/**
 * Takes the claims of OTLP points (write/claims.ts). The head alone would not do, since it finds a taken timestamp only in a series'
 * open chunk, and does not say in which rows.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import type { PushResponse, SeriesBatch } from "../rpc/ingester.ts";
import { renumbered } from "../write/batch.ts";
import { lostClaims } from "../write/claims.ts";
import { subset } from "../write/rows.ts";
import { idWords } from "./failover/pushed-series.ts";
import type { SamplesById } from "./failover/samples-by-id.ts";
import type { Tenant } from "./tenants.ts";

export class Claims {
  readonly #samples: SamplesById;
  /** It holds the value of each claim of the pushes in flight, which a read of the head may miss. */
  readonly #pending = new Map<string, number>();

  constructor(samples: SamplesById) {
    this.#samples = samples;
  }

  /** Passes the rows whose timestamp is free, or already theirs, to `store`. */
  async push(
    name: string,
    tenant: Tenant | undefined,
    batch: SeriesBatch,
    store: (free: SeriesBatch) => Promise<PushResponse>,
  ): Promise<PushResponse> {
    const { seriesCount, sampleOffsets, timestampsMs } = batch;
    const ids = idWords(batch);
    const rows = new Uint32Array(seriesCount).map((_, row) => row);
    const timesMs = Float64Array.from(rows, (row) => Number(timestampsMs[sampleOffsets[row] ?? 0]));
    const values = Float64Array.from(rows, (row) => batch.values[sampleOffsets[row] ?? 0] ?? 0);
    const keys: string[] = [];
    const holders = values.map((value, row) => {
      const key = `${ids[4 * row]} ${ids[4 * row + 1]} ${timesMs[row]} ${name}`;
      if (!this.#pending.has(key)) keys.push(key);
      return this.#pending.getOrInsert(key, value);
    });
    try {
      if (tenant !== undefined) await this.#readHolders(tenant, batch, timesMs, holders);
      const free = rows.filter((row) => holders[row] === values[row]);
      const lost = lostClaims(batch, [...rows.filter((row) => holders[row] !== values[row])]);
      const stored = await store({
        ...(free.length === seriesCount ? batch : subset(batch, free)),
        isClaim: true,
      });
      return {
        unknownSeries: stored.unknownSeries.map((at) => free[at] ?? 0),
        rejected: [...renumbered(stored.rejected, free), ...lost],
      };
    } finally {
      for (const key of keys) this.#pending.delete(key);
    }
  }

  /** Puts the stored value into `holders` where a row's timestamp has one. A sample after its series' newest needs no read. */
  async #readHolders(
    tenant: Tenant,
    batch: SeriesBatch,
    timesMs: Float64Array,
    holders: Float64Array,
  ): Promise<void> {
    const newestMs = tenant.head.scan.reader.timesBefore(
      batch.ids,
      timesMs.map(() => Infinity),
    );
    const { endMs } = tenant.blocks;
    const late: number[] = [];
    timesMs.forEach((timeMs, row) => {
      if (timeMs < endMs || timeMs <= (newestMs[row] as number)) late.push(row);
    });
    if (late.length === 0) return;
    const ids = idWords(batch);
    const idOf = (row = 0): Uint32Array => ids.subarray(4 * row, 4 * row + 4);
    const lookups = Array.from(Map.groupBy(late, (row) => idOf(row).join()).values(), (rows) => {
      const own = rows.map((row) => timesMs[row] as number);
      return { id: idOf(rows[0]), minTimeMs: minOf(own), maxTimeMs: maxOf(own), rows };
    });
    await this.#samples.read(tenant, lookups, ({ rows }, { times, values }) => {
      const rowsAt = Map.groupBy(rows, (row) => timesMs[row]);
      times.forEach((timeMs, at) => {
        for (const row of rowsAt.get(timeMs) ?? []) holders[row] = values[at] as number;
      });
    });
  }
}
