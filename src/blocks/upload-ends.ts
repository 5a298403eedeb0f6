/**
 * Where the uploads of each sidecar end. A querier reads Prometheus from there on, so the end must not move back when
 * blocks are deleted: Prometheus still has the samples that a deletion or retention removed.
 */
import { compareText } from "../base/text-order.ts";
import { mayBeFromSidecar } from "./block-source.ts";
import type { BucketIndex, IndexedBlock, UploadEnd } from "./bucket-index.ts";

/** Of a tenant. Those that stopped uploading first are dropped. */
const LABEL_SETS_MAX = 10_000;
/** Of a label set. The latest may be in the future and count for nothing, which a wrong clock cannot tell. */
const ENDS_MAX = 12;

/** By everything that the index has or had, one for each label set. */
export function uploadEnds(index: BucketIndex): UploadEnd[] {
  const { blocks, hiddenBlocks = [], markedUploads = [], updatedAtMs } = index;
  return latest([
    ...endsOf([...blocks, ...hiddenBlocks], updatedAtMs),
    ...markedUploads.filter(({ untilMs }) => untilMs <= updatedAtMs),
  ]);
}

/** The label sets whose real end may have been displaced by ends in the future. */
export function displacedEnds({
  markedUploads = [],
  updatedAtMs,
}: BucketIndex): UploadEnd["labels"][] {
  const future = markedUploads.filter(({ untilMs }) => untilMs > updatedAtMs);
  return [...Map.groupBy(future, labelsKey).values()].flatMap(
    (ends) => ends[ENDS_MAX - 1]?.labels ?? [],
  );
}

/** Every block is indexed with its mark before it is deleted, so this misses none that a compactor deletes. */
export function withMarkedUploads(index: BucketIndex, earlier: readonly UploadEnd[]): BucketIndex {
  const marked = new Set(index.deletionMarks.map(({ ulid }) => ulid));
  const blocks = index.blocks.filter(({ ulid }) => marked.has(ulid));
  const ends = [...earlier, ...endsOf(blocks, Infinity)];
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
