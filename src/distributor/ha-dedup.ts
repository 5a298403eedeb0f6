/** The step of a push that leaves out what replicas send that are not elected, with its counts and its housekeeping. */
import { HA_PAIR_REFUSED, type HaPair } from "../kernel/host/ha-pairs.ts";
import type { IntakeKernel } from "../kernel/host/intake.ts";
import type { WriteBatch } from "../write/batch.ts";
import { electedRows } from "./ha-tracker/elected-rows.ts";
import { type RowGroup, rowGroups } from "./ha-tracker/failover-rows.ts";
import type { HaTracker, HaVerdict } from "./ha-tracker/ha-tracker.ts";
import { haPairsMax } from "./intake-limits.ts";
import { addTo } from "./metrics.ts";
import type { DecodedPush, Intake, KeptRows } from "./push-result.ts";
import type { TenantState, Tenants } from "./tenants.ts";

/** A tenant's series are checked once more after that: not more often than what a pair needs to be forgotten. */
const CLEANUPS_PER_NEW_PAIRS = 30;

const ALL_ROWS: readonly RowGroup[] = [{ kept: undefined, isFailover: false }];

export interface Replica {
  readonly name: string;
  readonly isStandby: boolean;
}

export class HaDedup {
  readonly #tracker: HaTracker | undefined;
  readonly #kernel: IntakeKernel;
  #cleanups = 0;

  /** Without a tracker all rows are kept. */
  constructor(tracker: HaTracker | undefined, kernel: IntakeKernel) {
    this.#tracker = tracker;
    this.#kernel = kernel;
  }

  elect(state: TenantState, { tenant, limits, batch: rows, report }: DecodedPush): KeptRows {
    const { ha, extras } = report;
    const tracker = this.#tracker;
    if (ha === undefined || tracker === undefined) {
      return {
        kept: undefined,
        groups: ALL_ROWS,
        samples: rows.timestampsMs.length,
        refusedSamples: 0,
        refusedHistograms: 0,
        extras,
        dedupedExemplars: 0,
        refusedExemplars: 0,
      };
    }
    const overlapEndsMs = new Map<HaPair, number>();
    const { pairs } = ha;
    const verdicts = new Map<HaPair, HaVerdict>();
    const decide = (pair: HaPair): HaVerdict => {
      const verdict = verdicts.get(pair) ?? tracker.decide(tenant, pair, limits);
      verdicts.set(pair, verdict);
      return verdict;
    };
    const verdictOf = (number: number): HaVerdict => {
      const pair = pairs[number - 1];
      if (pair !== undefined) return decide(pair);
      return number === HA_PAIR_REFUSED ? "too-many-clusters" : "accept";
    };
    const latestMs = report.latestTimeMs ?? 0;
    const senders: HaPair[] = [];
    let ahead: HaPair | undefined;
    const elected = electedRows(rows, ha, (pair, firstMs) => {
      const verdict = decide(pair);
      if (verdict === "drop" && tracker.isAhead(tenant, pair.cluster, latestMs, limits))
        ahead = pair;
      if (verdict !== "accept") return verdict;
      senders.push(pair);
      tracker.reached(tenant, pair, firstMs);
      const endMs = tracker.accepted(tenant, pair.cluster, latestMs);
      if (endMs !== undefined) overlapEndsMs.set(pair, endMs);
      return verdict;
    });
    const { kept, keptSamples, deduped, refusedSamples, nonHaSamples } = elected;
    const { counts } = state;
    counts.nonHaSamples += nonHaSamples;
    // A retry of a mixed request would also hold up the elected replica.
    if (keptSamples + refusedSamples > 0) ahead = undefined;
    for (const [cluster, samples] of ahead ? [] : deduped)
      addTo(counts.dedupedSamples, cluster, samples);
    // Replica names change with each rollout: old ones must go before a new one is refused.
    if (2 * ha.pairs.length > haPairsMax(limits)) state.hasTooManyPairs = true;
    if (refusedSamples > 0) {
      state.hasTooManyPairs = true;
      addTo(counts.discardedSamples, "too_many_ha_clusters", refusedSamples);
    }
    const groups = rowGroups(rows, ha, kept, overlapEndsMs);
    const exemplars = Object.groupBy(extras?.exemplars ?? [], (one) => verdictOf(one.haNumber));
    const refusedExemplars = exemplars["too-many-clusters"]?.length ?? 0;
    if (refusedExemplars > 0) {
      addTo(counts.discardedExemplars, "too_many_ha_clusters", refusedExemplars);
    }
    return {
      kept,
      groups,
      samples: keptSamples,
      refusedSamples,
      refusedHistograms:
        refusedSamples === 0 ? 0 : refusedHistogramsOf(rows, ha.numbers, verdictOf),
      extras: extras && { ...extras, exemplars: exemplars.accept ?? [] },
      refusedExemplars,
      dedupedExemplars: exemplars.drop?.length ?? 0,
      elected: senders,
      ahead,
    };
  }

  /** The sender will not repeat this push. */
  noteDelivered({ tenant, report, elected }: Intake): void {
    for (const pair of elected ?? [])
      this.#tracker?.reached(tenant, pair, report.latestTimeMs ?? 0);
  }

  /** By row, for those of HA pairs. Nothing is counted. */
  replicasOf({ tenant, limits, report: { ha } }: DecodedPush): Map<number, Replica> {
    const byRow = new Map<number, Replica>();
    const byPair = new Map<HaPair, Replica>();
    ha?.numbers.forEach((number, row) => {
      const pair = ha.pairs[number - 1];
      if (pair === undefined) return;
      const replica = byPair.get(pair) ?? {
        name: pair.replica,
        isStandby: this.#tracker?.decide(tenant, pair, limits) === "drop",
      };
      byPair.set(pair, replica);
      byRow.set(row, replica);
    });
    return byRow;
  }

  /** Once a minute: counts of clusters that are followed no more go, and pairs, where they have become too many over time. */
  cleanUp(tenants: Tenants): void {
    this.#cleanups++;
    for (const [tenant, state] of tenants.all) {
      const { dedupedSamples } = state.counts;
      for (const cluster of dedupedSamples.keys()) {
        if (this.#tracker?.follows(tenant, cluster) !== true) dedupedSamples.delete(cluster);
      }
      if (!state.hasTooManyPairs || this.#cleanups % CLEANUPS_PER_NEW_PAIRS !== 0) continue;
      state.hasTooManyPairs = false;
      this.#kernel.forgetTenant(tenant);
    }
  }
}

function refusedHistogramsOf(
  { histograms, sampleOffsets }: WriteBatch,
  numbers: Uint32Array,
  verdictOf: (number: number) => HaVerdict,
): number {
  let count = 0;
  numbers.forEach((number, row) => {
    if (histograms === undefined || verdictOf(number) !== "too-many-clusters") return;
    for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++) {
      if (histograms.offsets[at] !== histograms.offsets[at + 1]) count++;
    }
  });
  return count;
}
