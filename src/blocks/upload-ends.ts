/**
 * Where the uploads of each sidecar end. A querier reads Prometheus from there on, so the end must not move back when
 * blocks are deleted: Prometheus still has the samples that a deletion or retention removed.
 */
import { maxOf } from "../base/arrays.ts";
import { compareText } from "../base/text-order.ts";
import { mayBeFromSidecar } from "./block-source.ts";
import type { BucketIndex, IndexedBlock, UploadEnd } from "./bucket-index.ts";

/** Of a tenant. Those that stopped uploading first are dropped. */
const LABEL_SETS_MAX = 10_000;
/** Of a label set. The latest may be in the future and count for nothing, which a wrong clock cannot tell. */
const ENDS_MAX = 12;
/** More than clocks differ, or scrapes are apart. */
const EARLY_MS = 3_600_000;

/** By everything that the index has or had, one for each label set. */
export function uploadEnds(index: BucketIndex): UploadEnd[] {
  const { blocks, hiddenBlocks = [], markedUploads = [], updatedAtMs } = index;
  return latest([
    ...progressOf([...blocks, ...hiddenBlocks], updatedAtMs).map(endOf),
    ...markedUploads.filter(({ untilMs }) => untilMs <= updatedAtMs),
  ]);
}

/** The label sets whose real end may have been displaced by ends in the future. */
export function displacedEnds({
  markedUploads = [],
  updatedAtMs,
}: BucketIndex): UploadEnd["labels"][] {
  const future = markedUploads.filter(({ untilMs }) => untilMs > updatedAtMs);
  return [...Map.groupBy(future, labelsKey).values()].flatMap((ends) =>
    ends.slice(ENDS_MAX - 1, ENDS_MAX).map(({ labels }) => labels),
  );
}

/** Every block is indexed with its mark before it is deleted, so this misses none that a compactor deletes. */
export function withMarkedUploads(index: BucketIndex, earlier: readonly UploadEnd[]): BucketIndex {
  const marked = new Set(index.deletionMarks.map(({ ulid }) => ulid));
  const blocks = progressOf(index.blocks, index.updatedAtMs).filter(({ ulid }) => marked.has(ulid));
  const ends = [...earlier, ...blocks.map(endOf)];
  ends.sort((left, right) => right.untilMs - left.untilMs);
  const markedUploads = [...Map.groupBy(ends, labelsKey).values()]
    .slice(0, LABEL_SETS_MAX)
    .flatMap((all) => worthKeeping(all, index.updatedAtMs));
  return markedUploads.length === 0 ? index : { ...index, markedUploads };
}

/** `ends`: of one label set, latest first. The one that counts now always stays. */
function worthKeeping(ends: readonly UploadEnd[], nowMs: number): UploadEnd[] {
  const distinct = ends.filter(
    ({ untilMs }, at) => untilMs > 0 && untilMs !== ends[at - 1]?.untilMs,
  );
  const current = distinct.find(({ untilMs }) => untilMs <= nowMs);
  return distinct.filter((end, at) => at < ENDS_MAX || end === current);
}

/** The blocks that show how far uploads have come. One that ends in the future does not, nor does an out-of-order one. */
function progressOf(blocks: readonly IndexedBlock[], nowMs: number): IndexedBlock[] {
  const all = blocks.filter(
    (one) => mayBeFromSidecar(one.source) && !one.isOutOfOrder && one.maxTimeMs <= nowMs,
  );
  if (!all.some(wasEarly)) return all;
  return [...Map.groupBy(all, labelsKey).values()].flatMap(withoutEarly);
}

function wasEarly({ maxTimeMs, uploadedAtMs }: IndexedBlock): boolean {
  return maxTimeMs > uploadedAtMs + EARLY_MS;
}

/** A block that was uploaded before its time says nothing of what precedes it, so it counts only once the others reach it. */
function withoutEarly(blocks: readonly IndexedBlock[]): readonly IndexedBlock[] {
  const counted = blocks.filter((one) => !wasEarly(one));
  // Then the bucket's clock is the wrong one.
  if (counted.length === 0) return blocks;
  let untilMs = maxOf(counted.map((one) => endOf(one).untilMs));
  for (const block of blocks.filter(wasEarly).sort((a, b) => a.minTimeMs - b.minTimeMs)) {
    if (block.minTimeMs > untilMs + EARLY_MS) break;
    untilMs = Math.max(untilMs, endOf(block).untilMs);
    counted.push(block);
  }
  return counted;
}

function endOf({ labels, maxTimeMs, shippedUntilMs }: IndexedBlock): UploadEnd {
  return { labels, untilMs: shippedUntilMs ?? maxTimeMs };
}

function latest(ends: readonly UploadEnd[]): UploadEnd[] {
  const byLabels = new Map<string, UploadEnd>();
  for (const end of ends) {
    const key = labelsKey(end);
    if (end.untilMs > (byLabels.get(key)?.untilMs ?? 0)) byLabels.set(key, end);
  }
  return [...byLabels.values()];
}

function labelsKey({ labels }: Pick<UploadEnd, "labels">): string {
  return JSON.stringify(Object.entries(labels).sort(([a], [b]) => compareText(a, b)));
}
