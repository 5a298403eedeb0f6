/** Stores differences as a block, for times that are too old for the ingesters and for backfills. */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { newUlid } from "../../base/ulid.ts";
import type { BucketIndexes } from "../../blocks/bucket-indexes.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { uploadBlock } from "../../blocks/upload-block.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { writeBlock } from "../../tsdb/block/block-writer.ts";
import { formatBlockMeta } from "../../tsdb/block/format-block-meta.ts";
import { discardBlockOutput } from "../../tsdb/data-remover.ts";
import type { GroupName } from "../store/source.ts";
import type { SampleBuffer } from "./sample-buffer.ts";

/** These are values of `thanos.source`. As uploads, such blocks are also read for times that are otherwise left to ingesters. */
export const BACKFILL_SOURCE = "rule-backfill";
export const CORRECTION_SOURCE = "rule-correction";

export interface RuleBlockDependencies {
  readonly bucket: Bucket;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** These are the indexes that the ruler's queries read. */
  readonly indexes: Pick<BucketIndexes, "reload">;
  readonly deletedTenants: Pick<DeletedTenants, "isDeleting">;
  /** Writes the bucket index ahead of time, if this process has the tenant's compactor. */
  readonly updateIndex: (tenant: string) => Promise<void>;
}

/** Earlier blocks may not be readable yet, so a block's revisions are at least the time in seconds. */
export function blockRevision(revision: number, nowMs: number): number {
  return Math.max(revision, Math.floor(nowMs / 1000));
}

export async function mustNotBeDeleted(
  tenant: string,
  { deletedTenants }: Pick<RuleBlockDependencies, "deletedTenants">,
): Promise<void> {
  if (await deletedTenants.isDeleting(tenant))
    throw new OpError("tenant-deleted", `tenant ${tenant} is being deleted`);
}

/** Returns the block's ULID. It cannot be aborted, because that would leave a partial block. */
export async function storeBlock(
  { tenant, namespace, name }: GroupName,
  buffer: SampleBuffer,
  { directory, source }: { readonly directory: string; readonly source: string },
  deps: RuleBlockDependencies,
): Promise<string> {
  const { bucket, files, clock, random, logger, indexes } = deps;
  const ulid = newUlid(clock.nowMs(), random);
  const meta = await writeBlock(files, directory, buffer, {
    ulid,
    minTimeMs: buffer.minTimeMs,
    maxTimeMs: buffer.maxTimeMs + 1,
    compaction: { level: 1, sources: [ulid] },
    thanos: { labels: {}, resolutionMs: 0, source },
  }).catch((cause: unknown) => {
    const text = `cannot write a block under -data-dir: ${errorMessage(cause)}`;
    throw new OpError("backfill-incomplete", text, {}, { cause });
  });
  try {
    await mustNotBeDeleted(tenant, deps);
    const metaJson = formatBlockMeta(meta);
    await uploadBlock({ tenant, ulid, directory, metaJson }, { bucket, files });
  } finally {
    await discardBlockOutput(files, directory);
  }
  const fields = { user: tenant, namespace, group: name, block: ulid };
  logger.info({ ...fields, source, samples: buffer.sampleCount }, "stored a block of rule results");
  try {
    await deps.updateIndex(tenant);
    await indexes.reload(tenant);
  } catch (err) {
    const text = "a block of rule results becomes visible with the next bucket index update";
    logger.warn({ ...fields, err }, text);
  }
  return ulid;
}
