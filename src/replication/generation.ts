/**
 * A ring that was restored with its disks cannot tell by itself that it is old. So each start raises a number in it, but only once the ring
 * has reached the number in the cluster's record (ring-check.ts). An old ring thus stays behind, whatever became of its names. Pure.
 */
import { maxOf } from "../base/arrays.ts";
import type { Instance } from "../ring/instance.ts";
import type { Member, RingView } from "../ring/ring-view.ts";
import { stateOf } from "./state.ts";
import type { PersistedTokens } from "./token-file.ts";

/** For the record of that epoch. A ring that was founded later, as on empty disks, was never checked against it. */
export function generationOf(entries: readonly Instance[], epochMs: number): number {
  const checked = entries
    .map(stateOf)
    .filter(({ clusterEpochMs = 0 }) => clusterEpochMs <= epochMs);
  return Math.max(1, maxOf(checked.map(({ generation = 0 }) => generation)));
}

/** Undefined: an earlier release has dropped it. */
export function generationAtStart(
  earlier: Instance | undefined,
  file: PersistedTokens | undefined,
  clusterEpochMs: number | undefined,
): number | undefined {
  const known = Math.max(stateOf(earlier ?? {}).generation ?? 0, file?.generation ?? 0);
  // It may be that of another cluster's record.
  if (known > 0 && stateOf(earlier ?? {}).clusterEpochMs !== clusterEpochMs) return 1;
  return known || ((earlier ?? file) === undefined ? 1 : undefined);
}

/** Whether earlier releases may have dropped it from all who had reached the record's. */
export function isGenerationDropped(view: RingView): boolean {
  const holders = view.members.filter(({ instance }) => instance.hasData);
  const lacking = holders.filter(({ instance }) => stateOf(instance).generation === undefined);
  return (
    lacking.length > 0 &&
    (lacking.length === holders.length || view.countUnits(lacking) >= view.minSuccess)
  );
}

/** The latest that a write quorum has reached, so that no tolerated loss of disks takes the ring behind it. */
export function quorumGeneration(view: RingView, epochMs: number): number {
  const of = ({ instance }: Member): number => generationOf([instance], epochMs);
  const latestFirst = view.members.toSorted((left, right) => of(right) - of(left));
  const last = latestFirst.find(
    (_, at) => view.countUnits(latestFirst.slice(0, at + 1)) >= view.minSuccess,
  );
  return last === undefined ? 1 : of(last);
}
