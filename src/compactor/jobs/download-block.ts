import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { type ListedFile, type ListedFiles, listBlockFiles } from "../../blocks/block-listing.ts";
import { listedTombstones, tombstonesId } from "../../blocks/bucket-tombstones.ts";
import { contentOf } from "../../blocks/content.ts";
import {
  blockDirectory,
  blockFolders,
  CHUNKS_DIRECTORY,
  DELETION_MARK_FILE,
  folderFor,
  INDEX_FILE,
  META_FILE,
} from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { missing, unavailable } from "../../objstore/errors.ts";
import { TOMBSTONES_FILE } from "../../tsdb/block/block-files.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../../tsdb/block/block-meta-json.ts";
import { resolutionOf } from "../plan/stream.ts";

/** The files of a block that never change; marks and foreign files are not needed. */
const BLOCK_FILE = /^(?:meta\.json|index|chunks\/\d{6,})$/;

export interface BlockDownload {
  readonly tenant: string;
  readonly meta: BlockMeta;
  /** Is made. */
  readonly directory: string;
}

/**
 * Resolves with the id of the tombstones that it found.
 * Rejects with a CorruptionError if the index is missing or an object is not as long as the block says, with OpError "object-missing" if the block was deleted
 * meanwhile, "object-storage-unavailable" if its content has changed, and with what the bucket and the disk throw.
 */
export async function downloadBlock(
  bucket: Bucket,
  files: FileSystem,
  { tenant, meta, directory }: BlockDownload,
  signal: AbortSignal,
): Promise<string> {
  await files.makeDirectory(`${directory}/${CHUNKS_DIRECTORY}`);
  const objects = await filesOf(bucket, { tenant, meta }, signal);
  const { key } = objects.get(META_FILE) as ListedFile;
  if (!objects.has(INDEX_FILE)) {
    throw new CorruptionError("the block has no index", { file: key, offsetBytes: 0 });
  }
  const tombstones = await tombstonesIn(bucket, objects, signal);
  const sizes = new Map(meta.thanos?.files.map(({ path, sizeBytes }) => [path, sizeBytes]));
  for (const [path, object] of objects) {
    if (BLOCK_FILE.test(path)) checkSize(object, sizes.get(path));
    else if (path !== TOMBSTONES_FILE || tombstones === "") continue;
    await downloadFile(bucket, files, { key: object.key, path: `${directory}/${path}` }, signal);
  }
  // Selectors match the downloaded labels, and the outputs get the planned ones and record the planned content.
  const found = parseBlockMeta(await files.readFile(`${directory}/${META_FILE}`), key);
  if (contentOf(found, objects) !== (meta.content ?? contentOf(meta, objects))) {
    const reason = new Error("its files or external labels have changed since the job was planned");
    throw unavailable(bucket.name, `reading ${key}`, reason);
  }
  return tombstones;
}

/** The block has other tombstones than these now, or a deletion mark. Rejects as `downloadBlock` does. */
export async function hasChanged(
  bucket: Bucket,
  block: Omit<BlockDownload, "directory">,
  tombstones: string,
  signal: AbortSignal,
): Promise<boolean> {
  const objects = await filesOf(bucket, block, signal);
  return (
    objects.has(DELETION_MARK_FILE) || (await tombstonesIn(bucket, objects, signal)) !== tombstones
  );
}

async function tombstonesIn(
  bucket: Bucket,
  objects: ListedFiles,
  signal: AbortSignal,
): Promise<string> {
  return tombstonesId(await listedTombstones(bucket, objects.get(TOMBSTONES_FILE), signal));
}

async function filesOf(
  bucket: Bucket,
  { tenant, meta }: Omit<BlockDownload, "directory">,
  signal: AbortSignal,
): Promise<ListedFiles> {
  const usual = folderFor(tenant, resolutionOf(meta));
  for (const folder of new Set([usual, ...blockFolders(tenant)])) {
    const objects = await listBlockFiles(bucket, folder, meta.ulid, signal);
    if (objects.has(META_FILE)) return objects;
  }
  throw missing(bucket.name, blockDirectory(usual, meta.ulid));
}

function checkSize({ key, sizeBytes }: ListedFile, wantedBytes: number | undefined): void {
  if (wantedBytes === undefined || wantedBytes === sizeBytes) return;
  const message = `the object has ${sizeBytes} bytes, and meta.json says ${wantedBytes}`;
  throw new CorruptionError(message, { file: key, offsetBytes: Math.min(sizeBytes, wantedBytes) });
}

async function downloadFile(
  bucket: Bucket,
  files: FileSystem,
  { key, path }: { readonly key: string; readonly path: string },
  signal: AbortSignal,
): Promise<void> {
  const pieces = await bucket.getStream(key, signal);
  if (pieces === undefined) throw missing(bucket.name, key);
  const file = await files.open(path, "write");
  try {
    await file.truncate(0);
    let sizeBytes = 0;
    for await (const piece of pieces) {
      await file.write(piece, sizeBytes);
      sizeBytes += piece.length;
    }
  } finally {
    await file.close();
  }
}

/** Of all its files, as far as they are known. */
export function blockSizeBytes({ thanos }: BlockMeta): number {
  return (thanos?.files ?? []).reduce((sum, file) => sum + (file.sizeBytes ?? 0), 0);
}
