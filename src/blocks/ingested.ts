/**
 * Proof that a block holds only samples that this cluster's ingesters received for this tenant.
 * `thanos.source` cannot say that: Mimir, Thanos and other Muninn clusters write the same words.
 * The proof is the compaction hint `muninn:ingested:STAMP:ULID:MIN:MAX` (docs/internals/formats/bucket-layout.md).
 */
import { createHash } from "node:crypto";
import { OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";

const HINT = "muninn:ingested:";
export const ID_KEY = "__mimir_cluster/muninn-bucket-id";
const ID_MAX_BYTES = 1024;

type Hinted = Pick<BlockMeta, "ulid" | "compaction" | "minTimeMs" | "maxTimeMs">;

/** A digest that a whole copy of the bucket has too; undefined if it has none. Rejects if the bucket fails. */
export async function readBucketId(
  bucket: Bucket,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  const id = await bucket.get(ID_KEY, ID_MAX_BYTES, signal);
  return id && createHash("sha256").update(id).digest("hex").slice(0, 16);
}

/** Gives the unique text `newId` to a bucket that has no ID. Undefined if that is refused. */
export async function createBucketId(
  bucket: Bucket,
  newId: string,
  signal?: AbortSignal,
): Promise<string | undefined> {
  await createId(bucket, newId);
  return await readBucketId(bucket, signal);
}

async function createId(bucket: Bucket, id: string): Promise<void> {
  await bucket.putIf(ID_KEY, new TextEncoder().encode(id), undefined).catch(unlessUnavailable);
}

/** Undefined if the bucket has no usable ID. Rejects if it is unavailable. */
export async function readStamp(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<string | undefined> {
  try {
    const attributes = await bucket.attributes(ID_KEY, signal);
    const id = attributes && (await bucket.get(ID_KEY, ID_MAX_BYTES, signal));
    if (attributes === undefined || id === undefined) return undefined;
    // With the modification time, a copy of another bucket's ID is a different ID.
    const scope = ` ${Math.floor(attributes.modifiedMs / 1000)} ${tenant}`;
    return createHash("sha256").update(id).update(scope).digest("hex").slice(0, 16);
  } catch (error) {
    return unlessUnavailable(error);
  }
}

/** A block without proof is only read more often, so a refused request must not stop uploads or queries. */
function unlessUnavailable(error: unknown): undefined {
  if (!(error instanceof OpError) || error.code === "object-storage-unavailable") throw error;
}

/** Undefined if the block has none, or only one that was made for another block or time range. */
export function stampOf(block: Hinted): string | undefined {
  const suffix = suffixOf(block);
  const own = block.compaction.hints?.find(
    (hint) => hint.startsWith(HINT) && hint.endsWith(suffix),
  );
  return own?.slice(HINT.length, -suffix.length);
}

function suffixOf({ ulid, minTimeMs, maxTimeMs }: Hinted): string {
  return `:${ulid}:${minTimeMs}:${maxTimeMs}`;
}

/** Replaces any stamp that the block has. */
export function withStamp<Block extends Hinted>(block: Block, stamp: string | undefined): Block {
  const { hints: all = [], ...compaction } = block.compaction;
  const hints = all.filter((hint) => !hint.startsWith(HINT));
  if (stamp !== undefined) hints.push(`${HINT}${stamp}${suffixOf(block)}`);
  return { ...block, compaction: { ...compaction, ...(hints.length > 0 && { hints }) } };
}

/** The stamp for a block that is made of these: the one that all of them have. */
export function commonStamp(blocks: readonly Hinted[]): string | undefined {
  const stamps = new Set(blocks.map(stampOf));
  return stamps.size === 1 ? [...stamps][0] : undefined;
}
