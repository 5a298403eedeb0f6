/**
 * Prometheus keeps the series that are deleted from the bucket, and can compact them into a block that has to be uploaded because it
 * also has new samples. If the two overlap in time (unshipped-part.ts), nothing tells them from a backfill, so they stay, and the operator is told.
 * A block that is plainly a backfill waits while a deletion of its range is pending. Prometheus drops its blocks in the end, so no
 * fault of these checks but an outage of the bucket may hold up uploads.
 */

import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import { ulidTimeMs } from "../../base/ulid.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { isBucketDown } from "../../objstore/errors.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock } from "../../tsdb/block/local-block.ts";
import { STEP_BACK_MS } from "../bucket-time.ts";
import { readDeletions, readFinishedDeletions } from "./deletions-store.ts";
import { deletionsReaching } from "./pending-writes.ts";
import type { SeriesDeletion } from "./series-deletions.ts";

interface Upload {
  readonly tenant: string;
  readonly directory: string;
  /** With the external labels that it has in the bucket. */
  readonly meta: BlockMeta;
}

interface Dependencies {
  readonly bucket: Bucket;
  readonly files: FileSystem;
  readonly logger: Logger;
}

/** Call after the upload: a deletion that is pending then does not finish without it. Rejects if the bucket is down. */
export async function warnOfReturningSeries(upload: Upload, deps: Dependencies): Promise<void> {
  const fields = { user: upload.tenant, block: upload.meta.ulid };
  try {
    const finished = await readFinishedDeletions(deps.bucket, upload.tenant);
    const reaching = await deletionsReaching(upload.meta, finished, () =>
      openLocalBlock(deps.files, upload.directory),
    );
    const deletions = reaching.map(({ id }) => id);
    if (deletions.length === 0) return;
    deps.logger.warn(
      { ...fields, deletions },
      "an upload has series that finished deletions name, and they stay because they may be a backfill: repeat the delete_series requests if they should go",
    );
  } catch (err) {
    if (isBucketDown(err)) throw err;
    deps.logger.error({ ...fields, err }, "cannot check an upload for deleted series");
  }
}

/**
 * The pending deletion that would delete samples of a block which was made or moved in after it, such as a backfill by promtool.
 * A block that was there before has the samples that the request means. Rejects if the bucket is down.
 */
export async function deletionOfBackfill(
  { tenant, directory, meta }: Upload,
  { bucket, files, logger }: Dependencies,
): Promise<SeriesDeletion | undefined> {
  try {
    const { changedMs = 0 } = await files.stat(directory);
    // Another machine has dated the request. If the order is unclear, the samples are kept.
    const arrivedByMs = Math.max(ulidTimeMs(meta.ulid), changedMs) + STEP_BACK_MS;
    const earlier = (await readDeletions(bucket, tenant)).filter(
      ({ requestedAtMs }) => requestedAtMs < arrivedByMs,
    );
    return (await deletionsReaching(meta, earlier, () => openLocalBlock(files, directory))).at(-1);
  } catch (err) {
    if (isBucketDown(err)) throw err;
    logger.error(
      { user: tenant, block: meta.ulid, err },
      "cannot check an upload for deleted series",
    );
    return undefined;
  }
}
