/** The losses and requests that repair works on. Ingesters name them by marks (docs/internals/formats/replica-repair.md). */
import type { RingDescriptor } from "../../ring/descriptor.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { Instance } from "../../ring/instance.ts";
import { holdersOf, type Loss, type RingView } from "../../ring/ring-view.ts";
import { isRepaired } from "../losses.ts";
import { MARKS_MAX } from "../state/codec.ts";
import { stateOf } from "../state.ts";

export function hasCopied(instance: Instance, mark: string): boolean {
  return stateOf(instance).copied?.includes(mark) ?? false;
}

/** Whether the ingesters that own keys, and so take copies, can hold a quorum of them. */
export function hasEnoughOwners(view: RingView): boolean {
  const owners = view.members.filter(
    ({ instance }) => instance.hasData && !instance.readOnly && instance.tokens.length > 0,
  );
  return view.countUnits(owners) >= view.minSuccess;
}

/** Of all in the ring that decides who owns a key. */
export function ownersHash(view: RingView): number {
  const { options, spansZones } = view;
  const owners = holdersOf(view.members).map((one) => [
    one.id,
    one.zone,
    one.registeredAtMs,
    one.readOnly,
    one.tokens.length,
  ]);
  return hashText(
    JSON.stringify([options.replicationFactor, options.zoneAware, spansZones, owners]),
  );
}

/**
 * Marks of the open requests to copy under-replicated samples, by requester. They include the owners, so copies made under
 * another ring or replication factor do not count.
 */
export function requestMarks(view: RingView): Map<string, string> {
  const asking = holdersOf(view.members).filter((one) => (stateOf(one).repairRequest ?? 0) > 0);
  if (asking.length === 0) return new Map();
  const ring = ownersHash(view);
  return new Map(
    asking.map((one) => [
      one.id,
      hashText(`${one.id}@${stateOf(one).repairRequest}@${ring}`).toString(36),
    ]),
  );
}

/**
 * The repaired losses that this ingester lists. One that nobody lists is open again, so if they do not fit in one entry, the
 * older ones are shared out, each to two ingesters. All list the newest, so that losses which overlapped close together.
 */
export function shareOf(newestFirst: readonly Loss[], view: RingView, id = ""): readonly Loss[] {
  if (newestFirst.length <= MARKS_MAX) return newestFirst;
  const half = MARKS_MAX / 2;
  const older = newestFirst.slice(half);
  const place = holdersOf(view.members).filter((one) => one.id < id).length;
  const first = ((place * half) / 2) % older.length;
  return [...newestFirst.slice(0, half), ...[...older, ...older].slice(first, first + half)];
}

/** Those that repair works on: the newest that are not repaired yet, as many as an entry can list. */
export function openLosses({ losses }: Pick<RingView, "losses">, ring: RingDescriptor): Loss[] {
  return losses
    .filter((loss) => !isRepaired(loss, ring))
    .sort((left, right) => right.lostDataAtMs - left.lostDataAtMs)
    .slice(0, MARKS_MAX);
}
