/** Which acknowledged samples are no longer on the ingester that took them, and whether they are anywhere else. */
import type { RingDescriptor } from "../ring/descriptor.ts";
import { compareText, type Instance, isMember, lossAtMs } from "../ring/instance.ts";
import type { Loss, RingView } from "../ring/ring-view.ts";
import { isRepaired } from "./repair/marks.ts";
import {
  GONE_FACT,
  LEFT_GONE_FACT,
  LOCAL_BLOCKS_FACT,
  QUORUMS_FACT,
  REPLACED_BY_FACT,
} from "./state.ts";
import { isDisplacedDiskBack } from "./succession.ts";
import { hasSingleCopies, parseQuorums } from "./write-quorums.ts";

/** Longer than ingesters keep samples by default. */
const DAY_MS = 86_400_000;

/** Repaired ones too. */
export function allLosses(ring: RingDescriptor): Loss[] {
  return [...ring.values()]
    .map((instance) => lossOf(instance, ring))
    .filter(({ lostDataAtMs }) => lostDataAtMs > 0);
}

/** In the order of ids. */
export function lossesOf(ring: RingDescriptor): Loss[] {
  return allLosses(ring)
    .flatMap((loss) => (isRepaired(loss, ring) ? afterRepair(loss) : [loss]))
    .sort((left, right) => compareText(left.id, right.id));
}

/** Repair copies from other ingesters. It cannot bring back an only copy, nor what all its replicas have left to the bucket. */
function afterRepair(loss: Loss): Loss[] {
  const { lostDataAtMs, goneBeforeMs = lostDataAtMs, versions } = loss;
  const hadOnlyCopy = parseQuorums(versions?.[QUORUMS_FACT] ?? "").some(
    ({ copies, untilMs }) => copies === 1 && goneBeforeMs > 0 && untilMs > goneBeforeMs - DAY_MS,
  );
  if (hadOnlyCopy) return [loss];
  return goneBeforeMs < lostDataAtMs ? [{ ...loss, goneBeforeMs: 0, isRepaired: true }] : [];
}

function lossOf(instance: Instance, ring: RingDescriptor): Loss {
  const { id, zone, versions, heartbeatMs } = instance;
  const successor = isMember(instance) ? undefined : versions[REPLACED_BY_FACT];
  if (successor === undefined) {
    const lostDataAtMs = lossAtMs(instance);
    const isBack = isMember(instance) && isDisplacedDiskBack(instance, ring);
    return { id, zone, versions, lostDataAtMs, goneBeforeMs: isBack ? 0 : goneBeforeMs(instance) };
  }
  // The tombstone may arrive before the entry of the new name.
  const isKnown = (ring.get(successor)?.heartbeatMs ?? 0) >= heartbeatMs;
  return { id, zone, versions, lostDataAtMs: isKnown ? 0 : heartbeatMs };
}

/** `lossAtMs` without what is known to be elsewhere. */
export function goneBeforeMs(instance: Instance): number {
  const told = Number(instance.versions[isMember(instance) ? GONE_FACT : LEFT_GONE_FACT]);
  return told >= 0 ? Math.min(told, lossAtMs(instance)) : lossAtMs(instance);
}

/** Those of which queries must find the samples in the bucket. */
export function flushedLosses(losses: readonly Loss[]): Loss[] {
  return losses.filter((loss) => (loss.goneBeforeMs ?? loss.lostDataAtMs) < loss.lostDataAtMs);
}

/** Changes whenever an ingester has left its samples to the bucket; "": none has. */
export function departuresOf(losses: readonly Loss[]): string {
  return flushedLosses(losses)
    .map(({ id, lostDataAtMs }) => `${id}@${lostDataAtMs}`)
    .join();
}

export type BucketChangesView = Pick<RingView, "members" | "losses" | "minSuccess">;

/**
 * Changes whenever the bucket may have blocks that no index lists yet: an ingester has left with a flush, a former single
 * process has joined, or its local blocks have been moved.
 */
export function bucketChangesOf({ members, losses, minSuccess }: BucketChangesView): string {
  let text = departuresOf(losses);
  for (const { instance } of members) {
    const { id, versions } = instance;
    if (versions[LOCAL_BLOCKS_FACT] !== undefined) text += ` local:${id}`;
    else if (minSuccess > 1 && hasSingleCopies(versions)) text += ` single:${id}`;
  }
  return text;
}
