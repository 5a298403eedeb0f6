/**
 * How many series a tenant's head may hold. After a ring or shard change, a head keeps series that are now written elsewhere until
 * its next compaction. Those do not count towards the tenant's limit.
 *
 * Owned series are counted only when a push with new series would otherwise pass the limit. The count holds until the ring changes
 * or series are removed.
 */

import type { Clock } from "../base/clock.ts";
import { pause } from "../base/time-slicer.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { RingView, WriteSet } from "../ring/ring-view.ts";
import { TOKEN_SPACE } from "../ring/token-table.ts";
import type { PushFrameHeader } from "../wire/push-frame.ts";
import type { IngesterInstanceLimits } from "./options.ts";
import type { Tenant } from "./tenants.ts";

export interface SeriesLimitDependencies {
  readonly clock: Clock;
  readonly limits: LimitsSource;
  /** This ingester's part of a tenant's series limit, if all hold equally many; absent: all of it. 0 is no limit. */
  readonly seriesMax?: (tenant: string) => number;
  /** Absent: the ingester owns every series. */
  readonly ring?: {
    readonly instanceId: string;
    /** The shard that the tenant is written to: the same object until it changes. */
    readonly shard: (tenant: string) => RingView;
  };
  /** Read at every push. */
  readonly instanceLimits: () => IngesterInstanceLimits;
}

interface Count {
  readonly shard: RingView;
  /** Part of the keys that are written to this ingester. */
  readonly share: number;
  readonly unowned: number;
  /** Series in the head less those that pushes ever created. It changes when some are removed. */
  readonly balance: number;
}

/** Ranges of the ring that are looked up without a pause. */
const SLICE_RANGES = 4096;

export class SeriesLimit {
  readonly #deps: SeriesLimitDependencies;
  readonly #counts = new WeakMap<Tenant, Count>();
  readonly #created = new WeakMap<Tenant, number>();
  readonly #underWay = new WeakMap<Tenant, Promise<void>>();

  constructor(deps: SeriesLimitDependencies) {
    this.#deps = deps;
  }

  /** The tenant's limit, or what the instance with its `instanceSeries` has left if that is less. 0 is no limit. */
  headMax(tenant: Tenant, instanceSeries: number): number {
    const { maxSeries } = this.#deps.instanceLimits();
    const countedMax = this.#tenantMax(tenant);
    const { seriesCount, countedSeries } = tenant.head.stats;
    const own = countedMax && countedMax + seriesCount - countedSeries;
    if (maxSeries === 0) return own;
    const left = Math.max(0, maxSeries - instanceSeries) + seriesCount;
    // 0 would mean no limit; one series more than none does no harm.
    return Math.max(1, own === 0 ? left : Math.min(own, left));
  }

  /** The count that this push has to wait for, if any. It works in slices, so other pushes go on. */
  countFor(tenant: Tenant, push: PushFrameHeader): Promise<void> | undefined {
    // Only a push with labels can create series.
    if (push.labelBytes === 0 || this.#deps.ring === undefined) return undefined;
    const even = this.#evenMax(tenant);
    if (even === 0 || tenant.head.seriesCount + push.seriesCount <= even) return undefined;
    const shard = this.#deps.ring.shard(tenant.name);
    const last = this.#counts.get(tenant);
    if (last?.shard === shard && last.balance === this.#balance(tenant)) return undefined;
    if (this.#isIn(shard.onlyWriteSet)) {
      this.#counts.delete(tenant);
      return undefined;
    }
    const counting =
      this.#underWay.get(tenant) ??
      this.#count(tenant, shard).finally(() => this.#underWay.delete(tenant));
    this.#underWay.set(tenant, counting);
    return counting;
  }

  /** Series that pushes create are owned: distributors sent them here. */
  noteCreated(tenant: Tenant, series: number): void {
    if (series > 0) this.#created.set(tenant, (this.#created.get(tenant) ?? 0) + series);
  }

  #tenantMax(tenant: Tenant): number {
    const even = this.#evenMax(tenant);
    const count = this.#counts.get(tenant);
    if (even === 0 || count === undefined) return even;
    // With zones of different sizes, some ingesters get more than an even share.
    return Math.max(even, Math.round(this.#globalMax(tenant) * count.share)) + count.unowned;
  }

  #evenMax(tenant: Tenant): number {
    return this.#deps.seriesMax?.(tenant.name) ?? this.#globalMax(tenant);
  }

  #globalMax({ name }: Tenant): number {
    return this.#deps.limits.forTenant(name).maxGlobalSeriesPerUser;
  }

  #balance(tenant: Tenant): number {
    return tenant.head.seriesCount - (this.#created.get(tenant) ?? 0);
  }

  async #count(tenant: Tenant, shard: RingView): Promise<void> {
    const balance = this.#balance(tenant);
    const { table } = shard;
    const isOwned = new Uint8Array(table.tokens.length);
    let ownedKeys = 0;
    for (let range = 0; range < isOwned.length; range++) {
      if (range > 0 && range % SLICE_RANGES === 0) await pause(this.#deps.clock);
      if (!this.#isIn(shard.writeSetOfRange(range))) continue;
      isOwned[range] = 1;
      ownedKeys += table.rangeSize(range);
    }
    let unowned = 0;
    let slices = 0;
    for (const tokens of tenant.head.ringTokens(tenant.name)) {
      for (const token of tokens) if (isOwned[table.rangeOf(token)] !== 1) unowned++;
      if (slices++ > 0) await pause(this.#deps.clock);
    }
    this.#counts.set(tenant, { shard, share: ownedKeys / TOKEN_SPACE, unowned, balance });
  }

  #isIn(set: WriteSet | undefined): boolean {
    return (
      set?.members.some(({ instance }) => instance.id === this.#deps.ring?.instanceId) ?? false
    );
  }
}
