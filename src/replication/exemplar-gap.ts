/**
 * Repair cannot bring back the exemplars and metadata of which a name had the only copies, because another replica was lost too.
 * A name states only its latest loss, so it carries that time along. Pure.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { holdersOf } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { exemplarLosses, isRepaired } from "./losses.ts";
import { stateOf } from "./state.ts";

/** What these entries state, or the time of a loss that repair has closed for samples only; 0: none. */
export function knownExemplarGapMs(
  entries: readonly (Instance | undefined)[],
  ring: RingDescriptor,
): number {
  const closed = exemplarLosses(ring).filter(
    (loss) => entries.some((one) => one?.id === loss.id) && isRepaired(loss, ring),
  );
  const statedMs = maxOf(entries.map((one) => stateOf(one ?? {}).exemplarGapMs ?? 0));
  return Math.ceil(Math.max(statedMs, maxOf(closed.map(({ lostDataAtMs }) => lostDataAtMs))));
}

/** The next `ReplicaState.exemplarGapMs` of `own`. */
export function exemplarGapMs(
  own: Instance,
  { view, descriptor }: Pick<RingWatch, "view" | "descriptor">,
  retainedFromMs: number,
): number | undefined {
  const holders = holdersOf(view.members);
  const untilMs = knownExemplarGapMs([own], descriptor);
  if (untilMs <= Math.max(0, retainedFromMs)) return undefined;
  const areCopied =
    holders.every((one) => stateOf(one).repair?.phase === "done") &&
    !exemplarLosses(descriptor).some(({ id }) => id === own.id);
  return areCopied ? undefined : untilMs;
}
