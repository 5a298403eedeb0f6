/** Which losses of ingesters make queries depend on the bucket. */
import { maxOf } from "../../../base/arrays.ts";
import { withUnknownHistory } from "../../../replication/history.ts";
import { type BucketChangesView, flushedLosses, lastLossOf } from "../../../replication/losses.ts";
import { stateOf } from "../../../replication/state.ts";
import { quorumsOf, SINGLE_REPLICA } from "../../../replication/write-quorums.ts";
import type { RingDescriptor } from "../../../ring/descriptor.ts";
import type { Instance } from "../../../ring/instance.ts";
import { type KnownOfView, localTimeMs } from "../../../ring/ring-view.ts";

export type LossView = BucketChangesView & Pick<KnownOfView, "behindMs">;

/**
 * `lastLossMs` without the losses of the ingester that had the last one, where other replicas cover them. A sample with two copies
 * is still on an ingester that has lost nothing since. Until repair has copied it, reads wait for that ingester or warn. They
 * do neither for a flush, so a flush always counts.
 */
export function uncoveredLossMs(view: LossView, ring: RingDescriptor): number {
  const { lastLossMs, minSuccess } = view;
  if (lastLossMs === 0 || minSuccess < 2) return lastLossMs;
  const entries = [...ring.values()];
  const lossMsOf = (entry: Instance): number =>
    localTimeMs(view, entry.id, lastLossOf(entry, ring));
  const [last, previous = 0] = entries.map(lossMsOf).sort((left, right) => right - left);
  // The view knows of a loss that these entries do not show.
  if (last !== lastLossMs) return lastLossMs;
  const flushesMs = flushedLosses(view.losses).map(({ id, lostDataAtMs }) =>
    localTimeMs(view, id, lostDataAtMs),
  );
  const singleCopiesMs = entries.flatMap((entry) =>
    quorumsOf(stateOf(withUnknownHistory(entry)), SINGLE_REPLICA, Infinity)
      .filter(({ copies }) => copies < 2)
      // Repair sets the time to 0, also if the only copy was lost before it.
      .map(({ untilMs }) => localTimeMs(view, entry.id, untilMs) || lossMsOf(entry)),
  );
  return Math.min(lastLossMs, maxOf([previous, ...flushesMs, ...singleCopiesMs]));
}
