import { Buffer } from "node:buffer";
import { CorruptionError, OpError } from "../../base/errors.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import {
  type DeletionList,
  decodeDeletions,
  encodeDeletions,
  listWith,
  SETTLING_MS,
  type SeriesDeletion,
  seriesDeletionsFile,
} from "./series-deletions.ts";

const FILE_MAX_BYTES = 16 * 1024 * 1024;
const FINISHED_MAX_BYTES = 4 * 1024 * 1024;
const ATTEMPTS_MAX = 20;

/** None if the tenant has no such object. Throws a CorruptionError if it is damaged, and what the bucket throws. */
export async function readDeletionList(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<DeletionList> {
  return await readList(bucket, seriesDeletionsFile(tenant), signal);
}

async function readList(bucket: Bucket, key: string, signal?: AbortSignal): Promise<DeletionList> {
  const bytes = await bucket.get(key, FILE_MAX_BYTES, signal);
  return bytes === undefined
    ? { deletions: [], lastRequestedAtMs: 0 }
    : decodeDeletions(bytes, key);
}

/** Those that are not carried out everywhere. Throws as `readDeletionList` does. */
export async function readDeletions(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<readonly SeriesDeletion[]> {
  return (await readDeletionList(bucket, tenant, signal)).deletions;
}

/** Replaces the list by what `change` makes of it; it is called again if somebody else was quicker. */
export async function changeDeletions(
  bucket: Bucket,
  tenant: string,
  change: (deletions: readonly SeriesDeletion[]) => readonly SeriesDeletion[],
): Promise<DeletionList> {
  return await changeList(bucket, seriesDeletionsFile(tenant), change);
}

/** Those that have ended. Throws as `readDeletionList` does. */
export async function readFinishedDeletions(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<readonly SeriesDeletion[]> {
  return (await readList(bucket, finishedFile(tenant), signal)).deletions;
}

/** Reads the pending and the closed deletions, because no sample may be pushed into their ranges. */
export async function readRefusingDeletions(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<readonly SeriesDeletion[]> {
  const { deletions, lastRequestedAtMs } = await readDeletionList(bucket, tenant, signal);
  if (lastRequestedAtMs === 0) return deletions;
  const finished = await readFinishedDeletions(bucket, tenant, signal).catch((error: unknown) => {
    // A corrupt history must not lift the pending requests. The compactor reports it.
    if (error instanceof CorruptionError) return [];
    throw error;
  });
  return [...deletions, ...finished.filter(({ isClosed }) => isClosed)];
}

export interface PastDeletion extends SeriesDeletion {
  /** Applies to samples written before this time. Infinity while it is pending. */
  readonly inForceUntilMs: number;
}

/** Pending and finished deletions. */
export async function readDeletionHistory(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<PastDeletion[]> {
  // In this order, so that one that finishes in between is seen.
  const pending = await readList(bucket, seriesDeletionsFile(tenant), signal);
  const finished = await readFinishedDeletions(bucket, tenant, signal);
  return [
    ...pending.deletions.map((one) => ({ ...one, inForceUntilMs: Infinity })),
    ...finished.map((one) => ({ ...one, inForceUntilMs: one.requestedAtMs })),
  ];
}

/** Makes these pending requests final. */
export async function finalizeDeletions(
  bucket: Bucket,
  tenant: string,
  ids: readonly string[],
): Promise<DeletionList> {
  const changes = ({ id, isFinal }: SeriesDeletion): boolean => !isFinal && ids.includes(id);
  return await changeDeletions(bucket, tenant, (all) =>
    all.some(changes) ? all.map((one) => (changes(one) ? { ...one, isFinal: true } : one)) : all,
  );
}

/** Moves deletions to the finished list, in which the time of the request is replaced by `nowMs`. */
export async function finishDeletions(
  bucket: Bucket,
  tenant: string,
  finished: readonly SeriesDeletion[],
  nowMs: number,
): Promise<void> {
  const ids = new Set(finished.map(({ id }) => id));
  const others = (all: readonly SeriesDeletion[]): SeriesDeletion[] =>
    all.filter(({ id }) => !ids.has(id));
  await changeList(bucket, finishedFile(tenant), (all) => {
    let bytes = 0;
    const added = finished.map((one) => ({
      ...one,
      requestedAtMs: nowMs,
      isFinal: false,
      // Only an operator ends a request earlier, in order to write its range again.
      isClosed: one.requestedAtMs + SETTLING_MS <= nowMs,
    }));
    return [...added, ...others(all)].filter((one) => {
      bytes += Buffer.byteLength(JSON.stringify(one));
      return bytes <= FINISHED_MAX_BYTES;
    });
  });
  await changeDeletions(bucket, tenant, others);
}

/** Lets pushes into the range of a finished deletion again. */
export async function reopenDeletion(bucket: Bucket, tenant: string, id: string): Promise<void> {
  const changes = (one: SeriesDeletion): boolean => one.id === id && one.isClosed === true;
  await changeList(bucket, finishedFile(tenant), (all) =>
    all.some(changes) ? all.map((one) => (changes(one) ? { ...one, isClosed: false } : one)) : all,
  );
}

function finishedFile(tenant: string): string {
  return `${tenant}/series-deletions-finished.json`;
}

async function changeList(
  bucket: Bucket,
  key: string,
  change: (deletions: readonly SeriesDeletion[]) => readonly SeriesDeletion[],
): Promise<DeletionList> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // Asked before the content: if that is newer, the write is refused and all is read again.
    const etag = (await bucket.attributes(key))?.etag;
    const before = await readList(bucket, key);
    const after = listWith(before, change(before.deletions));
    if (after.deletions === before.deletions) return before;
    const bytes = encodeDeletions(after);
    // Nobody would read it again, and compactors would leave the tenant alone.
    if (bytes.length > FILE_MAX_BYTES) {
      const text = `the selectors of pending deletions total ${bytes.length} bytes, more than the limit of ${FILE_MAX_BYTES}`;
      throw new OpError("too-many-requests", text);
    }
    if (await bucket.putIf(key, bytes, etag)) return after;
  }
  throw new OpError(
    "object-storage-unavailable",
    `${bucket.name}: too many concurrent updates of ${key}`,
    { key },
  );
}
