/** The objects in a top-level folder of a bucket, sorted into blocks and the rest. */

import type { ListedFile, ListedFiles } from "../../../../blocks/block-listing.ts";
import {
  isBlockFile,
  isDataFile,
  isMarkerCopy,
  isUlid,
  META_FILE,
} from "../../../../blocks/layout.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { TOMBSTONES_FILE } from "../../../../tsdb/block/block-files.ts";

export interface Contents {
  /** By the block's directory. Marks are not among the files. */
  readonly blocks: ReadonlyMap<string, ListedFiles>;
  /** By key. */
  readonly others: ListedFiles;
}

const IN_BLOCK = /^([^/]+\/(?:downsampled\/)?(\w{26}))\/(.+)$/;
const MARKER = /^([^/]+\/(?:downsampled\/)?)markers\/([^/]+)$/;

export async function listContents(bucket: Bucket, prefix: string): Promise<Contents> {
  const blocks = new Map<string, Map<string, ListedFile>>();
  const others = new Map<string, ListedFile>();
  for await (const { key, attributes } of bucket.list(prefix)) {
    // Consoles of object stores make empty objects that stand for folders.
    if (attributes === undefined || key.endsWith("/")) continue;
    const [, directory = "", ulid = "", path = ""] = IN_BLOCK.exec(key) ?? [];
    const isContent = isDataFile(path) || path === META_FILE || path === TOMBSTONES_FILE;
    const file = { key, ...attributes };
    if (isUlid(ulid) && isContent) blocks.getOrInsert(directory, new Map()).set(path, file);
    else others.set(key, file);
  }
  return { blocks, others };
}

/** A block's meta.json is written last and deleted first. */
export function isComplete(files: ListedFiles | undefined): files is ListedFiles {
  return files?.has(META_FILE) === true;
}

/** The directory of the block that one of the `others` is about, as a mark is. */
export function blockOf(key: string): string | undefined {
  const [, directory, ulid = "", path = ""] = IN_BLOCK.exec(key) ?? [];
  if (isUlid(ulid) && isBlockFile(path)) return directory;
  const [, folder, name = ""] = MARKER.exec(key) ?? [];
  return isMarkerCopy(name) ? `${folder}${name.slice(0, 26)}` : undefined;
}
