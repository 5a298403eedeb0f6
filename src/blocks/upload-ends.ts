/**
 * Where the uploads of each sidecar end. A querier reads Prometheus from there on, so the end must not move back when
 * blocks are deleted: Prometheus still has the samples that a deletion or retention removed.
 */
import { compareText } from "../base/text-order.ts";
import { mayBeFromSidecar, SIDECAR } from "./block-source.ts";
import type { BucketIndex, IndexedBlock, UploadEnd } from "./bucket-index.ts";

/** Of a tenant. Those that stopped uploading first are dropped. */
const LABEL_SETS_MAX = 10_000;
/** Of a label set. The latest may be in the future and count for nothing, which a wrong clock cannot tell. */
const ENDS_MAX = 12;
/** Of a label set: 83 days of two-hour blocks. */
const EARLY_ENDS_MAX = 1000;
/** More than clocks differ. */
export const EARLY_MS = 3_600_000;
const BLOCK_MS = 2 * 3_600_000;
/** Prometheus cuts a block an hour after its end, and the upload and the index take some more. */
const PRESENT_MS = 4 * 3_600_000;

/** By everything that the index has or had, one for each label set. */
export function uploadEnds(index: BucketIndex): UploadEnd[] {
  const { blocks, hiddenBlocks = [], markedUploads = [], updatedAtMs } = index;
  const keyOf = (end: UploadEnd): string => `${end.untilMs} ${labelsKey(end)}`;
  const early = new Set(markedUploads.filter(isEarly).map(keyOf));
  const past = [...blocks, ...hiddenBlocks].filter(({ maxTimeMs }) => maxTimeMs <= updatedAtMs);
  const ends = [...endsOf(past), ...markedUploads.filter(({ untilMs }) => untilMs <= updatedAtMs)];
  return latest(early.size === 0 ? ends : ends.filter((end) => !early.has(keyOf(end))));
}

/**
 * The label sets that may have deleted uploads after their end. A recorded end either counts, or is of a block that has not
 * begun, or is in doubt.
 */
export function doubtfulEnds(index: BucketIndex): UploadEnd["labels"][] {
  const { markedUploads = [], updatedAtMs } = index;
  const uncounted = new Set(
    markedUploads.filter((end) =>
      isEarly(end) ? sinceOf(end) <= updatedAtMs : end.untilMs > updatedAtMs,
    ),
  );
  const last = uncounted.size === 0 ? [] : latest([...uploadEnds(index), ...uncounted]);
  return last.filter((end) => uncounted.has(end)).map(({ labels }) => labels);
}

/** The recorded ends that are ahead of `nowMs`, unless their block is known to start after `maxTimeMs`. */
export function futureEnds(index: BucketIndex, nowMs: number, maxTimeMs: number): UploadEnd[] {
  return (index.markedUploads ?? []).filter(
    ({ untilMs, earlySinceMs = -Infinity }) =>
      untilMs > nowMs + EARLY_MS && earlySinceMs <= maxTimeMs,
  );
}

/**
 * A recorded end in the future means that our clock is behind, or that it was ahead. A new upload of the last hours shows that
 * it is right now, so those ends become early.
 */
export function withMisdatedEnds(
  ends: readonly UploadEnd[],
  { blocks, updatedAtMs }: BucketIndex,
  before: BucketIndex | undefined,
): readonly UploadEnd[] {
  const isAhead = (end: UploadEnd): boolean =>
    !isEarly(end) && end.untilMs > updatedAtMs + EARLY_MS;
  if (before === undefined || !ends.some(isAhead)) return ends;
  const known = new Set(before.blocks.map(({ ulid }) => ulid));
  const present = new Set(
    endsOf(blocks.filter(({ ulid, source }) => source === SIDECAR && !known.has(ulid)))
      .filter(({ untilMs }) => untilMs <= updatedAtMs && untilMs > updatedAtMs - PRESENT_MS)
      .map(labelsKey),
  );
  return ends.map((end) =>
    isAhead(end) && present.has(labelsKey(end))
      ? { ...end, earlySinceMs: end.untilMs - BLOCK_MS }
      : end,
  );
}

/** Every block is indexed with its mark before it is deleted, so this misses none that a compactor deletes. */
export function withMarkedUploads(index: BucketIndex, earlier: readonly UploadEnd[]): BucketIndex {
  const { blocks, deletionMarks, updatedAtMs } = index;
  const marked = new Set(deletionMarks.map(({ ulid }) => ulid));
  // Such a block says nothing of what precedes it, even once its time has come.
  const isAhead = ({ untilMs }: UploadEnd): boolean => untilMs > updatedAtMs + EARLY_MS;
  const ends = [
    ...blocks.flatMap((block) =>
      endsOf([block])
        .filter(isAhead)
        .map((end) => ({ ...end, earlySinceMs: block.minTimeMs })),
    ),
    ...earlier,
    ...endsOf(blocks.filter(({ ulid }) => marked.has(ulid))),
  ].sort((a, b) => b.untilMs - a.untilMs || sinceOf(a) - sinceOf(b));
  const markedUploads = [...Map.groupBy(ends, labelsKey).values()]
    .slice(0, LABEL_SETS_MAX)
    .flatMap((all) => worthKeeping(all, updatedAtMs));
  return markedUploads.length === 0 ? index : { ...index, markedUploads };
}

/** `ends`: of one label set, latest first. The one that counts now always stays. */
function worthKeeping(ends: readonly UploadEnd[], nowMs: number): UploadEnd[] {
  const distinct = ends.filter(
    ({ untilMs }, at) => untilMs > 0 && untilMs !== ends[at - 1]?.untilMs,
  );
  const plain = distinct.filter((end) => !isEarly(end));
  const current = plain.find(({ untilMs }) => untilMs <= nowMs);
  const early = distinct.filter((end) => isEarly(end) && end.untilMs > (current?.untilMs ?? 0));
  const kept = new Set([...plain.slice(0, ENDS_MAX), current, ...early.slice(-EARLY_ENDS_MAX)]);
  return distinct.filter((end) => kept.has(end));
}

function isEarly({ earlySinceMs }: UploadEnd): boolean {
  return earlySinceMs !== undefined;
}

function sinceOf({ earlySinceMs }: UploadEnd): number {
  return earlySinceMs ?? Number.MAX_SAFE_INTEGER;
}

/** An out-of-order block says nothing of how far uploads have come. Other partial blocks have a `shippedUntilMs` of 0. */
function endsOf(blocks: readonly IndexedBlock[]): UploadEnd[] {
  return blocks
    .filter((one) => mayBeFromSidecar(one.source) && !one.isOutOfOrder)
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
