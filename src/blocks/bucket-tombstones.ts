/** The `tombstones` file of a block in the bucket. Unlike the other files it can appear or change after the upload. */
import { CorruptionError, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import {
  formatTombstones,
  parseTombstones,
  type StoredTombstones,
} from "../tsdb/block/tombstones.ts";
import type { ListedFile } from "./block-listing.ts";
import type { IndexedBlock, TombstonesVersion } from "./bucket-index.ts";
import { blockFile } from "./layout.ts";

/** Magic number, version and checksum: Prometheus writes such a file into every block. */
const EMPTY = formatTombstones(new Map());
const MAX_BYTES = 64 * 1024 * 1024;
export const TOMBSTONE_RANGES_MAX = 5_000_000;

/** Undefined: there is no file, or it deletes nothing. One of that size is read, since it may be a longer one that was truncated. */
async function tombstonesVersion(
  file: TombstonesVersion | undefined,
  read: () => Promise<Uint8Array | undefined>,
): Promise<TombstonesVersion | undefined> {
  if (file === undefined) return undefined;
  if (file.sizeBytes === EMPTY.length && Buffer.compare((await read()) ?? EMPTY, EMPTY) === 0) {
    return undefined;
  }
  return { sizeBytes: file.sizeBytes, modifiedMs: Math.floor(file.modifiedMs) };
}

export function listedTombstones(
  bucket: Bucket,
  file: ListedFile | undefined,
  signal?: AbortSignal,
): Promise<TombstonesVersion | undefined> {
  return tombstonesVersion(file, async () => file && bucket.get(file.key, MAX_BYTES, signal));
}

/** Rejects with ENOENT if there is no file. */
export async function localTombstones(
  files: FileSystem,
  path: string,
): Promise<TombstonesVersion | undefined> {
  return tombstonesVersion(await files.stat(path), () => files.readFile(path));
}

/** Brings a block's entry up to date with its listed file. An empty list is read once for each time that it is written. */
export async function withTombstones(
  bucket: Bucket,
  known: IndexedBlock,
  file: ListedFile | undefined,
  signal?: AbortSignal,
): Promise<IndexedBlock> {
  const { tombstones: last, emptyTombstonesMs, ...block } = known;
  if (file === undefined)
    return last === undefined && emptyTombstonesMs === undefined ? known : block;
  const modifiedMs = Math.floor(file.modifiedMs);
  if (file.sizeBytes === EMPTY.length && modifiedMs === emptyTombstonesMs) return known;
  const tombstones = await listedTombstones(bucket, file, signal);
  return { ...block, ...(tombstones ? { tombstones } : { emptyTombstonesMs: modifiedMs }) };
}

/** Empty for no tombstones. */
export function tombstonesId(version: TombstonesVersion | undefined): string {
  return version === undefined ? "" : `tombstones-${version.modifiedMs}-${version.sizeBytes}`;
}

/** The ID of a file that was just read: the one in the index, unless the file has changed since. */
export function idOfRead(indexedId: string | undefined, sizeBytes: number): string {
  return indexedId?.endsWith(`-${sizeBytes}`) ? indexedId : "tombstones-not-indexed";
}

/** Undefined: nothing is deleted. Throws a CorruptionError for a file that cannot be applied, and what the bucket throws. */
export async function readTombstones(
  bucket: Bucket,
  folder: string,
  ulid: string,
): Promise<{ readonly tombstones: StoredTombstones; readonly sizeBytes: number } | undefined> {
  const file = blockFile(folder, ulid, TOMBSTONES_FILE);
  const bytes = await bucket.get(file, MAX_BYTES).catch((error: unknown) => {
    if (!(error instanceof OpError && error.code === "object-too-large")) throw error;
    const message = `${error.message}; apply them with muninn tool block rewrite`;
    throw new CorruptionError(message, { file, offsetBytes: 0 });
  });
  if (bytes === undefined) return undefined;
  const tombstones = parseTombstones(bytes, file, TOMBSTONE_RANGES_MAX);
  return tombstones.size === 0 ? undefined : { tombstones, sizeBytes: bytes.length };
}
