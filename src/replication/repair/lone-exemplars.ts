/**
 * Release 06bb0de stores no exemplars or metadata, so beside it an ingester may have their only copies. Repair cannot bring those
 * back, even if the upgrade is finished by the time that it closes the loss. Pure.
 */
import type { Instance } from "../../ring/instance.ts";
import { holdersOf } from "../../ring/ring-view.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import { hasCapability } from "../capabilities.ts";
import { exemplarLosses } from "../losses.ts";
import { stateOf } from "../state.ts";

/** So that the ring does not change with every tick. */
const STEP_MS = 3_600_000;

/** The next `ReplicaState.loneExemplarsMs` of `own`. */
export function loneExemplarsMs(
  own: Instance,
  { view, descriptor }: Pick<RingWatch, "view" | "descriptor">,
  nowMs: number,
  retainedFromMs: number,
): number | undefined {
  const holders = holdersOf(view.members);
  const untilMs = stateOf(own).loneExemplarsMs ?? 0;
  if (holders.some((one) => !hasCapability(one, "exemplars")))
    return Math.max(untilMs, Math.ceil(nowMs / STEP_MS) * STEP_MS);
  if (untilMs <= Math.max(0, retainedFromMs)) return undefined;
  const areCopied =
    holders.every(
      (one) => hasCapability(one, "repair-v2") && stateOf(one).repair?.phase === "done",
    ) && !exemplarLosses(descriptor).some(({ id }) => id === own.id);
  return areCopied ? undefined : untilMs;
}
