/** Sends a request to all ingesters of a ring, without hedging or caching. */
import type { Clock } from "../../../base/clock.ts";
import { nonMemberWarnings, planReads, type ReadPlan } from "../../../replication/completeness.ts";
import { type CatchUp, readIngestersOnly } from "../../../replication/read.ts";
import {
  type Loss,
  localTimeMs,
  type Member,
  type RingView,
  servesReads,
  takesWrites,
} from "../../../ring/ring-view.ts";

const STRAGGLER_WAIT_MS = 3000;

export interface IngesterRing {
  /** The whole ring, or the shard that a tenant is written to. */
  readonly view: (tenant?: string) => RingView;
  readonly clock: Clock;
  /** Start of the ingesters' retention. Absent: losses of any age cause a warning. */
  readonly retainedSinceMs?: (() => number) | undefined;
  /** Repaired ones too. */
  readonly losses?: () => readonly Loss[];
  readonly catchUpWith?: CatchUp;
}

export interface IngesterResults<Result> {
  readonly results: readonly Result[];
  /** Average number of results that contain a series. No tenant: over the whole ring. */
  readonly copies: (tenant?: string) => number;
  /** Why sums are estimates: an ingester did not respond, or a query would warn. */
  readonly warnings: readonly string[];
}

/** Tolerates as many failures as a query does; with more, some series would be missing. */
export async function queryAllIngesters<Result>(
  ring: IngesterRing,
  call: (member: Member, signal: AbortSignal) => Promise<Result>,
  signal?: AbortSignal,
): Promise<IngesterResults<Result>> {
  const sinceMs = ring.retainedSinceMs?.() ?? 0;
  const plan = (): ReadPlan => {
    const strict = planReads(ring.view(), sinceMs);
    // A ring that is too small for writes still has figures to show.
    return strict.missing.length === 0 ? { ...strict, fault: undefined } : strict;
  };
  const deps = { ...ring, stragglerWaitMs: STRAGGLER_WAIT_MS };
  const {
    results,
    absent,
    stale,
    incomplete,
    plan: used,
  } = await readIngestersOnly({ plan, call, signal }, deps);
  const view = ring.view();
  const { replicationFactor } = view.options;
  const answered = new Set(results.keys().map(({ instance }) => instance.id));
  const copies = Math.max(1, Math.min(replicationFactor, results.size));
  const losses = (ring.losses?.() ?? []).filter(
    ({ id, lostDataAtMs }) => localTimeMs(view, id, lostDataAtMs) > sinceMs,
  );
  return {
    results: [...results.values()],
    copies: (tenant) => (absent === undefined ? copies : copiesAmong(ring.view(tenant), answered)),
    warnings: [
      absent && `these figures are estimates, not every ingester responded - ${absent}`,
      stale,
      results.size > 0 ? planReads(view, sinceMs).fault : undefined,
      incomplete ?? miscount(used, losses, replicationFactor),
      ...nonMemberWarnings(view.members, sinceMs),
    ].filter((warning) => warning !== undefined),
  };
}

/**
 * Sums are divided by the replication factor, which is wrong if series have fewer or more copies. Repair does not end that: it
 * writes blocks, and only heads are counted.
 */
function miscount(
  { ask, missing, gaps }: ReadPlan,
  losses: readonly Loss[],
  replicationFactor: number,
): string | undefined {
  const idsOf = (some: readonly { id: string }[]): Set<string> => new Set(some.map(({ id }) => id));
  const lost = idsOf(gaps.filter(({ cause }) => cause === "lost"));
  if (lost.size > 0) {
    return `these figures are estimates and may be too low: the data that ${[...lost].join(", ")} lost has not been repaired`;
  }
  // Otherwise one ingester has every series, and no count is below its own.
  const holders = idsOf([
    ...[...ask, ...missing].map(({ instance }) => instance),
    ...gaps,
    ...losses,
  ]);
  if (holders.size <= replicationFactor) return undefined;
  const idle = ask.filter((member) => !takesWrites(member)).map(({ instance }) => instance);
  const odd = idsOf([...gaps, ...idle]);
  if (odd.size === 0) {
    return losses.length === 0
      ? undefined
      : `these figures are estimates and may be too low: repair has restored the samples of ${[...idsOf(losses)].join(", ")}, but its series count in full only once they are pushed again`;
  }
  return `these figures are estimates: the series of ${[...odd].join(", ")} may have fewer or more copies than others, because of a gap that has not been repaired or because they are written elsewhere now`;
}

/** Series of an unhealthy ingester have moved to others; those of a failed call have not. */
function copiesAmong(shard: RingView, answered: ReadonlySet<string>): number {
  const live = shard.members.filter(servesReads);
  const heard = live.filter(({ instance }) => answered.has(instance.id));
  const copies = Math.min(shard.options.replicationFactor, shard.countUnits(live));
  return Math.max(1, (copies * heard.length) / Math.max(1, live.length));
}
