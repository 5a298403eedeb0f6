import type { Registry } from "prom-client";
import { must } from "../../base/assert.ts";
import { type Clock, every, type Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import { SteadyClock } from "../../base/steady-clock.ts";
import { TimeSlicer } from "../../base/time-slicer.ts";
import type { Work } from "../../base/work.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { compileMatcher, PatternCache } from "../../model/compiled-matcher.ts";
import type { Exemplar, MetricMetadata } from "../../model/exemplars-metadata.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { ExemplarStore, Ownership } from "../../replication/repair/local-data.ts";
import type {
  ExemplarMetadataClient,
  ExemplarsRequest,
  MetadataRequest,
  RejectedMetadata,
} from "../../rpc/exemplars-metadata.ts";
import type { ExemplarPage, ExemplarPageRequest } from "../../rpc/repair.ts";
import { BATCH_TYPE, BatchReader, BatchWriter } from "../../wire/exemplar-metadata-batch.ts";
import { isAfterDeletion, mustNotBeDeleting } from "../tenant-deletion.ts";
import { ExemplarBuffer, type StoredExemplar } from "./exemplar-buffer.ts";
import {
  ExemplarMetadataLog,
  type LogRecord,
  recordsOf,
  repairPageOf,
  type TenantEntries,
} from "./log.ts";
import { type MetadataRoom, MetadataSet, type StoredMetadata } from "./metadata-set.ts";
import { type StoreMetrics, type StoreTotals, storeMetrics } from "./metrics.ts";
import type { StoreOptions } from "./options.ts";

export interface StoreDependencies {
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
  readonly logger: Logger;
  readonly registry: Registry;
  readonly limits: LimitsSource;
  /** A random ID of this run, which its WAL segments name. */
  readonly run?: string;
  /** This ingester's part of a cluster-wide limit. */
  readonly shareOf: (tenant: string, globalMax: number) => number;
  /** Awaited before corrupt records are quarantined, or if the WAL is shorter than it was. */
  readonly onDataLoss?: () => Promise<void>;
  readonly deletedTenants?: DeletedTenants;
  /** Called when a tenant is added or removed. */
  readonly onTenant?: (tenant: string, isHeld: boolean) => void;
}

const MAINTENANCE_PERIOD_MS = 15_000;
/** More than a push adds. After a limit was lowered, maintenance evicts the rest. */
const EVICTIONS_PER_STEP = 5000;
/** Of what other tenants leave, so that the largest is refused first. */
const METADATA_SHARE = 7 / 8;
const UNLIMITED: MetadataRoom = {
  metricsMax: Infinity,
  perMetricMax: Infinity,
  sizeMaxBytes: Infinity,
};

/** The exemplars and metadata of an ingester's tenants: in memory, with a WAL. */
export class ExemplarMetadataStore implements ExemplarMetadataClient, ExemplarStore {
  readonly #options: StoreOptions;
  readonly #deps: StoreDependencies;
  readonly #slicer: TimeSlicer;
  readonly #tenants = new Map<string, TenantEntries>();
  readonly #pushedAtMs = new WeakMap<TenantEntries, number>();
  readonly totals: StoreTotals = {
    exemplars: 0,
    exemplarBytes: 0,
    metadata: 0,
    metadataBytes: 0,
  };
  readonly #metrics: StoreMetrics;
  readonly #patterns: PatternCache;
  #log: ExemplarMetadataLog | undefined;
  #state: "starting" | "running" | "stopping" = "starting";
  /** The bucket has no copy of what expires here. */
  readonly #steadyClock: SteadyClock;
  #timer: Timer | undefined;
  #maintaining: Promise<void> | undefined;
  /** The WAL still has data of a deleted tenant, or a quarantine. */
  #mustPurge = false;

  constructor(options: StoreOptions, deps: StoreDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
    this.#metrics = storeMetrics(deps.registry, this.totals);
    this.#steadyClock = new SteadyClock(
      deps.clock,
      Math.max(options.exemplarRetentionMs, options.metadataRetentionMs),
    );
    this.#patterns = new PatternCache();
  }

  async start(): Promise<void> {
    const { files, clock, logger, deletedTenants, onDataLoss } = this.#deps;
    const walDependencies = {
      files,
      clock,
      logger,
      metrics: this.#metrics.wal,
      beforeLoss: onDataLoss,
      run: this.#deps.run,
    };
    this.#log = await ExemplarMetadataLog.open(this.#options.wal, walDependencies, (record) =>
      this.#replay(record),
    );
    for (const { exemplars } of this.#tenants.values()) exemplars.sortByArrival();
    if (await this.#log.hasQuarantine()) this.#mustPurge = true;
    await this.maintain();
    // What the replay evicted was counted before the restart.
    this.#metrics.evictedExemplars.reset();
    deletedTenants?.onRefresh(() => this.#removeDeleted());
    this.#timer = every(clock, MAINTENANCE_PERIOD_MS, () => this.maintain());
    this.#state = "running";
  }

  async stop(): Promise<void> {
    this.#state = "stopping";
    this.#timer?.cancel();
    await this.#maintaining;
    await this.#log?.close();
  }

  #replay({ tenant: name, type, createdAtMs, storedAtMs, batch }: LogRecord): void {
    let tenant = this.#tenants.get(name);
    if (tenant?.createdAtMs !== createdAtMs) {
      if (tenant !== undefined) this.#remove(tenant);
      tenant = this.#add(name, createdAtMs);
    }
    const { exemplars, metadata } = tenant;
    // Later pushes of an entry are logged only after half the retention.
    const lastPossibleMs = storedAtMs + Math.floor(this.#options.metadataRetentionMs / 2);
    const seenAtMs = Math.min(this.#deps.clock.nowMs(), lastPossibleMs);
    this.#change(tenant, () => {
      if (type === BATCH_TYPE.exemplars) {
        for (const one of batch.exemplars()) exemplars.add(one, storedAtMs);
      } else if (type === BATCH_TYPE.metadata) {
        for (const one of batch.metadata()) metadata.add(one, seenAtMs, UNLIMITED);
      } else batch.fail(`record type ${type} is of another version`, 0);
    });
  }

  // ------------------------------------------------------------------------------------------- write

  async push(tenant: string, message: Uint8Array): Promise<readonly RejectedMetadata[]> {
    if (this.#live(tenant) === undefined || this.#deps.deletedTenants?.isSuspended(tenant)) {
      await mustNotBeDeleting(tenant, this.#deps.deletedTenants);
    }
    const log = this.#mustRun();
    log.admit(message.length);
    const reader = new BatchReader(message);
    const type = reader.byte();
    let rejected: readonly RejectedMetadata[] = [];
    if (type === BATCH_TYPE.exemplars) {
      await this.#pushExemplars(log, tenant, [...reader.exemplars()], message.subarray(1));
    } else if (type === BATCH_TYPE.metadata) {
      rejected = await this.#pushMetadata(log, tenant, [...reader.metadata()]);
    } else reader.fail(`unknown batch type ${type}`, 0);
    if (this.#isCheckpointDue(log)) void this.maintain();
    return rejected;
  }

  /** Duplicates are logged again: their first record may not have been written. */
  async #pushExemplars(
    log: ExemplarMetadataLog,
    name: string,
    exemplars: readonly Exemplar[],
    batch: Uint8Array,
  ): Promise<void> {
    const tenant = this.#open(name);
    const nowMs = this.#deps.clock.nowMs();
    this.#change(tenant, () => {
      for (const exemplar of exemplars) tenant.exemplars.add(exemplar, nowMs);
    });
    this.#enforceTenantLimit(tenant);
    this.#enforceInstanceLimit();
    await log.append(tenant, BATCH_TYPE.exemplars, nowMs, batch);
    this.#metrics.ingestedExemplars.inc(exemplars.length);
  }

  async #pushMetadata(
    log: ExemplarMetadataLog,
    name: string,
    entries: readonly MetricMetadata[],
  ): Promise<RejectedMetadata[]> {
    const tenant = this.#open(name);
    const nowMs = this.#deps.clock.nowMs();
    const logBeforeMs = nowMs - this.#metadataRetentionMs / 2;
    const room = this.#metadataRoom(tenant);
    const rejected: RejectedMetadata[] = [];
    const logged: StoredMetadata[] = [];
    const batch = new BatchWriter();
    this.#change(tenant, () => {
      for (const [index, entry] of entries.entries()) {
        const stored = tenant.metadata.add(entry, nowMs, room);
        if (typeof stored === "string") rejected.push({ index, reason: stored });
        else if (stored.loggedAtMs <= logBeforeMs) logged.push(stored);
      }
    });
    for (const entry of logged) batch.metadata(entry);
    if (logged.length > 0) await log.append(tenant, BATCH_TYPE.metadata, nowMs, batch.written);
    for (const entry of logged) entry.loggedAtMs = nowMs;
    this.#metrics.ingestedMetadata.inc(entries.length - rejected.length);
    return rejected;
  }

  #metadataRoom({ name, metadata }: TenantEntries): MetadataRoom {
    const limits = this.#deps.limits.forTenant(name);
    const othersBytes = this.totals.metadataBytes - metadata.sizeBytes;
    return {
      metricsMax: this.#deps.shareOf(name, limits.maxGlobalMetadataPerUser) || Infinity,
      // All entries of a metric go to the same replicas.
      perMetricMax: limits.maxGlobalMetadataPerMetric || Infinity,
      sizeMaxBytes: METADATA_SHARE * ((this.#options.metadataMaxBytes || Infinity) - othersBytes),
    };
  }

  get #metadataRetentionMs(): number {
    return this.#options.metadataRetentionMs || Infinity;
  }

  // -------------------------------------------------------------------------------------------- read

  async exemplars(tenant: string, request: ExemplarsRequest): Promise<Uint8Array> {
    this.#mustRun();
    if (await this.#deps.deletedTenants?.isHidden(tenant)) return new Uint8Array(0);
    return await this.#slicer
      .budgetFor(tenant, request.signal)
      .run(this.#exemplars(tenant, request));
  }

  *#exemplars(tenant: string, request: ExemplarsRequest): Work<Uint8Array> {
    const matcherSets = [];
    for (const matchers of request.matcherSets) {
      yield;
      matcherSets.push(matchers.map((matcher) => compileMatcher(matcher, this.#patterns)));
    }
    const live = this.#live(tenant);
    return live ? yield* live.exemplars.select(matcherSets, request) : new Uint8Array(0);
  }

  async metadata(tenant: string, { metric, signal }: MetadataRequest): Promise<Uint8Array> {
    this.#mustRun();
    if (await this.#deps.deletedTenants?.isHidden(tenant)) return new Uint8Array(0);
    return await this.#slicer.budgetFor(tenant, signal).run(this.#metadata(tenant, metric));
  }

  *#metadata(tenant: string, metric: string): Work<Uint8Array> {
    const metadata = this.#live(tenant)?.metadata;
    if (metadata === undefined) return new Uint8Array(0);
    const sinceMs = this.#steadyClock.nowMs() - this.#metadataRetentionMs;
    const batch = new BatchWriter();
    for (const name of metric === "" ? metadata.metrics() : [metric]) {
      yield;
      for (const entry of metadata.of(name)) if (entry.seenAtMs >= sinceMs) batch.metadata(entry);
    }
    return batch.written;
  }

  #mustRun(): ExemplarMetadataLog {
    if (this.#state === "running") return must(this.#log, "the WAL is open while it runs");
    if (this.#state === "stopping") throw new OpError("stopping", "the ingester is shutting down");
    throw new OpError("starting", "the ingester is starting; retry in a moment");
  }

  // ------------------------------------------------------------------------------------------ repair

  tenantNames(): string[] {
    this.#mustRun();
    return [...this.#tenants.keys()];
  }

  repairPage(name: string, request: ExemplarPageRequest): ExemplarPage {
    this.#mustRun();
    const tenant = this.#live(name);
    return tenant === undefined ? { createdAtMs: 0, records: [] } : repairPageOf(tenant, request);
  }

  /** Copies keep the peer's arrival times, so they expire with the originals. Metadata has passed the limits there. */
  async restore(name: string, page: ExemplarPage, owner: Ownership): Promise<void> {
    const { deletedTenants, clock } = this.#deps;
    if (page.records.length === 0) return;
    const isDeleted = (): boolean => page.createdAtMs <= (deletedTenants?.deletedAtMs(name) ?? -1);
    const isErasing = await deletedTenants?.isErasing(name);
    if (isDeleted()) return;
    // The peer drops these within seconds.
    if (isErasing) {
      throw new OpError("unavailable", `a peer still has tenant ${name}, which is being deleted`);
    }
    const log = this.#mustRun();
    log.admit(page.records.reduce((sum, { batch }) => sum + batch.length, 0));
    const tenant = this.#live(name) ?? this.#add(name, page.createdAtMs);
    const exemplars: StoredExemplar[] = [];
    const metadata: StoredMetadata[] = [];
    this.#change(tenant, () => {
      for (const { type, timeMs, batch } of page.records) {
        const storedAtMs = Math.min(timeMs, clock.nowMs());
        const reader = new BatchReader(batch);
        for (const one of type === BATCH_TYPE.exemplars ? reader.exemplars() : []) {
          const { count } = tenant.exemplars;
          if (owner.ownsSeries(one.series)) tenant.exemplars.add(one, storedAtMs);
          if (tenant.exemplars.count > count) exemplars.push({ ...one, storedAtMs });
        }
        for (const one of type === BATCH_TYPE.metadata ? reader.metadata() : []) {
          if (!owner.ownsMetric(one.metricFamily)) continue;
          const entry = tenant.metadata.add(one, storedAtMs, UNLIMITED);
          if (typeof entry === "string") continue;
          if (entry.loggedAtMs <= storedAtMs - this.#metadataRetentionMs / 2) metadata.push(entry);
        }
      }
    });
    if (exemplars.length + metadata.length === 0) return;
    tenant.exemplars.sortByArrival();
    this.#enforceTenantLimit(tenant);
    this.#enforceInstanceLimit();
    const appends = recordsOf(exemplars, metadata).map(({ type, timeMs, batch }) =>
      log.append(tenant, type, timeMs, batch),
    );
    await Promise.all([...appends, log.sync()]);
    for (const entry of metadata) entry.loggedAtMs = entry.seenAtMs;
  }

  // ----------------------------------------------------------------------------------------- tenants

  /** Undefined if the tenant has no data. */
  createdAtMs(name: string): number | undefined {
    return this.#live(name)?.createdAtMs;
  }

  /** Removes the tenant's data if it was deleted. */
  #live(name: string): TenantEntries | undefined {
    const tenant = this.#tenants.get(name);
    const deletedAtMs = this.#deps.deletedTenants?.deletedAtMs(name) ?? -1;
    if (tenant === undefined || tenant.createdAtMs > deletedAtMs) return tenant;
    this.#remove(tenant);
    // An ingester that was cut off from the bucket has mixed new items with the deleted ones.
    const { deletedTenants, onDataLoss, logger } = this.#deps;
    isAfterDeletion(name, this.#pushedAtMs.get(tenant) ?? 0, deletedTenants)
      .then((isLost) => (isLost ? onDataLoss?.() : undefined))
      .catch((err: unknown) => logger.warn({ err, user: name }, "failed to record a loss"));
    return undefined;
  }

  /** A new tenant is dated like a head (docs/internals/formats/deleted-tenants.md). */
  #open(name: string): TenantEntries {
    const tenant =
      this.#live(name) ?? this.#add(name, this.#deps.deletedTenants?.creationTimeMs(name) ?? 0);
    this.#pushedAtMs.set(tenant, this.#deps.clock.nowMs());
    return tenant;
  }

  #add(name: string, createdAtMs: number): TenantEntries {
    const stores = { exemplars: new ExemplarBuffer(), metadata: new MetadataSet() };
    const tenant = { name, createdAtMs, ...stores };
    this.#tenants.set(name, tenant);
    this.#deps.onTenant?.(name, true);
    return tenant;
  }

  #remove(tenant: TenantEntries): void {
    this.#tenants.delete(tenant.name);
    this.#deps.onTenant?.(tenant.name, false);
    this.#count(tenant, -1);
    this.#mustPurge = true;
  }

  /** Also data that came after a deletion was requested, before this process learned of it. */
  async #removeDeleted(): Promise<void> {
    const { deletedTenants } = this.#deps;
    for (const name of [...this.#tenants.keys()]) {
      const tenant = this.#live(name);
      if (tenant === undefined || deletedTenants?.deletedAtMs(name) === undefined) continue;
      const isErasing = await deletedTenants.tryIsErasing(name);
      if (isErasing && this.#tenants.get(name) === tenant) this.#remove(tenant);
    }
    if (this.#mustPurge) void this.maintain();
  }

  /** Keeps the totals right. */
  #change(tenant: TenantEntries, change: () => void): void {
    this.#count(tenant, -1);
    change();
    this.#count(tenant, 1);
  }

  #count({ exemplars, metadata }: TenantEntries, sign: 1 | -1): void {
    this.totals.exemplars += sign * exemplars.count;
    this.totals.exemplarBytes += sign * exemplars.sizeBytes;
    this.totals.metadata += sign * metadata.count;
    this.totals.metadataBytes += sign * metadata.sizeBytes;
  }

  // ------------------------------------------------------------------------------------- maintenance

  /** Applies retention and limits, and writes a checkpoint if one is due. A failure is logged. */
  maintain(): Promise<void> {
    if (this.#state === "stopping") return Promise.resolve();
    this.#maintaining ??= this.#maintain()
      .catch((err: unknown) => {
        const message = "writing a checkpoint of exemplars and metadata failed, trying again later";
        this.#deps.logger.error({ err }, message);
      })
      .finally(() => {
        this.#maintaining = undefined;
      });
    return this.#maintaining;
  }

  *#expireAll(): Work<void> {
    for (const tenant of [...this.#tenants.values()]) {
      for (const _ of this.#expire(tenant)) {
        yield;
        if (this.#live(tenant.name) !== tenant) break;
      }
    }
    while (this.#enforceInstanceLimit()) yield;
  }

  async #maintain(): Promise<void> {
    await this.#slicer.budgetFor("", undefined).run(this.#expireAll());
    const log = must(this.#log, "the WAL is opened first");
    const mustPurge = this.#mustPurge;
    if (!mustPurge && !log.isOverdue && !this.#isCheckpointDue(log)) return;
    this.#mustPurge = false;
    await log.checkpoint(this.#tenants).catch((error: unknown) => {
      this.#mustPurge ||= mustPurge;
      throw error;
    });
  }

  /** Yields before each short step. */
  *#expire(tenant: TenantEntries): Generator<void, void> {
    const { exemplars, metadata } = tenant;
    const nowMs = this.#steadyClock.nowMs();
    const beforeMs = nowMs - (this.#options.exemplarRetentionMs || Infinity);
    const isOld = (): boolean => (exemplars.oldest?.storedAtMs ?? Infinity) < beforeMs;
    do yield;
    while (this.#evict(tenant, "retention", isOld) || this.#enforceTenantLimit(tenant));
    for (const metric of metadata.metrics()) {
      yield;
      this.#change(tenant, () => metadata.expire(metric, nowMs - this.#metadataRetentionMs));
    }
    if (exemplars.count + metadata.count === 0) this.#tenants.delete(tenant.name);
  }

  #isCheckpointDue({ sizeBytes }: ExemplarMetadataLog): boolean {
    const { exemplarBytes, metadataBytes } = this.totals;
    return sizeBytes > Math.max(this.#options.checkpointBytes, 2 * (exemplarBytes + metadataBytes));
  }

  /** The whole limit: after a change of the ring, or with few series, a tenant below it has more than a share here. */
  #enforceTenantLimit(tenant: TenantEntries): boolean {
    const countMax = this.#deps.limits.forTenant(tenant.name).maxGlobalExemplarsPerUser;
    if (countMax < 0) return false;
    return this.#evict(tenant, "tenant_limit", () => tenant.exemplars.count > countMax);
  }

  /** The largest tenant gives way, by a little more than needed so that it is not searched for at each push. */
  #enforceInstanceLimit(): boolean {
    const maxBytes = this.#options.exemplarsMaxBytes || Infinity;
    const excessBytes = this.totals.exemplarBytes - maxBytes;
    if (excessBytes <= 0) return false;
    const largest = this.#tenants
      .values()
      .reduce((a, b) => (b.exemplars.sizeBytes > a.exemplars.sizeBytes ? b : a));
    const { exemplars } = largest;
    const targetBytes = Math.max(0, exemplars.sizeBytes * 0.99 - excessBytes);
    return this.#evict(largest, "instance_limit", () => exemplars.sizeBytes > targetBytes);
  }

  /** One step; false if there was nothing to evict. */
  #evict(tenant: TenantEntries, reason: string, isNeeded: () => boolean): boolean {
    let count = 0;
    this.#change(tenant, () => {
      for (; count < EVICTIONS_PER_STEP && isNeeded(); count++) tenant.exemplars.evictOldest();
    });
    if (count > 0) this.#metrics.evictedExemplars.inc({ reason }, count);
    return count > 0;
  }
}
