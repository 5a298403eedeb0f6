/**
 * Where the uploads of each sidecar end. A querier reads Prometheus from there on, so the end must not move back when
 * blocks are deleted: Prometheus still has the samples that a deletion or retention removed.
 */
import { compareText } from "../base/text-order.ts";
import { mayBeFromSidecar } from "./block-source.ts";
import type { BucketIndex, IndexedBlock, UploadEnd } from "./bucket-index.ts";

/** Label sets of a tenant. Those that stopped uploading first are dropped. */
const RECORDED_MAX = 10_000;

/** By everything that the index has or had, one for each label set. */
export function uploadEnds(index: BucketIndex): UploadEnd[] {
  const { blocks, hiddenBlocks = [], markedUploads = [], updatedAtMs } = index;
  return latest([
    ...endsOf([...blocks, ...hiddenBlocks], updatedAtMs),
    ...markedUploads.filter(({ untilMs }) => untilMs <= updatedAtMs),
  ]);
}

/** Every block is indexed with its mark before it is deleted, so this misses none that a compactor deletes. */
export function withMarkedUploads(index: BucketIndex, earlier: readonly UploadEnd[]): BucketIndex {
  const marked = new Set(index.deletionMarks.map(({ ulid }) => ulid));
  const blocks = index.blocks.filter(({ ulid }) => marked.has(ulid));
  const ends = [...earlier, ...endsOf(blocks, index.updatedAtMs)];
  // One that is in the future by this clock counts for nothing yet, so it must not displace another.
  const markedUploads = [
    ...Map.groupBy(ends, ({ untilMs }) => untilMs > index.updatedAtMs).values(),
  ]
    .flatMap(latest)
    .sort((left, right) => right.untilMs - left.untilMs)
    .slice(0, RECORDED_MAX);
  return markedUploads.length === 0 ? index : { ...index, markedUploads };
}

/** A block that ends in the future says nothing of how far uploads have come, nor does an out-of-order one. */
function endsOf(blocks: readonly IndexedBlock[], nowMs: number): UploadEnd[] {
  return blocks
    .filter((one) => mayBeFromSidecar(one.source) && !one.isOutOfOrder && one.maxTimeMs <= nowMs)
    .map(({ labels, maxTimeMs, shippedUntilMs }) => ({
      labels,
      untilMs: shippedUntilMs ?? maxTimeMs,
    }));
}

function latest(ends: readonly UploadEnd[]): UploadEnd[] {
  const byLabels = new Map<string, UploadEnd>();
  for (const end of ends) {
    const key = JSON.stringify(Object.entries(end.labels).sort(([a], [b]) => compareText(a, b)));
    if (end.untilMs > (byLabels.get(key)?.untilMs ?? 0)) byLabels.set(key, end);
  }
  return [...byLabels.values()];
}
