/** Bounds the `user` label of the read path's metrics, because any name can be queried. */
import type { Counter, LabelValues, Registry } from "prom-client";
import type { FastHistogram, HistogramSeries } from "../http/fast-histogram.ts";
import { isFederated, shownTenant } from "./tenants.ts";

/** Names with a label of their own whose queries have found no series. */
export const EMPTY_TENANTS_MAX = 1000;
/** The label of further ones. It is no valid tenant name. */
export const OTHER_TENANTS = "<other>";
/** A tenant without a query from one sweep to the next loses its series. */
export const SWEEP_PERIOD_MS: number = 15 * 60_000;

type Labels<Name extends string> = LabelValues<Name> & { readonly user: string };

export interface TenantCounter<Name extends string = "user"> {
  inc(labels: Labels<Name>, value?: number): void;
}

export interface TenantHistogram {
  observe(labels: Labels<"user">, value: number): void;
}

interface Known {
  hasData: boolean;
  isActive: boolean;
}

const BY_REGISTRY = new WeakMap<Registry, TenantLabels>();

/** All components of a process share them. */
export function tenantLabels(registry: Registry): TenantLabels {
  const labels = BY_REGISTRY.get(registry) ?? new TenantLabels();
  BY_REGISTRY.set(registry, labels);
  return labels;
}

export class TenantLabels {
  readonly #known = new Map<string, Known>();
  readonly #counters: Counter[] = [];
  readonly #histograms: Map<string, HistogramSeries>[] = [];
  #emptyCount = 0;

  counter<Name extends string>(counter: Counter<Name>): TenantCounter<Name> {
    this.#counters.push(counter);
    return { inc: (labels, value) => counter.inc(this.#bounded(labels), value) };
  }

  histogram(histogram: FastHistogram<"user">): TenantHistogram {
    const byUser = new Map<string, HistogramSeries>();
    this.#histograms.push(byUser);
    const seriesOf = (user: string): HistogramSeries => histogram.series({ user });
    return {
      observe: (labels, value) =>
        byUser.getOrInsertComputed(this.#bounded(labels).user, seriesOf).observe(value),
    };
  }

  /** A tenant with data always has its own label. Combinations of tenants are too many for that. */
  noteFetched(name: string, seriesCount: number): void {
    const tenant = shownTenant(name);
    if (seriesCount === 0 || isFederated(tenant)) return;
    const known = this.#known.get(tenant);
    if (known?.hasData === true) return;
    if (known !== undefined) this.#emptyCount--;
    this.#known.set(tenant, { hasData: true, isActive: true });
  }

  /** Call every SWEEP_PERIOD_MS. */
  async sweep(): Promise<void> {
    const sizeBefore = this.#known.size;
    for (const [tenant, known] of this.#known) {
      if (!known.isActive) {
        this.#known.delete(tenant);
        if (!known.hasData) this.#emptyCount--;
      }
      known.isActive = false;
    }
    if (this.#known.size === sizeBefore) return;
    const isGone = (user: string): boolean => user !== OTHER_TENANTS && !this.#known.has(user);
    for (const byUser of this.#histograms)
      for (const [user, series] of byUser) if (isGone(user) && byUser.delete(user)) series.remove();
    for (const counter of this.#counters) {
      for (const { labels } of (await counter.get()).values)
        if (isGone(String(labels["user"]))) counter.remove(labels);
    }
  }

  #bounded<Given extends { readonly user: string }>(given: Given): Given {
    const labels = isFederated(given.user) ? { ...given, user: shownTenant(given.user) } : given;
    const known = this.#known.get(labels.user);
    if (known !== undefined) {
      known.isActive = true;
      return labels;
    }
    if (this.#emptyCount >= EMPTY_TENANTS_MAX) return { ...labels, user: OTHER_TENANTS };
    this.#known.set(labels.user, { hasData: false, isActive: true });
    this.#emptyCount++;
    return labels;
  }
}
