/** From when on the ingesters of a ring have every sample that was acknowledged. Older ones may be in the bucket only. */
import { maxOf, minOf } from "../../../base/arrays.ts";
import type { RingView } from "../../../ring/ring-view.ts";
import { RESOLUTIONS_MS } from "../../../tsdb/block/block-meta.ts";

/**
 * A sample may be stamped later than it came (creation_grace_period, 10 m by default), an ingester's clock may differ from ours, and
 * it drops what is too old while it is asked.
 */
const MARGIN_MS = 15 * 60_000;

/** Entry of `Instance.versions`: the retention period of the ingester, in seconds. */
export const RETENTION_METADATA_KEY = "retention_seconds";

/**
 * `retentionMs`: for members that do not say how long they keep samples; 0 is for ever. Before the first member began to live nothing can
 * have been acknowledged here; what a lost member had may be gone here, but not from the bucket. On the hour: see TieredDependencies.
 */
export function completeSinceMs(
  { members, losses }: Pick<RingView, "members" | "losses">,
  retentionMs: number,
  nowMs: number,
): number {
  const holders = members.filter(({ instance }) => instance.hasData);
  const firstLifeMs = minOf(holders.map(({ instance }) => instance.registeredAtMs));
  const lastLossMs = Math.max(0, maxOf(losses.map(({ lostDataAtMs }) => lostDataAtMs)));
  const sinceMs =
    Math.max(nowMs - shortestRetentionMs(members, retentionMs), firstLifeMs, lastLossMs) +
    MARGIN_MS;
  return Math.ceil(sinceMs / RESOLUTIONS_MS.hour) * RESOLUTIONS_MS.hour;
}

/** How long every ingester keeps samples, if it was there to take them. */
export function shortestRetentionMs(members: RingView["members"], retentionMs: number): number {
  const holders = members.filter(({ instance }) => instance.hasData);
  const each = holders.map(({ instance: { versions } }) => {
    const seconds = Number(versions[RETENTION_METADATA_KEY] ?? Number.NaN);
    return (Number.isFinite(seconds) ? seconds * 1000 : retentionMs) || Number.POSITIVE_INFINITY;
  });
  return minOf(each);
}
