/**
 * An ingester leaves the ring, repair makes up for it, and later an empty disk takes its name. That is no new loss, unless
 * the name had another disk in between that this ring has missed. So the new entry states the period in which it takes the
 * name to have been unused. If an entry from that period turns up, the period becomes a loss (history.ts).
 */
import { type Instance, isMember, lossAtMs } from "../ring/instance.ts";
import { type ReplicaState, stateOf } from "./state.ts";

type UnusedPeriod = ReplicaState["unusedPeriod"];

/** `hasExemplars`: repair has copied those too. */
export function unusedPeriodAfter(
  departed: Instance,
  hasExemplars: boolean,
  nowMs: number,
): UnusedPeriod {
  // Any later run has more progress, whatever its clock.
  const sinceMs = Math.ceil(stateOf(departed).progressMs ?? lossAtMs(departed));
  return { sinceMs, untilMs: Math.floor(nowMs), hasExemplars };
}

/**
 * Every later entry keeps the period, because a flush covers only the disks that were known. `disk`: whether this is the disk of `before`, under
 * the same name. Until a disk has served, each start extends the period.
 */
export function inheritedUnusedPeriod(
  before: Instance | undefined,
  disk: "same" | "empty" | "other",
  nowMs: number,
): UnusedPeriod {
  const { unusedPeriod } = stateOf(before ?? {});
  if (before === undefined || unusedPeriod === undefined) return undefined;
  const isUnused =
    disk === "empty" && isMember(before) && !hasLaterLoss(before, unusedPeriod.untilMs);
  return {
    sinceMs: unusedPeriod.sinceMs,
    untilMs: isUnused ? Math.floor(nowMs) : unusedPeriod.untilMs,
    hasExemplars: (disk === "same" || isUnused) && hasOnlyRepairedLoss(before),
  };
}

/** Whether the entry's only loss is its name's earlier disk, which was repaired with its exemplars and metadata. */
export function hasOnlyRepairedLoss(entry: Instance): boolean {
  const { unusedPeriod } = stateOf(entry);
  return unusedPeriod?.hasExemplars === true && !hasLaterLoss(entry, unusedPeriod.untilMs);
}

/** A restart states the epoch as the time of the loss. */
function hasLaterLoss({ lostDataAtMs, registeredAtMs }: Instance, untilMs: number): boolean {
  const lostMs = Math.ceil(lostDataAtMs);
  return lostMs > untilMs && lostMs !== Math.ceil(registeredAtMs);
}

/** The end of the entry's unused period if `earlier` has run since its start, or is this disk after it has learnt of such a run; otherwise 0. */
export function missedDiskBeforeMs(
  entry: Instance,
  earlier: Pick<Instance, "metadata" | "registeredAtMs">,
): number {
  const [{ unusedPeriod }, { registeredAtMs }] = [stateOf(entry), earlier];
  if (unusedPeriod === undefined) return 0;
  const old = stateOf(earlier);
  // The entry has inherited the period from this one, under whatever epoch.
  if (old.unusedPeriod?.untilMs === unusedPeriod.untilMs) return 0;
  // Earlier releases state no progress, nor does a disk that has not served.
  const { progressMs = old.unusedPeriod === undefined ? registeredAtMs : 0 } = old;
  const isMissed =
    registeredAtMs === entry.registeredAtMs
      ? old.unusedPeriod === undefined
      : progressMs > unusedPeriod.sinceMs;
  return isMissed ? unusedPeriod.untilMs : 0;
}
