/**
 * An empty disk under the name of a repaired departure has lost nothing, unless the name had another disk in between that the
 * ring has missed. So its entry states that time as a vacancy, and any run that turns up in it makes it a loss (history.ts). Pure.
 */
import { type Instance, isMember, lossAtMs } from "../ring/instance.ts";
import { type ReplicaState, stateOf } from "./state.ts";

type Vacancy = ReplicaState["vacancy"];

/** `hasExemplars`: repair has copied those too. */
export function vacancyAfter(departed: Instance, hasExemplars: boolean, nowMs: number): Vacancy {
  // Any later run has more progress, whatever its clock.
  const sinceMs = Math.ceil(stateOf(departed).progressMs ?? lossAtMs(departed));
  return { sinceMs, untilMs: Math.floor(nowMs), hasExemplars };
}

/**
 * Every later entry keeps it, because a flush covers only the disks that were known. `disk`: whether it is that of `before`, under
 * the same name. Until a disk has served, each start extends the vacancy.
 */
export function inheritedVacancy(
  before: Instance | undefined,
  disk: "same" | "empty" | "other",
  nowMs: number,
): Vacancy {
  const { vacancy } = stateOf(before ?? {});
  if (before === undefined || vacancy === undefined) return undefined;
  const isUnused = disk === "empty" && isMember(before) && !hasLaterLoss(before, vacancy.untilMs);
  return {
    sinceMs: vacancy.sinceMs,
    untilMs: isUnused ? Math.floor(nowMs) : vacancy.untilMs,
    hasExemplars: (disk === "same" || isUnused) && isNominalLoss(before),
  };
}

/** For `Loss.isNominal`. */
export function isNominalLoss(entry: Instance): boolean {
  const { vacancy } = stateOf(entry);
  return vacancy?.hasExemplars === true && !hasLaterLoss(entry, vacancy.untilMs);
}

/** A restart states the epoch as the time of the loss. */
function hasLaterLoss({ lostDataAtMs, registeredAtMs }: Instance, untilMs: number): boolean {
  const lostMs = Math.ceil(lostDataAtMs);
  return lostMs > untilMs && lostMs !== Math.ceil(registeredAtMs);
}

/** The end of the entry's vacancy if `earlier` has run since its start, or is this disk after it has learnt of such a run; otherwise 0. */
export function missedDiskBeforeMs(
  entry: Instance,
  earlier: Pick<Instance, "metadata" | "registeredAtMs">,
): number {
  const [{ vacancy }, { registeredAtMs }] = [stateOf(entry), earlier];
  if (vacancy === undefined) return 0;
  const old = stateOf(earlier);
  // The entry has inherited it, under whatever epoch.
  if (old.vacancy?.untilMs === vacancy.untilMs) return 0;
  // Earlier releases state no progress, nor does a disk that has not served.
  const { progressMs = old.vacancy === undefined ? registeredAtMs : 0 } = old;
  const isMissed =
    registeredAtMs === entry.registeredAtMs
      ? old.vacancy === undefined
      : progressMs > vacancy.sinceMs;
  return isMissed ? vacancy.untilMs : 0;
}
