/**
 * Prometheus keeps the series that are deleted from the bucket, and can compact them into a block that has to be uploaded because it
 * also has new samples. Nothing tells them from a backfill, so they stay, and the operator is told.
 */
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { matchersLeft } from "../../storage/external-labels.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock } from "../../tsdb/block/local-block.ts";
import { withoutOwnLabels } from "../own-labels.ts";
import { readFinishedDeletions } from "./deletions-store.ts";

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
    const deletions = await matchingDeletions(upload, deps);
    if (deletions.length === 0) return;
    deps.logger.warn(
      { ...fields, deletions },
      "an upload has series that finished deletions name, and they stay because they may be a backfill: repeat the delete_series requests if they should go",
    );
  } catch (err) {
    // Prometheus drops its blocks in the end, so a lasting fault must not hold up uploads.
    if (err instanceof OpError && err.code === "object-storage-unavailable") throw err;
    deps.logger.error({ ...fields, err }, "cannot check an upload for deleted series");
  }
}

async function matchingDeletions(
  { tenant, directory, meta }: Upload,
  { bucket, files }: Dependencies,
): Promise<string[]> {
  const labels = withoutOwnLabels(meta.thanos?.labels ?? {});
  const touching = (await readFinishedDeletions(bucket, tenant)).filter(
    ({ minTimeMs, maxTimeMs }) => minTimeMs < meta.maxTimeMs && maxTimeMs >= meta.minTimeMs,
  );
  if (touching.length === 0) return [];
  const ids = new Set<string>();
  const local = await openLocalBlock(files, directory);
  try {
    for (const { id, selectors } of touching) {
      for (const text of selectors) {
        const matchers = matchersLeft(parseSeriesSelector(text), labels);
        if (matchers !== undefined && (await local.block.refs(matchers)).length > 0) ids.add(id);
      }
    }
  } finally {
    await local.close();
  }
  return [...ids];
}
