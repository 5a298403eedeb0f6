/**
 * Finds the tenants whose series have a label of an HA pair, by what their reads return. Deduplication needs wider reads and no shards,
 * so the other tenants are spared it. A result does not depend on what is remembered here: a read that finds such a label is repeated.
 */
import { Buffer } from "node:buffer";
import type { Clock } from "../base/clock.ts";
import { sparseLru } from "../base/sparse-lru.ts";
import { compareText } from "../base/text-order.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import { allReplicaLabels, PAIR_LABELS } from "../model/replica-labels.ts";
import type { SelectorPlan } from "../promql/plan/reads.ts";
import { tenantsOf } from "../query/tenants.ts";
import type { SeriesLabels } from "../storage/encoded-series.ts";

const TENANTS_MAX = 100_000;
const REMEMBERED_MS = 10 * 60_000;
const PAIR_NAMES = PAIR_LABELS.map((name) => Buffer.from(name));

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
function hasPairLabel({ symbolBytes, symbolOffsets }: SeriesLabels): boolean {
  const text = Buffer.from(symbolBytes.buffer, symbolBytes.byteOffset, symbolBytes.length);
  return PAIR_NAMES.some((name) => {
    if (!text.includes(name)) return false;
    return symbolOffsets.some(
      (at, symbol) =>
        symbolOffsets[symbol + 1] === at + name.length &&
        name.compare(text, at, at + name.length) === 0,
    );
  });
}
