/** Checks that blocks are in the bucket. A local list of uploads is no proof, since the bucket may have been restored since. */

import { CorruptionError } from "../base/errors.ts";
import { inclusive, overlaps } from "../base/time-range.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { IndexedBlock } from "./bucket-index.ts";
import { buildBucketIndex, readListedMeta } from "./bucket-index-builder.ts";
import { readBucketIndex } from "./bucket-index-json.ts";
import { blockFile, META_FILE } from "./layout.ts";

/** Lists the tenant's blocks. The stored index only saves reads of meta.json. */
export async function listBlocks(
  bucket: Bucket,
  tenant: string,
  options: { readonly nowMs: number; readonly signal: AbortSignal },
): Promise<readonly IndexedBlock[]> {
  const stored = await readBucketIndex(bucket, tenant, options.signal).catch(unlessCorrupt);
  return (await buildBucketIndex(bucket, tenant, stored, options)).index.blocks;
}

/** Returns when the block was uploaded, 0 if it was compacted into another block, and undefined if the bucket has neither. */
export async function inBucketSinceMs(
  bucket: Bucket,
  tenant: string,
  { ulid, minTimeMs, maxTimeMs }: BlockMeta,
  options: { readonly nowMs: number; readonly signal: AbortSignal },
): Promise<number | undefined> {
  const own = await bucket.attributes(blockFile(tenant, ulid, META_FILE), options.signal);
  if (own !== undefined) return own.modifiedMs;
  for (const block of await listBlocks(bucket, tenant, options)) {
    // The block was uploaded between the two requests.
    if (block.ulid === ulid) return options.nowMs;
    if (!overlaps(inclusive(block), inclusive({ minTimeMs, maxTimeMs }))) continue;
    const place = { ulid: block.ulid, folder: tenant };
    const meta = await readListedMeta(bucket, tenant, place, options.signal).catch(unlessCorrupt);
    if (meta?.compaction.sources?.includes(ulid)) return 0;
  }
  return undefined;
}

/** Returns those of the blocks `ulids` in `from` that `bucket` has neither as they are nor with all their sources. */
export async function blocksNotIn(
  bucket: Bucket,
  tenant: string,
  { from, ulids }: { readonly from: Bucket; readonly ulids: readonly string[] },
  options: { readonly nowMs: number; readonly signal: AbortSignal },
): Promise<string[]> {
  const read = (place: Bucket, ulid: string): Promise<BlockMeta | undefined> =>
    readListedMeta(place, tenant, { ulid, folder: tenant }, options.signal).catch(unlessCorrupt);
  const blocks = await listBlocks(bucket, tenant, options);
  const known = new Set(blocks.map(({ ulid }) => ulid));
  const unread = new Set(blocks);
  const lacking: string[] = [];
  for (const ulid of ulids.filter((one) => !known.has(one))) {
    const meta = await read(from, ulid);
    for (const block of unread) {
      if (!meta || !overlaps(inclusive(block), inclusive(meta))) continue;
      unread.delete(block);
      for (const source of (await read(bucket, block.ulid))?.compaction.sources ?? [])
        known.add(source);
    }
    const sources = meta?.compaction.sources ?? [];
    if (sources.length === 0 || !sources.every((one) => known.has(one))) lacking.push(ulid);
  }
  return lacking;
}

/** Returns the sample count in a block's meta.json, or 0 if that file is missing or corrupt. */
export async function countSamples(
  bucket: Bucket,
  tenant: string,
  ulid: string,
  signal: AbortSignal,
): Promise<number> {
  const place = { ulid, folder: tenant };
  const meta = await readListedMeta(bucket, tenant, place, signal).catch(unlessCorrupt);
  return meta?.stats.numSamples ?? 0;
}

function unlessCorrupt(error: unknown): undefined {
  if (!(error instanceof CorruptionError)) throw error;
}
