/** What a tenant has in the bucket: each block with its files, from one listing, and what their meta.json say. */
import { OpError } from "../../../base/errors.ts";
import type { ListedBlock } from "../../../blocks/block-listing.ts";
import type { BucketIndex } from "../../../blocks/bucket-index.ts";
import { type BuiltBucketIndex, buildBucketIndex } from "../../../blocks/bucket-index-builder.ts";
import { readBucketIndex } from "../../../blocks/bucket-index-json.ts";
import type { Bucket } from "../../../objstore/bucket.ts";

export interface TenantBlocks extends BuiltBucketIndex {
  readonly tenant: string;
  /** As the compactor has written it; undefined: there is none. */
  readonly written: BucketIndex | undefined;
  /** Why it cannot be read. */
  readonly writtenFault: string | undefined;
}

export async function readTenantBlocks(
  bucket: Bucket,
  tenant: string,
  nowMs: number,
): Promise<TenantBlocks> {
  let written: BucketIndex | undefined;
  let writtenFault: string | undefined;
  try {
    written = await readBucketIndex(bucket, tenant);
  } catch (error) {
    if (!(error instanceof OpError && error.code === "corruption")) throw error;
    writtenFault = error.message;
  }
  const built = await buildBucketIndex(bucket, tenant, written, { nowMs });
  return { ...built, tenant, written, writtenFault };
}

export function sizeOf(block: ListedBlock | undefined): number {
  return block?.files.values().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) ?? 0;
}
