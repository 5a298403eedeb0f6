/**
 * Finds the tenants whose series have a label of an HA pair, by what their reads return. Deduplication needs wider reads and no shards,
 * so the other tenants are spared it. A result does not depend on what is remembered here: a read that finds such a label is repeated.
 */
import type { Clock } from "../base/clock.ts";
import { sparseLru } from "../base/sparse-lru.ts";
import { compareText } from "../base/text-order.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import { allReplicaLabels, PAIR_LABELS } from "../model/replica-labels.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import { tenantsOf } from "../query/tenants.ts";
import type { SeriesLabels } from "../storage/encoded-series.ts";
import { symbolsOfText } from "../storage/hidden-parts.ts";

const TENANTS_MAX = 100_000;
const REMEMBERED_MS = 10 * 60_000;

export class PairTenants implements LimitsSource {
  readonly #source: LimitsSource;
  readonly #clock: Clock;
  /** When a read last returned such a label. */
  readonly #seenMs = sparseLru<number>(TENANTS_MAX);

  constructor(source: LimitsSource, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  get version(): number {
    return this.#source.version;
  }

  forTenant(tenant: string): Limits {
    const limits = this.#source.forTenant(tenant);
    const seenMs = this.#seenMs.get(tenant);
    if (seenMs === undefined || this.#clock.monotonicMs() - seenMs > REMEMBERED_MS) return limits;
    return { ...limits, queryReplicaLabels: allReplicaLabels(limits) };
  }

  /** `tenant` may name several. */
  note(tenant: string, sets: readonly SeriesLabels[]): void {
    if (!sets.some(hasPairLabel)) return;
    for (const one of tenantsOf(tenant)) this.#seenMs.set(one, this.#clock.monotonicMs());
  }
}

/** A read that leaves labels out must still show those of a pair. */
export function withPairLabels(selector: SelectorPlan): SelectorPlan {
  const { labelsWanted } = selector;
  if (labelsWanted === undefined) return selector;
  return {
    ...selector,
    labelsWanted: [...new Set([...labelsWanted, ...PAIR_LABELS])].sort(compareText),
  };
}

/** A value with the same text counts too, which only costs time. */
function hasPairLabel(set: SeriesLabels): boolean {
  return PAIR_LABELS.some((name) => symbolsOfText(set, name).length > 0);
}
