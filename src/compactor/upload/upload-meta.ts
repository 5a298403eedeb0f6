/** The meta.json that a client sends, checked and reduced to what it may say. Messages begin as Mimir's do. */

import { errorMessage, OpError } from "../../base/errors.ts";
import { INDEX_FILE, META_FILE } from "../../blocks/layout.ts";
import { OUT_OF_ORDER_LABEL, SHARD_LABEL, shardNamed } from "../../blocks/own-labels.ts";
import type { Limits } from "../../model/limits.ts";
import { longestRetentionMs } from "../../model/retention.ts";
import { segmentFile } from "../../tsdb/block/block-files.ts";
import type { BlockFile, BlockMeta } from "../../tsdb/block/block-meta.ts";
import { parseBlockMeta } from "../../tsdb/block/block-meta-json.ts";

const FILE_PATH = /^(?:index|chunks\/\d{6})$/;
const OBSOLETE_LABELS = new Set(["__org_id__", "__ingester_id__", "__shard_id__"]);

export function invalidUpload(message: string): OpError {
  return new OpError("block-upload-invalid", message);
}

/** For a message: a client's text may be long, and have line ends. */
export function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 200));
}

/** What the client has to send. */
export function filesToUpload({ thanos }: BlockMeta): Required<BlockFile>[] {
  return (thanos?.files ?? [])
    .filter(({ path }) => path !== META_FILE)
    .map(({ path, sizeBytes = 0 }) => ({ path, sizeBytes }));
}

export function sentMeta(json: Uint8Array): BlockMeta {
  try {
    return parseBlockMeta(json, META_FILE);
  } catch (error) {
    throw invalidUpload(`malformed request body: ${errorMessage(error).slice(0, 500)}`);
  }
}

/**
 * The block's history is reset: by its sources, parents, level or hints the compactor could take it
 * for the successor of other blocks, and delete those.
 */
export function acceptedMeta(ulid: string, json: Uint8Array): BlockMeta {
  const meta = sentMeta(json);
  const { minTimeMs, maxTimeMs, stats, thanos } = meta;
  if ((thanos?.resolutionMs ?? 0) > 0) throw invalidUpload("block contains downsampled data");
  if ((stats.numTombstones ?? 0) > 0) {
    throw invalidUpload(
      "block has tombstones, which cannot be uploaded, so deleted samples would return; call Prometheus' /api/v1/admin/tsdb/clean_tombstones first",
    );
  }
  if (
    ![minTimeMs, maxTimeMs].every(Number.isSafeInteger) ||
    minTimeMs < 0 ||
    maxTimeMs < minTimeMs
  ) {
    throw invalidUpload(`invalid minTime/maxTime: minTime=${minTimeMs}, maxTime=${maxTimeMs}`);
  }
  const labels = acceptedLabels(thanos?.labels ?? {});
  const files = [...checkedFiles(filesToUpload(meta)), { path: META_FILE }];
  return {
    ulid,
    minTimeMs,
    maxTimeMs,
    stats,
    compaction: { level: 1, sources: [ulid] },
    thanos: { labels, resolutionMs: 0, source: "upload", files },
  };
}

function acceptedLabels(labels: Readonly<Record<string, string>>): Record<string, string> {
  const kept = Object.entries(labels).filter(
    ([name, value]) => value !== "" && !OBSOLETE_LABELS.has(name),
  );
  for (const [name, value] of kept) {
    if (name !== SHARD_LABEL && name !== OUT_OF_ORDER_LABEL) {
      throw invalidUpload(`unsupported external label: ${quoted(name).slice(1, -1)}`);
    }
    const isValid = name === SHARD_LABEL ? shardNamed(value) !== undefined : value === "true";
    if (!isValid) throw invalidUpload(`invalid ${name} external label: ${quoted(value)}`);
  }
  return Object.fromEntries(kept);
}

function checkedFiles(files: readonly Required<BlockFile>[]): Required<BlockFile>[] {
  for (const { path, sizeBytes } of files) {
    if (!FILE_PATH.test(path)) throw invalidUpload(`file with invalid path: ${quoted(path)}`);
    if (sizeBytes === 0) throw invalidUpload(`file with invalid size: ${path}`);
  }
  // A chunk is addressed by the position of its file, so there can be no gap.
  const sorted = files.toSorted((a, b) => (a.path < b.path ? -1 : 1));
  const isWhole = sorted.every(
    ({ path }, i) => path === (i === sorted.length - 1 ? INDEX_FILE : segmentFile(i + 1)),
  );
  if (isWhole && sorted.length >= 2) return sorted;
  throw invalidUpload(
    "thanos.files must list index, chunks/000001 and any further chunk files, each once",
  );
}

export function checkLimits(meta: BlockMeta, limits: Limits, nowMs: number): void {
  const { minTimeMs, maxTimeMs } = meta;
  if (maxTimeMs > nowMs) {
    throw invalidUpload(
      `block time(s) greater than the present: minTime=${minTimeMs}, maxTime=${maxTimeMs}`,
    );
  }
  const bytesMax = limits.compactorBlockUploadMaxBlockSizeBytes;
  if (bytesMax > 0 && sizeBytesOf(meta) > bytesMax) {
    throw invalidUpload(
      `block exceeds the maximum block size limit of ${bytesMax} bytes; configure -compactor.block-upload-max-block-size-bytes`,
    );
  }
  checkRetention(meta, limits, nowMs);
}

export function checkRetention({ maxTimeMs }: BlockMeta, limits: Limits, nowMs: number): void {
  if (maxTimeMs < nowMs - longestRetentionMs(limits)) {
    throw new OpError(
      "block-upload-too-old",
      `block max time (${new Date(maxTimeMs).toJSON() ?? maxTimeMs}) older than retention period; configure -compactor.blocks-retention-period`,
    );
  }
}

export function sizeBytesOf(meta: BlockMeta): number {
  return filesToUpload(meta).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
