/** Which acknowledged samples are no longer on the ingester that accepted them, and whether they are anywhere else. */
import { maxOf } from "../base/arrays.ts";
import { type RingDescriptor, tombstone } from "../ring/descriptor.ts";
import { hashText } from "../ring/hash-text.ts";
import { compareText, type Instance, isMember, lossAtMs } from "../ring/instance.ts";
import { holdersOf, type Loss, type RingView } from "../ring/ring-view.ts";
import { withUnknownHistory } from "./history.ts";
import { stateOf } from "./state.ts";
import { isDisplacedDiskBack } from "./succession.ts";
import { hasOnlyRepairedLoss } from "./unused-period.ts";

/** Longer than the ingesters' default retention, and than a bucket index is used. */
const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;

/** Repaired or not, newest first. */
export function allLosses(ring: RingDescriptor): Loss[] {
  return [...ring.values()]
    .map((instance) => lossOf(instance, ring))
    .filter(({ lostDataAtMs }) => lostDataAtMs > 0)
    .sort((left, right) => right.lostDataAtMs - left.lostDataAtMs);
}

/** It is not read, so its samples count as lost. Dated by its last push: if each heartbeat made a new loss, repair would close none. */
export function excluded(instance: Instance): Instance {
  const { heartbeatMs, hasData, lostDataAtMs } = instance;
  const { progressMs = Math.ceil(heartbeatMs / HOUR_MS) * HOUR_MS } = stateOf(instance);
  const lastMs = Math.max(lostDataAtMs, hasData ? progressMs : 0);
  return { ...tombstone(instance, heartbeatMs), lostDataAtMs: lastMs, isExcluded: true };
}

/** For `RingView.lastLossMs`. */
export function lastLossOf(instance: Instance, ring: RingDescriptor): number {
  return Math.max(lossOf(instance, ring).lostDataAtMs, stateOf(instance).lastLossMs ?? 0);
}

/** Those that still matter to queries of samples, by id. */
export function lossesOf(ring: RingDescriptor): Loss[] {
  return allLosses(ring)
    .flatMap((loss) => remainderOf(loss, ring))
    .sort((left, right) => compareText(left.id, right.id));
}

/** `goneBeforeMs` of an entry, which need not be in the ring, without what repair has made up for. */
export function unrepairedBeforeMs(instance: Instance, ring: RingDescriptor): number {
  const [loss] = remainderOf(lossOf(instance, ring), ring);
  return loss?.goneBeforeMs ?? loss?.lostDataAtMs ?? 0;
}

function remainderOf(loss: Loss, ring: RingDescriptor): Loss[] {
  return isRepaired(loss, ring) ? afterRepair(loss) : [loss];
}

/** Those that may have cost exemplars or metadata, which the bucket never has. */
export function exemplarLosses(ring: RingDescriptor): Loss[] {
  return allLosses(ring).filter(
    (loss) =>
      !(loss.isRepairedWithExemplars || isRepaired(loss, ring, "closedExemplars")) ||
      hadOnlyReplica(loss, loss.lostDataAtMs),
  );
}

/** Names a loss without comparing the clocks of different machines. */
export function lossMark({ id, lostDataAtMs }: Loss): string {
  return hashText(`${id}@${lostDataAtMs}`).toString(36);
}

/** Whether everything that the loss left with fewer replicas has all of them again. */
export function isRepaired(
  loss: Loss,
  ring: RingDescriptor,
  list: "closed" | "closedExemplars" = "closed",
): boolean {
  const mark = lossMark(loss);
  return ring.values().some((instance) => stateOf(instance)[list]?.includes(mark));
}

/** Repair cannot restore a sample that had no other replica, nor what all replicas have left to the bucket. */
function afterRepair(loss: Loss): Loss[] {
  const { lostDataAtMs, goneBeforeMs = lostDataAtMs } = loss;
  if (hadOnlyReplica(loss, goneBeforeMs)) return [loss];
  return goneBeforeMs < lostDataAtMs ? [{ ...loss, goneBeforeMs: 0, isRepaired: true }] : [];
}

