/** A distributor's cache of each tenant's series deletions. Only pushes with late timestamps make it read them. */
import { LRUCache } from "lru-cache";
import { maxOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import type { Logger } from "../base/logger.ts";
import { STEP_BACK_MS } from "../blocks/bucket-time.ts";
import { KNOWN_DELETIONS_DEFAULTS } from "../blocks/deletions/known-deletions.ts";
import {
  type DeletionChange,
  misdated,
  type SeriesDeletion,
} from "../blocks/deletions/series-deletions.ts";
import type { Limits } from "../model/limits.ts";

/** Younger samples cause no read of the list, unless a known request reaches them. */
const LATE_MS = 60_000;
/** How long late pushes wait for a read of the list. After that the last known one applies. */
const WAIT_MS = 500;
const TENANTS_MAX = 10_000;

export interface DeletionListsDependencies {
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

export class DeletionLists {
  readonly #deps: DeletionListsDependencies;
  readonly #known = new LRUCache<string, Known>({ max: TENANTS_MAX });

  constructor(deps: DeletionListsDependencies) {
    this.#deps = deps;
  }

  /** A push has to be checked if it has a timestamp up to this one. */
  lateMs(tenant: string): number {
    const reachedMs = this.#known.get(tenant)?.maxTimeMs ?? -Infinity;
    return Math.floor(Math.max(this.#deps.clock.nowMs() - LATE_MS, reachedMs));
  }

  /** The change applies at once, and the next late push reads the list again. */
  learn(tenant: string, { added = [], ended = [] }: DeletionChange): void {
    const kept = (this.#known.get(tenant)?.deletions ?? []).filter(({ id }) => !ended.includes(id));
    // A new entry, so that a read that began before the change cannot overwrite it.
    this.#known.set(tenant, { ...this.#inForce([...kept, ...added]), readAtMs: -Infinity });
  }

  async of(tenant: string, limits: Limits): Promise<readonly SeriesDeletion[]> {
    const { clock } = this.#deps;
    const { refreshPeriodMs, disabledPeriodMs } = KNOWN_DELETIONS_DEFAULTS;
    const known = this.#known.get(tenant) ?? { ...this.#inForce([]), readAtMs: -Infinity };
    const mayChange = limits.adminApiEnabled || known.hasFailed || known.deletions.length > 0;
    if (clock.monotonicMs() - known.readAtMs >= (mayChange ? refreshPeriodMs : disabledPeriodMs)) {
      this.#known.set(tenant, known);
      const reading = this.#read(tenant, known, limits);
      // While the bucket is down, a backlog does not wait for each new attempt.
      if (!known.hasFailed) known.waiting = within(clock, WAIT_MS, reading);
    }
    await known.waiting;
    return known.deletions;
  }

  /** Never rejects: a push does not fail for this. */
  async #read(tenant: string, known: Known, limits: Limits): Promise<void> {
    const { clock, logger, read } = this.#deps;
    known.readAtMs = Infinity;
    try {
      // A closed range opens by itself when the out-of-order window has moved past it.
      const reachMs = clock.nowMs() - limits.outOfOrderTimeWindowMs;
      const all = (await read(tenant)).filter((one) => !one.isClosed || one.maxTimeMs >= reachMs);
      Object.assign(known, this.#inForce(all), { hasFailed: false });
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
