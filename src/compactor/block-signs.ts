/** Tells the folder of a block from another program's by content, since names such as `index` and `chunks/000001` are common. */
import type { ListedBlock, ListedFile } from "../blocks/block-listing.ts";
import { INDEX_FILE, isDataFile, UPLOADING_META_FILE } from "../blocks/layout.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { CHUNKS_MAGIC, INDEX_MAGIC } from "../tsdb/block/block-files.ts";

const MAGIC_BYTES = 4;

/** Whether the folder has an upload in progress, or an index or chunk file that begins as in a block. */
export async function hasBlockContent(
  { files }: ListedBlock,
  magicOf: (file: ListedFile) => Promise<number | undefined>,
): Promise<boolean> {
  if (files.has(UPLOADING_META_FILE)) return true;
  const [, chunks] = files.entries().find(([path]) => isChunkFile(path)) ?? [];
  if (chunks !== undefined && (await magicOf(chunks)) === CHUNKS_MAGIC) return true;
  const index = files.get(INDEX_FILE);
  return index !== undefined && (await magicOf(index)) === INDEX_MAGIC;
}

export function hasChunksOrUpload({ files }: ListedBlock): boolean {
  return files.keys().some((path) => path === UPLOADING_META_FILE || isChunkFile(path));
}

/** Undefined: the file is too short, or gone. */
export async function readMagic(
  bucket: Bucket,
  { key, sizeBytes }: ListedFile,
  signal?: AbortSignal,
): Promise<number | undefined> {
  if (sizeBytes < MAGIC_BYTES) return undefined;
  const bytes = await bucket.getRange(key, 0, MAGIC_BYTES, signal);
  return bytes && new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
}

function isChunkFile(path: string): boolean {
  return isDataFile(path) && path !== INDEX_FILE;
}