function hadOnlyReplica(loss: Loss, beforeMs: number): boolean {
  const { quorums = [], uploadedUntilMs = Infinity } = stateOf(loss);
  const sinceMs = Math.min(beforeMs - DAY_MS, uploadedUntilMs);
  return beforeMs > 0 && quorums.some((one) => one.copies === 1 && one.untilMs > sinceMs);
}

function lossOf(entry: Instance, ring: RingDescriptor): Loss {
  const instance = withUnknownHistory(entry);
  const { id, zone, metadata, heartbeatMs, isExcluded } = instance;
  const successor = isMember(instance) ? undefined : stateOf(instance).replacedBy;
  if (successor === undefined) {
    const lostDataAtMs = lossAtMs(instance);
    const isBack = isMember(instance) && isDisplacedDiskBack(instance, ring);
    return {
      id,
      zone,
      metadata,
      lostDataAtMs,
      ...(hasOnlyRepairedLoss(instance) && { isRepairedWithExemplars: true }),
      goneBeforeMs: isBack ? 0 : goneBeforeMs(instance),
      ...(isExcluded && { isExcluded }),
    };
  }
  // The tombstone may arrive before the entry of the new name.
  const isKnown = (ring.get(successor)?.heartbeatMs ?? 0) >= heartbeatMs;
  // The successor carries the losses that it knew of. A merge may have shown an earlier disk since.
  return { id, zone, metadata, lostDataAtMs: isKnown ? lossAtMs(instance) : heartbeatMs };
}

/** What the entry itself says is gone. A tombstone copies the member's metadata, so it has its own field. */
export function statedGoneBeforeMs(instance: Instance): number | undefined {
  return stateOf(instance)[isMember(instance) ? "goneBeforeMs" : "flushedGoneBeforeMs"];
}

/** `lossAtMs` without what is known to be elsewhere. */
export function goneBeforeMs(instance: Instance): number {
  return Math.min(statedGoneBeforeMs(instance) ?? Infinity, lossAtMs(instance));
}

/** Those whose samples queries must find in the bucket. */
export function flushedLosses(losses: readonly Loss[]): Loss[] {
  return losses.filter((loss) => (loss.goneBeforeMs ?? loss.lostDataAtMs) < loss.lostDataAtMs);
}

export type BucketChangesView = Pick<RingView, "members" | "losses" | "lastLossMs" | "minSuccess">;

/**
 * Changes whenever the bucket may have blocks that neither an index lists nor an ingester holds: an ingester has left with a
 * flush or started on an empty disk, a single process has joined or flushed, or its local blocks have been moved.
 */
export function bucketChangesOf(view: BucketChangesView, nowMs = 0): string {
  const { members, losses, lastLossMs, minSuccess } = view;
  const parts = flushedLosses(losses).map(({ id, lostDataAtMs }) => `${id}@${lostDataAtMs}`);
  if (lastLossMs > Math.max(0, nowMs - DAY_MS)) parts.push(`loss:${lastLossMs}`);
  const holders = holdersOf(members);
  // The ring may know nothing of the disk before it, which may have uploaded blocks just before it went.
  const newestEpochMs = maxOf(holders.map(({ registeredAtMs }) => registeredAtMs));
  if (newestEpochMs > nowMs - DAY_MS) parts.push(`epoch:${newestEpochMs}`);
  for (const { instance } of members) {
    const { localBlocks, quorums, absentDisks, bucketRevision, missingBlocks } = stateOf(instance);
    if (missingBlocks !== undefined) parts.push(`missing:${missingBlocks.untilMs}`);
    if (bucketRevision !== undefined) parts.push(`revision:${bucketRevision}`);
    if (absentDisks !== undefined) parts.push(`absent:${absentDisks.ids}`);
    if (localBlocks !== undefined) parts.push(`local:${instance.id}`);
    else if (minSuccess > 1 && quorums?.some(({ copies }) => copies === 1)) {
      parts.push(`single:${instance.id}`);
    }
  }
  // Members report the same ended records, so the restart of one changes nothing.
  return [...new Set(parts)].sort().join(" ");
}
