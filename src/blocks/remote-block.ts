/** A block as it lies in the bucket: what is read of it comes by ranges. */

import { CorruptionError, OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { objectSource } from "../objstore/object-source.ts";
import { Block } from "../tsdb/block/block.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import { formatBlockMeta } from "../tsdb/block/format-block-meta.ts";
import { foldersWithBlock, listBlockFiles } from "./block-listing.ts";
import { readTombstones } from "./bucket-tombstones.ts";
import { blockFile, CHUNKS_DIRECTORY, INDEX_FILE, isDataFile, META_FILE } from "./layout.ts";

interface RemoteBlockOptions {
  readonly hidesDeleted?: boolean;
  /** For an upload that has no meta.json yet. */
  readonly meta?: BlockMeta;
}

export async function openRemoteBlock(
  bucket: Bucket,
  tenant: string,
  ulid: string,
  { hidesDeleted = false, meta }: RemoteBlockOptions = {},
): Promise<Block> {
  const [folder = tenant] = await foldersWithBlock(bucket, tenant, ulid);
  const files = await listBlockFiles(bucket, folder, ulid);
  const metaKey = blockFile(folder, ulid, META_FILE);
  const bytes = meta ? formatBlockMeta(meta) : await bucket.get(metaKey, META_MAX_BYTES);
  if (bytes === undefined) {
    const data = { bucket: bucket.name, key: metaKey };
    throw new OpError("object-missing", `${bucket.name} has no complete block ${metaKey}`, data);
  }
  const source = (path: string) => {
    const file = files.get(path);
    if (file !== undefined) return objectSource(bucket, file.key, file.sizeBytes);
    throw new CorruptionError(`the block has no ${path}`, { file: metaKey, offsetBytes: 0 });
  };
  const segments = [...files.keys()].filter(
    (path) => path.startsWith(`${CHUNKS_DIRECTORY}/`) && isDataFile(path),
  );
  return await Block.open({
    meta: parseBlockMeta(bytes, metaKey),
    index: source(INDEX_FILE),
    segments: segments.map(source),
    tombstones: hidesDeleted ? (await readTombstones(bucket, folder, ulid))?.tombstones : undefined,
  });
}
