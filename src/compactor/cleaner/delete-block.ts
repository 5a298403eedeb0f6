import {
  blockDirectory,
  blockFile,
  blockFolders,
  DELETION_MARK_FILE,
  MARK_FILES,
  META_FILE,
  markerCopy,
} from "../../blocks/layout.ts";
import type { MarkedBlock } from "../../blocks/marks.ts";
import type { Bucket } from "../../objstore/bucket.ts";

/** First meta.json in both folders: a copy that outlived the other one's mark would count as a live block. */
export async function deleteBlock(bucket: Bucket, { tenant, ulid }: MarkedBlock): Promise<void> {
  const folders: string[] = [];
  for (const folder of blockFolders(tenant)) {
    const objects = await Array.fromAsync(bucket.list(`${blockDirectory(folder, ulid)}/`));
    if (objects.length > 0) folders.push(folder);
  }
  for (const folder of folders.slice(1)) await bucket.delete(blockFile(folder, ulid, META_FILE));
  for (const folder of folders) await deleteCopy(bucket, folder, ulid);
}

/**
 * First meta.json, so that nobody takes the rest for a block, and last the mark, so that a deletion that was broken off is found
 * and goes on.
 */
export async function deleteCopy(bucket: Bucket, folder: string, ulid: string): Promise<void> {
  const mark = blockFile(folder, ulid, DELETION_MARK_FILE);
  await bucket.delete(blockFile(folder, ulid, META_FILE));
  for await (const { key } of bucket.list(`${blockDirectory(folder, ulid)}/`)) {
    if (key !== mark) await bucket.delete(key);
  }
  for (const file of MARK_FILES) await bucket.delete(markerCopy(folder, ulid, file));
  await bucket.delete(mark);
}
