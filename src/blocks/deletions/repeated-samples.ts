/**
 * Prometheus keeps the series that are deleted from the bucket, and can compact them into a block that has to be uploaded because it
 * also has new samples. Tombstones keep them from coming back, but only where they cannot be a backfill.
 */
import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import { matchersLeft } from "../../storage/external-labels.ts";
import { TOMBSTONES_FILE } from "../../tsdb/block/block-files.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { openLocalBlock, readTombstones } from "../../tsdb/block/local-block.ts";
import { formatTombstones, joinedRanges, type Tombstones } from "../../tsdb/block/tombstones.ts";
import { withoutOwnLabels } from "../own-labels.ts";
import { readFinishedDeletions } from "./deletions-store.ts";
import { spansLeft, type TimeSpan } from "./time-spans.ts";

export interface SidecarUpload {
  readonly tenant: string;
  readonly directory: string;
  /** With the external labels that it gets in the bucket. */
  readonly meta: BlockMeta;
  readonly isShipped: (ulid: string) => boolean;
}

interface Dependencies {
  readonly bucket: Bucket;
  readonly files: FileSystem;
  readonly logger: Logger;
}

interface Outcome {
  readonly tombstones: Tombstones;
  /** IDs of deletions. One can be in both. */
  readonly applied: ReadonlySet<string>;
  readonly spared: ReadonlySet<string>;
}

/** The block's tombstones with those of finished deletions. Undefined: these add none. Pending ones are left to the compactor. */
export async function tombstonesOfUpload(
  upload: SidecarUpload,
  deps: Dependencies,
): Promise<Uint8Array | undefined> {
  const { logger } = deps;
  const fields = { user: upload.tenant, block: upload.meta.ulid };
  try {
    const { tombstones, applied, spared } = await cut(upload, deps);
    if (spared.size > 0) {
      logger.warn(
        { ...fields, deletions: [...spared] },
        "an upload has series that finished deletions name, and they stay because they may be a backfill: repeat the delete_series requests if they should go",
      );
    }
    if (applied.size === 0) return undefined;
    const evidence = `it repeats uploaded samples that series deletions ${[...applied].join(", ")} removed`;
    logger.info(
      { ...fields, reason: "series-deleted", evidence },
      "adding tombstones to an upload",
    );
    return formatTombstones(tombstones);
  } catch (err) {
    // Prometheus drops its blocks in the end, so a corrupt file must not hold up uploads.
    if (!(err instanceof CorruptionError)) throw err;
    logger.error(
      { ...fields, err },
      "cannot apply finished series deletions to an upload: repeat the delete_series requests for its time",
    );
    return undefined;
  }
}

async function cut(
  { tenant, directory, meta, isShipped }: SidecarUpload,
  { bucket, files }: Dependencies,
): Promise<Outcome> {
  const [applied, spared] = [new Set<string>(), new Set<string>()];
  const labels = withoutOwnLabels(meta.thanos?.labels ?? {});
  const cuts = (await readFinishedDeletions(bucket, tenant)).flatMap(
    ({ id, selectors, ...all }) => {
      const minTimeMs = Math.max(all.minTimeMs, meta.minTimeMs);
      const maxTimeMs = Math.min(all.maxTimeMs, meta.maxTimeMs - 1);
      return (minTimeMs > maxTimeMs ? [] : selectors).flatMap((text) => {
        const matchers = matchersLeft(parseSeriesSelector(text), labels);
        return matchers === undefined ? [] : { id, matchers, span: { minTimeMs, maxTimeMs } };
      });
    },
  );
  if (cuts.length === 0) return { tombstones: new Map(), applied, spared };
  const unproven = unprovenSpans(meta, isShipped);
  const tombstones = new Map(await readTombstones(files, `${directory}/${TOMBSTONES_FILE}`));
  const local = await openLocalBlock(files, directory);
  try {
    for (const { id, matchers, span } of cuts) {
      const ranges = spansLeft(span, unproven);
      for (const ref of await local.block.refs(matchers)) {
        if (ranges[0] !== span) spared.add(id);
        if (ranges.length === 0) break;
        applied.add(id);
        tombstones.set(ref, joinedRanges([...(tombstones.get(ref) ?? []), ...ranges]));
      }
    }
  } finally {
    await local.close();
  }
  return { tombstones, applied, spared };
}

/** The times at which the block may have samples that are not those of a shipped parent. */
function unprovenSpans(meta: BlockMeta, isShipped: SidecarUpload["isShipped"]): TimeSpan[] {
  const { parents = [] } = meta.compaction;
  const others = parents.filter(({ ulid }) => !isShipped(ulid));
  const inclusive = ({ minTimeMs, maxTimeMs }: TimeSpan): TimeSpan => ({
    minTimeMs,
    maxTimeMs: maxTimeMs - 1,
  });
  return [...spansLeft(inclusive(meta), parents.map(inclusive)), ...others.map(inclusive)];
}
