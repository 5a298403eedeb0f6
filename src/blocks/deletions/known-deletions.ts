/**
 * What a process knows of the deletions of its tenants. A deletion is known here at once if it was asked for here, and elsewhere within
 * `staleMaxMs`, since no query uses older knowledge while the bucket answers.
 */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Limits } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { readDeletionList } from "./deletions-store.ts";
import { SeriesCuts } from "./series-cuts.ts";
import { lastOf, type SeriesDeletion } from "./series-deletions.ts";

export interface KnownDeletionsOptions {
  /** Asked for by a query, knowledge older than this is renewed while the query goes on. */
  readonly refreshPeriodMs: number;
  /** Knowledge older than this is renewed before the query goes on. */
  readonly staleMaxMs: number;
  /** In place of both, for tenants that may not delete: they have deletions only from when they might. */
  readonly disabledPeriodMs: number;
}

export const KNOWN_DELETIONS_DEFAULTS: KnownDeletionsOptions = {
  refreshPeriodMs: 5_000,
  staleMaxMs: 15_000,
  disabledPeriodMs: 5 * 60_000,
};

export interface KnownDeletionsDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: { forTenant(tenant: string): Limits };
}

interface Entry {
  cuts: SeriesCuts;
  lastRequestedAtMs: number;
  readAtMs: number;
  reading: Promise<void> | undefined;
}

/** Tenants that were not asked for since their knowledge went stale are forgotten when there are more than this. */
const TENANTS_KEPT = 1000;

export class KnownDeletions {
  readonly #options: KnownDeletionsOptions;
  readonly #deps: KnownDeletionsDependencies;
  readonly #entries = new Map<string, Entry>();

  constructor(options: KnownDeletionsOptions, deps: KnownDeletionsDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Never rejects: while the bucket is down, what was known last holds. */
  async of(tenant: string): Promise<SeriesCuts> {
    return (await this.#current(tenant)).cuts;
  }

  /** When the tenant asked for a deletion last, carried out or not; 0: never. As `of`. */
  async lastRequestedAtMs(tenant: string): Promise<number> {
    return (await this.#current(tenant)).lastRequestedAtMs;
  }

  async #current(tenant: string): Promise<Entry> {
    const { clock, limits } = this.#deps;
    const isEnabled = limits.forTenant(tenant).adminApiEnabled;
    const { refreshPeriodMs, staleMaxMs, disabledPeriodMs } = this.#options;
    const entry = this.#entryOf(tenant);
    const ageMs = clock.monotonicMs() - entry.readAtMs;
    if (ageMs >= (isEnabled ? refreshPeriodMs : disabledPeriodMs)) {
      entry.reading ??= this.#read(tenant, entry).finally(() => {
        entry.reading = undefined;
      });
    }
    if (ageMs >= (isEnabled ? staleMaxMs : disabledPeriodMs)) await entry.reading;
    return entry;
  }

  /** Somebody has just changed them here. */
  learn(tenant: string, deletions: readonly SeriesDeletion[]): void {
    const entry = this.#entryOf(tenant);
    entry.cuts = new SeriesCuts(deletions);
    entry.lastRequestedAtMs = lastOf(deletions, entry.lastRequestedAtMs);
    entry.readAtMs = this.#deps.clock.monotonicMs();
  }

  #entryOf(tenant: string): Entry {
    let entry = this.#entries.get(tenant);
    if (entry === undefined) {
      if (this.#entries.size >= TENANTS_KEPT) this.#forgetStale();
      entry = {
        cuts: new SeriesCuts([]),
        lastRequestedAtMs: 0,
        readAtMs: Number.NEGATIVE_INFINITY,
        reading: undefined,
      };
      this.#entries.set(tenant, entry);
    }
    return entry;
  }

  #forgetStale(): void {
    const beforeMs = this.#deps.clock.monotonicMs() - this.#options.disabledPeriodMs;
    for (const [tenant, { readAtMs, reading }] of this.#entries) {
      if (readAtMs < beforeMs && reading === undefined) this.#entries.delete(tenant);
    }
  }

  async #read(tenant: string, entry: Entry): Promise<void> {
    const { bucket, clock, logger } = this.#deps;
    const beganAtMs = clock.monotonicMs();
    try {
      const { deletions, lastRequestedAtMs } = await readDeletionList(bucket, tenant);
      // Somebody may have deleted here meanwhile.
      if (entry.readAtMs > beganAtMs) return;
      entry.cuts = new SeriesCuts(deletions);
      entry.lastRequestedAtMs = lastRequestedAtMs;
    } catch (error) {
      logger.warn({ user: tenant, err: error }, "failed to read the tenant's series deletions");
    }
    entry.readAtMs = Math.max(entry.readAtMs, beganAtMs);
  }
}
