/** The losses and requests that repair works on. Ingesters name them by marks (docs/formats/replica-repair.md). */
import type { RingDescriptor } from "../../ring/descriptor.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { Instance } from "../../ring/instance.ts";
import type { Loss, RingView } from "../../ring/ring-view.ts";
import { isRepaired } from "../losses.ts";
import { MARKS_MAX, stateOf } from "../state.ts";

export function hasCopied(instance: Instance, mark: string): boolean {
  return stateOf(instance).copied?.includes(mark) ?? false;
}

/**
 * Marks of the open requests to copy under-replicated samples, by requester. They include all that decides who owns a key, so
 * copies made under another ring or replication factor do not count.
 */
export function requestMarks({ members, options, spansZones }: RingView): Map<string, string> {
  const holders = members.map(({ instance }) => instance).filter(({ hasData }) => hasData);
  const asking = holders.filter((one) => (stateOf(one).repairRequest ?? 0) > 0);
  if (asking.length === 0) return new Map();
  const owners = holders.map((one) => [
    one.id,
    one.zone,
    one.registeredAtMs,
    one.readOnly,
    one.tokens.length,
  ]);
  const ring = hashText(
    JSON.stringify([options.replicationFactor, options.zoneAware, spansZones, owners]),
  );
  return new Map(
    asking.map((one) => [
      one.id,
      hashText(`${one.id}@${stateOf(one).repairRequest}@${ring}`).toString(36),
    ]),
  );
}

/** Not repaired yet, newest first. */
export function openLosses({ losses }: Pick<RingView, "losses">, ring: RingDescriptor): Loss[] {
  return losses
    .filter((loss) => !isRepaired(loss, ring))
    .sort((left, right) => right.lostDataAtMs - left.lostDataAtMs)
    .slice(0, MARKS_MAX);
}
