/**
 * During an outage Prometheus may merge uploaded blocks with newer ones. Uploading the result would bring back series that were
 * deleted from the bucket, and store samples again under changed external labels. So a sidecar cuts out the time that is new.
 */
import { createHash } from "node:crypto";
import { maxOf, minOf } from "../base/arrays.ts";
import type { FileSystem } from "../base/file-system.ts";
import { type BlockRange, inclusive } from "../base/time-range.ts";
import { newUlid, ulidTimeMs } from "../base/ulid.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { writeBlock } from "../tsdb/block/block-writer.ts";
import { openLocalBlock } from "../tsdb/block/local-block.ts";
import { ChunkMerger } from "../tsdb/block/merge-chunks.ts";
import { SIDECAR } from "./block-source.ts";

/** This folder can lie in Prometheus' directory, because Prometheus ignores folders that are not named as blocks. */
export const PART_FOLDER = "muninn.upload";

/** The span of the block's parents that are not uploaded; undefined unless that is less than the block. */
export function unshippedRange(
  meta: BlockMeta,
  isShipped: (ulid: string) => boolean,
): BlockRange | undefined {
  const { parents = [] } = meta.compaction;
  const open = parents.filter(({ ulid }) => !isShipped(ulid));
  // Parents that do not span the block say nothing of the rest of it.
  const spansBlock =
    parents.some(({ minTimeMs }) => minTimeMs <= meta.minTimeMs) &&
    parents.some(({ maxTimeMs }) => maxTimeMs >= meta.maxTimeMs);
  if (!spansBlock || open.length === 0) return undefined;
  const minTimeMs = Math.max(meta.minTimeMs, minOf(open.map((one) => one.minTimeMs)));
  const maxTimeMs = Math.min(meta.maxTimeMs, maxOf(open.map((one) => one.maxTimeMs)));
  const isLess = minTimeMs > meta.minTimeMs || maxTimeMs < meta.maxTimeMs;
  return isLess && minTimeMs < maxTimeMs ? { minTimeMs, maxTimeMs } : undefined;
}

/** Writes the samples of `range` as a block in `PART_FOLDER`. It is its own source, so that it replaces no uploaded block. */
export async function writePart(
  files: FileSystem,
  directory: string,
  { ulid, compaction, thanos }: BlockMeta,
  range: BlockRange,
): Promise<BlockMeta> {
  const opened = await openLocalBlock(files, `${directory}/${ulid}`);
  const { block } = opened;
  try {
    const only = { refs: await block.refs([]), range: inclusive(range) };
    const merger = new ChunkMerger();
    const source = {
      symbols: () => block.symbols(),
      async *batches() {
        for await (const { set, clipped } of block.scan("shared", only))
          yield merger.merge(set, { ...only.range, clipped });
      },
    };
    const written = await writeBlock(files, `${directory}/${PART_FOLDER}`, source, {
      ulid,
      ...range,
      compaction,
      thanos: { labels: thanos?.labels ?? {}, resolutionMs: 0, source: SIDECAR },
    });
    const own = ulidOf(written);
    const { level, hints } = compaction;
    return {
      ...written,
      ulid: own,
      compaction: { level, sources: [own], ...(hints && { hints }) },
    };
  } finally {
    await opened.close();
  }
}

/** The same part gets the same name at each attempt, so that an upload resumes. */
function ulidOf({ ulid, minTimeMs, maxTimeMs, stats }: BlockMeta): string {
  const text = JSON.stringify([ulid, minTimeMs, maxTimeMs, stats.numSamples]);
  const digest = createHash("sha512").update(text).digest();
  let word = 0;
  return newUlid(ulidTimeMs(ulid), { uint32: () => digest.readUInt32BE(4 * word++) });
}
