/** A ruler that cannot read rule storage learns from the progress that a group has been created again. */
import { maxOf } from "../base/arrays.ts";
import { nameIdOf } from "./store/source.ts";
import type { Progress } from "./store/state-format.ts";

/** All groups of a takeover share one progress. */
const IDS_BY_NAME = new WeakMap<Progress, ReadonlyMap<string, readonly string[]>>();

/** 0 if the id has no creation time. */
function createdMsOf(id: string): number {
  return Number(id.slice(nameIdOf(id).length + 1));
}

/** How far a later group with the same name has come. -Infinity: none is known. */
export function successorProgressMs(progress: Progress, id: string): number {
  const byName = IDS_BY_NAME.get(progress) ?? Map.groupBy(progress.keys(), nameIdOf);
  IDS_BY_NAME.set(progress, byName);
  const later = byName.get(nameIdOf(id))?.filter((one) => createdMsOf(one) > createdMsOf(id)) ?? [];
  return maxOf(later.map((one) => progress.get(one)?.timeMs ?? -Infinity));
}
