/** Copies the series that can be read out of an uploaded block, so that one that cannot does not cost the others. */
import { openFileSource } from "../../base/file-source.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { blockFile } from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { writeBlock } from "../../tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../tsdb/block/local-block.ts";
import { filesToUpload } from "./upload-meta.ts";
import { type VerifyTask, verifyUpload } from "./verify-upload.ts";

const NAMED_SERIES_MAX = 20;
const NAME_LENGTH_MAX = 1000;

export interface Unreadable {
  count: number;
  /** The first ones, each with its reason. */
  readonly named: string[];
}

/** Runs in a thread of the compactor. The copy is checked as any upload is. */
export async function copyReadable(
  files: FileSystem,
  { verify, symbolBytesMax }: VerifyTask,
  { directory, ulid }: NonNullable<VerifyTask["copyTo"]>,
): Promise<{ readonly blocks: [BlockMeta]; readonly unreadable: Unreadable }> {
  const unreadable: Unreadable = { count: 0, named: [] };
  const onUnreadable = (series: string, reason: string): void => {
    if (unreadable.count++ >= NAMED_SERIES_MAX) return;
    unreadable.named.push(`${series.slice(0, NAME_LENGTH_MAX)} (${reason})`);
  };
  const local = await openLocalBlock(files, verify, { symbolBytesMax, repair: { onUnreadable } });
  try {
    const { minTimeMs, maxTimeMs, thanos } = local.block.meta;
    await writeBlock(files, directory, local.block, {
      ...{ ulid, minTimeMs, maxTimeMs },
      compaction: { level: 1, sources: [ulid] },
      thanos: { labels: thanos?.labels ?? {}, resolutionMs: 0, source: "upload" },
    });
  } finally {
    await local.close();
  }
  const check = {
    verify: directory,
    decodesChunks: true,
    ...(symbolBytesMax && { symbolBytesMax }),
  };
  return { blocks: [await verifyUpload(files, check)], unreadable };
}

/** All but meta.json, which makes it a block. */
export async function putDataFiles(
  { bucket, files }: { readonly bucket: Bucket; readonly files: FileSystem },
  { tenant, meta, directory }: { tenant: string; meta: BlockMeta; directory: string },
  signal: AbortSignal,
): Promise<void> {
  for (const { path } of filesToUpload(meta)) {
    const source = await openFileSource(files, `${directory}/${path}`);
    try {
      await bucket.put(blockFile(tenant, meta.ulid, path), source, signal);
    } finally {
      await source.close();
    }
  }
}

export function copyText({ ulid, stats }: BlockMeta, { count, named }: Unreadable): string {
  const stored = `${stats.numSeries} series are stored as block ${ulid}, and need no further upload`;
  if (count === 0) return `the block had to be repaired. All its ${stored}`;
  const rest = count > named.length ? `; and ${count - named.length} more` : "";
  return `${count} series cannot be read, so keep your copy. The other ${stored}. Left out: ${named.join("; ")}${rest}`;
}
