/**
 * A block directory goes to the bucket: first its chunks, then the index and any tombstones, then meta.json. A block is in the bucket when its meta.json is;
 * what was uploaded before a failure is not sent again, since a block's files never change under one ULID.
 */

import { OpError } from "../base/errors.ts";
import { openFileSource } from "../base/file-source.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { unavailable } from "../objstore/errors.ts";
import { TOMBSTONES_FILE } from "../tsdb/block/block-files.ts";
import { localTombstones } from "./bucket-tombstones.ts";
import {
  blockDirectory,
  blockFile,
  CHUNKS_DIRECTORY,
  folderFor,
  INDEX_FILE,
  META_FILE,
} from "./layout.ts";

/**
 * The bucket is looked at again before meta.json follows: a compactor that has taken a slow or resumed upload for one that was given up
 * may have deleted its first files meanwhile.
 */
const PASSES_MAX = 5;

export interface BlockUpload {
  readonly tenant: string;
  readonly ulid: string;
  /** Decides the folder in the bucket. Absent: raw. */
  readonly resolutionMs?: number | undefined;
  /** Has `index` and `chunks/NNNNNN`. Its own meta.json is not read. */
  readonly directory: string;
  /** The meta.json of the bucket, which may say more than that of the directory (labels, files). */
  readonly metaJson: Uint8Array;
}

export interface UploadDependencies {
  readonly bucket: Bucket;
  readonly files: FileSystem;
}

/**
 * Resolves when everybody sees the block; at once if it was there before. Rejects with what the bucket or the disk threw, and
 * can then be called again. Throws OpError "block-incomplete" for a directory without index.
 */
export async function uploadBlock(
  upload: BlockUpload,
  { bucket, files }: UploadDependencies,
  signal?: AbortSignal,
): Promise<"uploaded" | "was-there"> {
  const { tenant, ulid, metaJson, resolutionMs = 0 } = upload;
  const folder = folderFor(tenant, resolutionMs);
  const metaKey = blockFile(folder, ulid, META_FILE);
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const uploaded = await uploadedSizes(bucket, `${blockDirectory(folder, ulid)}/`, signal);
    if (uploaded.has(metaKey)) return "was-there";
    if (await uploadMissing(upload, uploaded, { bucket, files }, signal)) continue;
    await bucket.put(metaKey, metaJson, signal);
    return "uploaded";
  }
  const cause = new Error("its files were deleted during the upload");
  throw unavailable(bucket.name, `uploading ${blockDirectory(folder, ulid)}`, cause);
}

/** Everything but meta.json, so the block is not visible until `uploadBlock` follows. */
export async function stageBlock(
  upload: BlockUpload,
  deps: UploadDependencies,
  signal?: AbortSignal,
): Promise<void> {
  await uploadMissing(upload, new Map(), deps, signal);
}

/** False: all files were there. */
async function uploadMissing(
  { tenant, ulid, directory, resolutionMs = 0 }: BlockUpload,
  uploaded: ReadonlyMap<string, number | undefined>,
  { bucket, files }: UploadDependencies,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  let isAnyMissing = false;
  for (const path of await filesOf(files, directory)) {
    signal?.throwIfAborted();
    const source = await openFileSource(files, `${directory}/${path}`);
    try {
      const key = blockFile(folderFor(tenant, resolutionMs), ulid, path);
      if (uploaded.get(key) === source.sizeBytes) continue;
      isAnyMissing = true;
      await bucket.put(key, source, signal);
    } finally {
      await source.close();
    }
  }
  return isAnyMissing;
}

async function uploadedSizes(
  bucket: Bucket,
  prefix: string,
  signal: AbortSignal | undefined,
): Promise<Map<string, number | undefined>> {
  const sizes = new Map<string, number | undefined>();
  for await (const { key, attributes } of bucket.list(prefix, signal ? { signal } : {})) {
    sizes.set(key, attributes?.sizeBytes);
  }
  return sizes;
}

/** In the order in which they are uploaded. */
async function filesOf(files: FileSystem, directory: string): Promise<string[]> {
  const names = await files.list(directory);
  if (!names.includes(INDEX_FILE)) {
    throw new OpError(
      "block-incomplete",
      `${directory} has no index: it is not a block, or is incomplete`,
    );
  }
  const segments = await files.list(`${directory}/${CHUNKS_DIRECTORY}`);
  const paths = [...segments.map((name) => `${CHUNKS_DIRECTORY}/${name}`), INDEX_FILE];
  const hasTombstones =
    names.includes(TOMBSTONES_FILE) &&
    (await localTombstones(files, `${directory}/${TOMBSTONES_FILE}`)) !== undefined;
  return hasTombstones ? [...paths, TOMBSTONES_FILE] : paths;
}
