/** Counts what blocks do not record, the cost of queries and the rejected pushes, and adds it to the day's object in the bucket. */
import type { Clock, Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { Serial } from "../base/serial.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { newQueryStats, type QueryStats } from "../query/stats.ts";
import { isFederated, tenantsOf } from "../query/tenants.ts";
import type { VectorService } from "../query/vector-service.ts";
import { DAY_MS, dayOf } from "./calendar.ts";
import { type TenantTraffic, TRAFFIC_DAY, trafficDayKey, updateRecord } from "./records.ts";

/** A process that counts nothing saves nothing. */
const SAVE_PERIOD_MS = 2 * 60_000;
/** A stop does not wait longer for the bucket. */
const STOP_WAIT_MS = 2_000;
/** Anybody may make up tenant names. Those beyond this many in a day count under the name "". */
export const TENANTS_MAX = 20_000;
/** Days that wait for the bucket. Then the oldest is dropped. */
const DAYS_MAX = 7;
/** A run that is forgotten could add its last batch twice, but only if it has been retrying ever since. */
const RUNS_MAX = 1000;

type Rows = Map<string, TenantTraffic>;

interface Batch {
  readonly day: string;
  /** Of the process. */
  readonly run: string;
  readonly sequence: number;
  readonly tenants: readonly TenantTraffic[];
}

export interface TrafficStore {
  /** A batch that is repeated counts once. */
  addTraffic(batch: Batch, signal: AbortSignal): Promise<void>;
}

export interface TrafficMeterDependencies {
  readonly store: TrafficStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class TrafficMeter {
  readonly #deps: TrafficMeterDependencies;
  readonly #saves = new Serial();
  readonly #stopped = new AbortController();
  /** By the number of the day. */
  readonly #days = new Map<number, Rows>();
  /** It is repeated unchanged until it is confirmed, because a write that failed may have arrived. */
  #batch: Batch | undefined;
  #run: string | undefined;
  #sequence = 0;
  #timer: Timer | undefined;
  #isFailing = false;

  constructor(deps: TrafficMeterDependencies) {
    this.#deps = deps;
  }

  /** A query across tenants counts for each, and they share its cost equally. */
  addQuery(tenant: string, stats: QueryStats): void {
    const names = isFederated(tenant) ? tenantsOf(tenant) : [tenant];
    for (const name of names) {
      const row = this.#rowOf(name);
      row.queries++;
      row.cpu_ms += stats.cpuMs / names.length;
      row.samples += stats.decodedSamples / names.length;
      row.chunk_bytes += stats.fetchedChunkBytes / names.length;
    }
  }

  /** One reason of one push. `tenant` is "" if the push was rejected before it was known. */
  addRejection(tenant: string, reason: string, samples: number): void {
    addRejections(this.#rowOf(tenant), reason, 1, samples);
  }

  /** A rule's queries count for the tenant that owns it. */
  metered(queries: VectorService): VectorService {
    return {
      vector: (tenant, request, signal, stats = newQueryStats()) =>
        queries
          .vector(tenant, request, signal, stats)
          .finally(() => this.addQuery(request.owner ?? tenant, stats)),
    };
  }

  /** Never rejects: what could not be saved is tried again later. */
  save(): Promise<void> {
    return this.#saves.run(async () => {
      try {
        if (this.#batch !== undefined) await this.#write(this.#batch);
        for (const [number, rows] of Array.from(this.#days)) {
          this.#days.delete(number);
          const { random } = this.#deps;
          this.#run ??= `${random.uint32().toString(16)}-${random.uint32().toString(16)}`;
          const [day, tenants] = [dayOf(number * DAY_MS), [...rows.values()]];
          await this.#write({ day, run: this.#run, sequence: ++this.#sequence, tenants });
        }
        this.#isFailing = false;
      } catch (error) {
        if (this.#stopped.signal.aborted) return;
        if (!this.#isFailing)
          this.#deps.logger.warn({ err: error }, "cannot save usage to the bucket; retrying");
        this.#isFailing = true;
        this.#schedule();
      }
    });
  }

  async stop(): Promise<void> {
    if (this.#batch !== undefined || this.#days.size > 0)
      await within(this.#deps.clock, STOP_WAIT_MS, this.save());
    this.#stopped.abort();
    this.#timer?.cancel();
  }

  async #write(batch: Batch): Promise<void> {
    this.#batch = batch;
    await this.#deps.store.addTraffic(batch, this.#stopped.signal);
    this.#batch = undefined;
  }

  #rowOf(tenant: string): TenantTraffic {
    const number = Math.floor(this.#deps.clock.nowMs() / DAY_MS);
    const rows = this.#days.getOrInsertComputed(number, () => new Map());
    if (this.#days.size > DAYS_MAX) {
      const [oldest = 0] = this.#days.keys();
      this.#days.delete(oldest);
      this.#deps.logger.warn({ day: dayOf(oldest * DAY_MS) }, "unsaved usage is dropped");
    }
    this.#schedule();
    return rowIn(rows, tenant);
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#stopped.signal.aborted) return;
    this.#timer = this.#deps.clock.after(SAVE_PERIOD_MS, () => {
      void this.save().then(() => {
        this.#timer = undefined;
        if (this.#batch !== undefined || this.#days.size > 0) this.#schedule();
      });
    });
  }
}

export function trafficStore(bucket: Bucket): TrafficStore {
  return {
    addTraffic: (batch, signal) =>
      updateRecord(bucket, trafficDayKey(batch.day), TRAFFIC_DAY, signal, (old) => {
        const { batches = [], tenants = [] } = old ?? {};
        const own = [batch.run, batch.sequence] as const;
        if (batches.some(([run, sequence]) => run === own[0] && sequence >= own[1]))
          return undefined;
        const rows: Rows = new Map(tenants.map((row) => [row.tenant, row]));
        for (const row of batch.tenants) addRow(rowIn(rows, row.tenant), row);
        return {
          version: 1 as const,
          batches: [...batches.filter(([run]) => run !== own[0]), own].slice(-RUNS_MAX),
          tenants: [...rows.values()],
        };
      }),
  };
}

function rowIn(rows: Rows, name: string): TenantTraffic {
  return rows.getOrInsertComputed(rows.size < TENANTS_MAX || rows.has(name) ? name : "", newRow);
}

function newRow(tenant: string): TenantTraffic {
  return { tenant, queries: 0, cpu_ms: 0, samples: 0, chunk_bytes: 0, rejections: [] };
}

function addRow(row: TenantTraffic, added: TenantTraffic): void {
  row.queries += added.queries;
  row.cpu_ms += Math.round(added.cpu_ms);
  row.samples += Math.round(added.samples);
  row.chunk_bytes += Math.round(added.chunk_bytes);
  for (const { reason, pushes, samples } of added.rejections)
    addRejections(row, reason, pushes, samples);
}

function addRejections(row: TenantTraffic, reason: string, pushes: number, samples: number): void {
  const known = row.rejections.find((one) => one.reason === reason);
  if (known === undefined) row.rejections.push({ reason, pushes, samples });
  else {
    known.pushes += pushes;
    known.samples += samples;
  }
}
