/**
 * A ring that was restored with its disks cannot tell by itself that it is old. So each start raises a number in it, but only once the ring
 * has reached the number in the cluster's open record (cluster-record.ts). An old ring thus stays behind, whatever became of its names. Pure.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import type { RingView } from "../ring/ring-view.ts";
import { stateOf } from "./state.ts";
import type { PersistedTokens } from "./token-file.ts";

export function generationOf(entries: Iterable<Instance>): number {
  return Math.max(1, maxOf(Array.from(entries, (one) => stateOf(one).generation ?? 0)));
}

/** The time keeps the numbers of separate rings in order. */
export function nextGeneration(entries: Iterable<Instance>, nowMs: number): number {
  return Math.max(generationOf(entries) + 1, Math.ceil(nowMs));
}

/** Those drop the number, so a ring or disk that they ran last is taken for current. */
export function isOfEarlierRelease(entry: Instance): boolean {
  return entry.hasData && stateOf(entry).generation === undefined;
}

export function generationAtStart(
  ring: RingDescriptor,
  file: PersistedTokens | undefined,
  nowMs: number,
): number {
  const isDropped =
    (file !== undefined && file.tokens.length > 0 && file.walId === undefined) ||
    ring.values().some(isOfEarlierRelease);
  return Math.max(
    generationOf(ring.values()),
    file?.generation ?? 0,
    isDropped ? Math.ceil(nowMs) : 0,
  );
}

/** The latest that a write quorum has reached, so that no tolerated loss of disks takes the ring behind it. */
export function quorumGeneration(view: RingView): number {
  const latestFirst = view.members.toSorted(
    (left, right) => generationOf([right.instance]) - generationOf([left.instance]),
  );
  const last = latestFirst.find(
    (_, at) => view.countUnits(latestFirst.slice(0, at + 1)) >= view.minSuccess,
  );
  return generationOf(last ? [last.instance] : []);
}
