/** The records that single processes and clusters keep in the bucket (docs/formats/bucket-layout.md). writers.ts decides what they say. */
import * as z from "zod";
import { OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { EarlierBucket, Writer } from "./state.ts";
import type { WalIdentity } from "./wal-end.ts";
import { AHEAD_MS } from "./write-quorums.ts";

export const PREFIX = "__mimir_cluster/muninn-writers/";
export const REFRESH_MS = 10 * 60_000;
const RECORD_BYTES_MAX = 4096;
/** Only the records that were written last are read. The others count as unreadable. */
const RECORDS_MAX = 16;

/** Only compactors delete from the bucket, so a record ends by being overwritten. A listing tells these by their size. */
export const FLUSHED = "";
/** A cluster or a later record accounts for the disk. */
export const HANDED_OVER = "{}";
const STATE_BY_SIZE = new Map<number, ListedRecord["state"]>([
  [FLUSHED.length, "flushed"],
  [HANDED_OVER.length, "handed over"],
]);

const schema = z.object({
  id: z.string(),
  until_ms: z.int().nonnegative(),
  wal_id: z.string().optional(),
  wal_end: z.string().optional(),
  wal_progress: z.string().optional(),
  volume_id: z.string().optional(),
  last_loss_ms: z.int().nonnegative().optional(),
  newest: z
    .object({
      id: z.string(),
      first_data_ms: z.number().positive(),
      epoch_ms: z.number(),
      ring_generation: z.int().positive().optional(),
      until_ms: z.int().nonnegative().optional(),
    })
    .optional(),
});

/** The ingester that joined a cluster last, and the generation of its ring. It has `until_ms` while the writer's ring lacks either. */
export type Newest = NonNullable<z.infer<typeof schema>["newest"]>;

export interface OpenRecord {
  readonly writer: Writer;
  readonly wal: RecordedWal;
}

/** It has an end only if the process has stopped. */
export interface RecordedWal extends WalIdentity {
  /** Where it ended when the running process wrote the record. */
  readonly walProgress?: string | undefined;
  /** Of its disk. Positions in the WAL begin again after a loss, so they do not order what came before it. */
  readonly lastLossMs?: number | undefined;
}

export type RecordName = Pick<Writer, "epochMs" | "isCluster">;

export interface ListedRecord extends RecordName {
  /** By the bucket's clock. */
  readonly modifiedMs: number;
  readonly state: "open" | "flushed" | "handed over";
}

/** It is only listed: `untilMs` is its modification time. */
export interface BucketRecord extends EarlierBucket {
  readonly isOpen: boolean;
}

export function bucketKeyOf(id: string): string {
  return `${PREFIX}bucket-${id}.json`;
}

export function keyOf({ epochMs, isCluster }: RecordName): string {
  return `${PREFIX}${isCluster ? "cluster-" : ""}${epochMs}.json`;
}

/** A flush empties the record, so its last content goes here. Only the disk that it names reads it. */
export function flushKeyOf({ epochMs }: RecordName): string {
  return `${PREFIX}${epochMs}.flushed`;
}

export function recordText(id: string, untilMs: number, wal: RecordedWal, newest?: Newest): string {
  const { walId, walEnd, walProgress, volumeId, lastLossMs } = wal;
  return JSON.stringify({
    id,
    until_ms: untilMs,
    wal_id: walId,
    wal_end: walEnd,
    wal_progress: walProgress,
    volume_id: volumeId,
    last_loss_ms: lastLossMs,
    newest,
  });
}

/** Rejects if the bucket fails. */
export async function readNewest(
  bucket: Bucket,
  name: RecordName,
  signal: AbortSignal,
): Promise<Newest | undefined> {
  return (await readJson(bucket, keyOf(name), schema, signal))?.newest;
}

/**
 * Whether a disk has every sample that the record stands for: it is the same directory, or has the WAL up to where its writer
 * stopped. The ID alone would also match a copy whose original has gone on.
 */
export function isCoveredBy({ wal }: OpenRecord, disk: WalIdentity | undefined): boolean {
  if (disk?.walId === undefined || disk.walId !== wal.walId) return false;
  if (wal.walEnd !== undefined) return wal.walEnd <= (disk.walEnd ?? "");
  return wal.volumeId !== undefined && wal.volumeId === disk.volumeId;
}

/** Whether another copy of the disk wrote the record, with samples that this one lacks. */
export function isAheadOf({ wal }: OpenRecord, disk: WalIdentity | undefined): boolean {
  if (disk?.walId === undefined || disk.walId !== wal.walId) return false;
  return (wal.walEnd ?? wal.walProgress ?? "") > (disk.walEnd ?? "");
}

export interface Records {
  readonly open: OpenRecord[];
  readonly ended: ListedRecord[];
  /** Those of the reader's cluster, which are only listed. */
  readonly ofCluster: ListedRecord[];
  readonly ofBuckets: BucketRecord[];
}

export async function readRecords(
  bucket: Bucket,
  signal: AbortSignal,
  isOwnCluster = (_epochMs: number): boolean => false,
): Promise<Records> {
  const listed: OpenRecord[] = [];
  const ended: ListedRecord[] = [];
  const ofCluster: ListedRecord[] = [];
  const ofBuckets: BucketRecord[] = [];
  for await (const { key, attributes } of bucket.list(PREFIX, { delimiter: "/", signal })) {
    if (attributes === undefined) continue;
    const modifiedMs = Math.ceil(attributes.modifiedMs);
    const state = STATE_BY_SIZE.get(attributes.sizeBytes) ?? "open";
    const [, id] = /^bucket-([0-9a-f]{16})\.json$/.exec(key.slice(PREFIX.length)) ?? [];
    if (id !== undefined) ofBuckets.push({ id, untilMs: modifiedMs, isOpen: state === "open" });
    const [, cluster, epoch] = /^(cluster-)?(\d{1,15})\.json$/.exec(key.slice(PREFIX.length)) ?? [];
    if (epoch === undefined) continue;
    const name: RecordName = { epochMs: Number(epoch), ...(cluster && { isCluster: true }) };
    const isOwn = name.isCluster === true && isOwnCluster(name.epochMs);
    if (isOwn || state !== "open") {
      (isOwn ? ofCluster : ended).push({ ...name, modifiedMs, state });
      continue;
    }
    // The most that a record of that age can state.
    const untilMs = modifiedMs + AHEAD_MS + REFRESH_MS;
    listed.push({ writer: { ...name, untilMs, id: "(unknown)" }, wal: {} });
  }
  listed.sort((left, right) => right.writer.untilMs - left.writer.untilMs);
  // An unreadable record proves no flush. One that has just ended counts as open until a listing shows that.
  const readOne = async (one: OpenRecord): Promise<OpenRecord> => {
    const { writer, wal } = (await readRecord(bucket, one.writer, signal).catch(() => one)) ?? one;
    // A record must last until it is rewritten. If it does not, its writer's clock is behind the bucket's.
    const isBehind = writer.untilMs < one.writer.untilMs - AHEAD_MS;
    return { writer: isBehind ? { ...one.writer, id: writer.id } : writer, wal };
  };
  const read = await Promise.all(listed.slice(0, RECORDS_MAX).map(readOne));
  signal.throwIfAborted();
  return { open: [...read, ...listed.slice(RECORDS_MAX)], ended, ofCluster, ofBuckets };
}

/** Undefined if it is missing, has ended or is corrupt. Rejects if the bucket fails. */
export async function readRecord(
  bucket: Bucket,
  name: RecordName,
  signal: AbortSignal,
  key = keyOf(name),
): Promise<OpenRecord | undefined> {
  const record = await readJson(bucket, key, schema, signal);
  if (record === undefined) return undefined;
  const { wal_id: walId, wal_end: walEnd, wal_progress: walProgress } = record;
  const { volume_id: volumeId, last_loss_ms: lastLossMs } = record;
  return {
    writer: { ...name, untilMs: record.until_ms, id: record.id },
    wal: {
      walId,
      walEnd,
      volumeId,
      ...(walProgress && { walProgress }),
      ...(lastLossMs && { lastLossMs }),
    },
  };
}

/** Undefined if it is missing or corrupt. Rejects if the bucket fails. */
export async function readJson<Value>(
  bucket: Bucket,
  key: string,
  shape: z.ZodType<Value>,
  signal: AbortSignal,
): Promise<Value | undefined> {
  try {
    const bytes = await bucket.get(key, RECORD_BYTES_MAX, signal);
    return shape.safeParse(JSON.parse(new TextDecoder().decode(bytes))).data;
  } catch (error) {
    const isTooLarge = error instanceof OpError && error.code === "object-too-large";
    if (isTooLarge || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
