/**
 * Where the uploads of each sidecar end. A querier reads Prometheus from there on, so the end must not move back when
 * blocks are deleted: Prometheus still has the samples that a deletion or retention removed.
 */
import { compareText } from "../base/text-order.ts";
import { mayBeFromSidecar } from "./block-source.ts";
import type { BucketIndex, IndexedBlock, UploadEnd } from "./bucket-index.ts";

const DAY_MS = 86_400_000;
/** Of a tenant. The oldest are dropped. */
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
  const markedUploads = [...Map.groupBy(ends, labelsKey).values()]
    .flatMap((some) => withoutPassed(some, index.updatedAtMs))
    .sort((left, right) => right.untilMs - left.untilMs)
    .slice(0, RECORDED_MAX);
  return markedUploads.length === 0 ? index : { ...index, markedUploads };
}

/** An end in the future counts for nothing, and the clock may be wrong. So only one that follows closely displaces another. */
function withoutPassed(ends: readonly UploadEnd[], nowMs: number): UploadEnd[] {
  const sorted = ends.toSorted((left, right) => left.untilMs - right.untilMs);
  return sorted.filter(({ untilMs }, at) => {
    const nextMs = sorted[at + 1]?.untilMs ?? Infinity;
    return nextMs - untilMs > DAY_MS || (untilMs <= nowMs && nextMs > nowMs);
  });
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
    const key = labelsKey(end);
    if (end.untilMs > (byLabels.get(key)?.untilMs ?? 0)) byLabels.set(key, end);
  }
  return [...byLabels.values()];
}

function labelsKey({ labels }: UploadEnd): string {
  return JSON.stringify(Object.entries(labels).sort(([a], [b]) => compareText(a, b)));
}
