/** Chooses the sidecars that a request reads, and from what time. */

import type { BucketIndex } from "../../../blocks/bucket-index.ts";
import { doubtfulEnds, EARLY_MS, futureEnds, uploadEnds } from "../../../blocks/upload-ends.ts";
import type { Member } from "../../../ring/ring-view.ts";
import {
  type KnownSidecar,
  labelSetId,
  labelsText,
  RECENT_MS,
  type SidecarSource,
} from "../../../rpc/sidecar.ts";
import { storedRequest } from "../../../storage/external-matchers.ts";
import type { MatchRequest } from "../../../storage/queryable.ts";

export interface SidecarPlan {
  readonly reads: readonly { readonly sidecar: KnownSidecar; readonly minTimeMs: number }[];
  readonly warnings: readonly string[];
}

export function isServing({ isAlive, instance }: Member): boolean {
  return isAlive && instance.serving;
}

export function describeSidecar({ member, source }: KnownSidecar): string {
  const { id, address } = member.instance;
  return `sidecar ${id} (${address}) with external labels ${labelsText(source.labels)}`;
}

/** What a request reads from the bucket. */
interface BucketRead {
  /** The bucket index that the same request reads, if known. */
  readonly index: BucketIndex | undefined;
  readonly nowMs: number;
  /** Start of the tenant's retention: nothing older is warned of. */
  readonly keptSinceMs?: number | undefined;
}

/**
 * A sidecar uploads in time order, so reading its Prometheus from its last indexed block on leaves
 * no gap. Without `bucket`, the request is for something that is never uploaded.
 */
export function planSidecars(
  sidecars: readonly KnownSidecar[],
  request: Pick<MatchRequest, "matcherSets" | "minTimeMs" | "maxTimeMs">,
  bucket?: BucketRead,
): SidecarPlan {
  const index = bucket?.index;
  const recentSinceMs = bucket === undefined ? -Infinity : bucket.nowMs - RECENT_MS;
  const reads: SidecarPlan["reads"][number][] = [];
  const keptSinceMs = bucket?.keptSinceMs ?? -Infinity;
  const kept = { ...request, minTimeMs: Math.max(request.minTimeMs, keptSinceMs) };
  const warnings = sidecars
    .filter(({ source }) => bucket !== undefined && lacksEarlierUploads(source, kept, index))
    .map(
      (sidecar) =>
        `samples may be missing: the bucket index does not have all that ${describeSidecar(sidecar)} uploaded under its earlier labels`,
    );
  const matching = sidecars.filter(({ source }) => mayMatch(source, request));
  for (const [labelSet, sameLabels] of Map.groupBy(matching, ({ source }) => source.labelSet)) {
    const [owner] = sameLabels
      .filter(({ source }) => !source.isRefused)
      .sort((left, right) => right.source.claimedAtMs - left.source.claimedAtMs);
    const indexedUntilMs = index === undefined ? 0 : (blockEnds(index).get(labelSet) ?? 0);
    for (const sidecar of sameLabels) {
      const { source, member, heardAtMs } = sidecar;
      // A block that an earlier release merged may end with an out-of-order block, or with another writer's.
      const uploadedUntilMs = Math.min(indexedUntilMs, source.shippedUntilMs ?? Infinity);
      const storedUntilMs = Math.max(source.dataSinceMs, source.isRefused ? 0 : uploadedUntilMs);
      const minTimeMs = Math.max(
        request.minTimeMs,
        Math.min(recentSinceMs, storedUntilMs),
        (bucket && source.earlier?.untilMs) ?? -Infinity,
      );
      if (minTimeMs > request.maxTimeMs) continue;
      if (sidecar === owner) reads.push({ sidecar, minTimeMs });
      else if (isServing(member) || Math.max(minTimeMs, keptSinceMs) <= heardAtMs)
        warnings.push(leftOut(sidecar));
    }
  }
  const old = reads.filter(({ minTimeMs }) => minTimeMs < recentSinceMs);
  const doubt =
    bucket?.index &&
    ((old.length > 0 ? doubtOfEnds(bucket.index, old) : undefined) ??
      doubtOfClock(bucket.index, reads, bucket.nowMs, request.maxTimeMs));
  if (doubt !== undefined) warnings.push(`deleted series may be included: ${doubt}`);
  return { reads, warnings };
}

/** With a clock that is behind, the recent hours reach far into uploads that may have been deleted. */
function doubtOfClock(
  index: BucketIndex,
  reads: SidecarPlan["reads"],
  nowMs: number,
  maxTimeMs: number,
): string | undefined {
  const { updatedAtMs, writtenAtMs = updatedAtMs } = index;
  const ends = [
    ...(writtenAtMs > nowMs + EARLY_MS ? uploadEnds({ ...index, updatedAtMs: writtenAtMs }) : []),
    ...futureEnds(index, nowMs, maxTimeMs),
  ];
  const byLabelSet = Map.groupBy(ends, ({ labels }) => labelSetId(labels));
  const read = reads.find(({ sidecar, minTimeMs }) =>
    byLabelSet.get(sidecar.source.labelSet)?.some(({ untilMs }) => untilMs > minTimeMs),
  );
  return (
    read &&
    `the bucket index, or the uploads of ${describeSidecar(read.sidecar)}, are in the future by the querier's clock`
  );
}

/** Why these reads may begin before the end of uploads that were deleted. */
function doubtOfEnds(index: BucketIndex, reads: SidecarPlan["reads"]): string | undefined {
  const doubtful = new Set(doubtfulEnds(index).map(labelSetId));
  const read = reads.find(({ sidecar }) => doubtful.has(sidecar.source.labelSet));
  return (
    index.uploadEndsFault ??
    (read && `${describeSidecar(read.sidecar)} has uploaded blocks that were dated in the future`)
  );
}

/** Its earlier labels are not known here, so the request may match them. */
function lacksEarlierUploads(
  { labelSet, earlier }: SidecarSource,
  { minTimeMs, maxTimeMs }: Pick<MatchRequest, "minTimeMs" | "maxTimeMs">,
  index: BucketIndex | undefined,
): boolean {
  if (earlier === undefined) return false;
  const ends = index && blockEnds(index);
  const indexedUntilMs = Math.max(ends?.get(earlier.labelSet) ?? 0, ends?.get(labelSet) ?? 0);
  return Math.max(minTimeMs, indexedUntilMs) < earlier.untilMs && indexedUntilMs <= maxTimeMs;
}

function leftOut(sidecar: KnownSidecar): string {
  const why = sidecar.source.isRefused
    ? "is rejected because another Prometheus has the same labels"
    : "was replaced by another Prometheus with the same labels, so samples that it did not upload are not queried";
  return `samples may be missing: ${describeSidecar(sidecar)} ${why}`;
}

function mayMatch({ labels, sharedNames = [] }: SidecarSource, request: MatchRequest): boolean {
  return storedRequest(request, labels, (name) => sharedNames.includes(name)) !== undefined;
}

const BLOCK_ENDS = new WeakMap<BucketIndex, ReadonlyMap<string, number>>();

/** By label set. */
function blockEnds(index: BucketIndex): ReadonlyMap<string, number> {
  const ends =
    BLOCK_ENDS.get(index) ??
    new Map(uploadEnds(index).map(({ labels, untilMs }) => [labelSetId(labels), untilMs]));
  BLOCK_ENDS.set(index, ends);
  return ends;
}
