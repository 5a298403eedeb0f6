/**
 * A read unit is a zone with zone-aware replication, otherwise an instance. Units with a missing
 * member are skipped, except while there are under-replicated samples, of which any member may
 * hold the last copy.
 */
import { maxOf } from "../base/arrays.ts";
import type { Member } from "../ring/ring-view.ts";
import { type ReadPlan, unitOf } from "./completeness.ts";

export interface ReadUnit {
  readonly members: readonly Member[];
}

export interface UnitPreferences {
  /** A unit with a local member goes first, unless it is slow. */
  readonly isLocal: (member: Member) => boolean;
  readonly expectedMs: (instanceId: string) => number;
  /** Expected latency from which a unit counts as slow. */
  readonly slowMs: number;
}

/** The local unit first, then by the expected latency of the slowest member. */
export function readUnits(
  plan: ReadPlan,
  { isLocal, expectedMs, slowMs }: UnitPreferences,
): readonly ReadUnit[] {
  const nameOf = ({ instance }: Member): string => unitOf(plan, instance);
  const incomplete = new Set(plan.underReplicated.length > 0 ? [] : plan.missing.map(nameOf));
  const complete = plan.ask.filter((member) => !incomplete.has(nameOf(member)));
  return [...Map.groupBy(complete, nameOf).values()]
    .map((members) => {
      const slowestMs = maxOf(members.map(({ instance }) => expectedMs(instance.id)));
      return { members, slowestMs, isFirst: slowestMs < slowMs && members.some(isLocal) };
    })
    .sort(
      (left, right) =>
        Number(right.isFirst) - Number(left.isFirst) || left.slowestMs - right.slowestMs,
    );
}
