/** The `tombstones` file of a block in the bucket. Unlike the other files it can appear or change after the upload. */
import { CorruptionError, OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import { parseTombstones, type Tombstones } from "../tsdb/block/tombstones.ts";
import type { TombstonesVersion } from "./bucket-index.ts";
import { blockFile } from "./layout.ts";

/** Magic number, version and checksum: Prometheus writes such a file into every block. */
const EMPTY_BYTES = 9;
/** About four million deleted ranges. */
const MAX_BYTES = 64 * 1024 * 1024;

/** Undefined: there is no file, or it deletes nothing. A shorter one is truncated, and must be read to fail. */
export function tombstonesVersion(
  file: TombstonesVersion | undefined,
): TombstonesVersion | undefined {
  if (file === undefined || file.sizeBytes === EMPTY_BYTES) return undefined;
  return { sizeBytes: file.sizeBytes, modifiedMs: Math.floor(file.modifiedMs) };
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
): Promise<{ readonly tombstones: Tombstones; readonly sizeBytes: number } | undefined> {
  const file = blockFile(folder, ulid, TOMBSTONES_FILE);
  const bytes = await bucket.get(file, MAX_BYTES).catch((error: unknown) => {
    if (!(error instanceof OpError && error.code === "object-too-large")) throw error;
    const message = `${error.message}; apply them with muninn tool block rewrite`;
    throw new CorruptionError(message, { file, offsetBytes: 0 });
  });
  if (bytes === undefined) return undefined;
  const tombstones = parseTombstones(bytes, file);
  return tombstones.size === 0 ? undefined : { tombstones, sizeBytes: bytes.length };
}
