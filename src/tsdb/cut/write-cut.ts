/**
 * The blocks of a piece of a cut: one for each range of `cut-ranges.ts`. This is the work of a thread of its own
 * (`cut-worker.ts`); it needs nothing but the disk, and the head goes on meanwhile.
 */
import { OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { verifyWrittenBlock } from "../block/block-digest.ts";
import type { BlockMeta } from "../block/block-meta.ts";
import { writeBlock } from "../block/block-writer.ts";
import type { ValueConflicts } from "../block/value-conflicts.ts";
import { sortCutLabels } from "./cut-labels.ts";
import type { CutPiece, HeadCut } from "./cut-pieces.ts";
import { type CutTable, joinSlices, sortSeries } from "./cut-series.ts";
import { CutFiles, type CutPart, CutSource } from "./cut-source.ts";

export interface CutJob {
  readonly cut: CutPiece & Pick<HeadCut, "chunkFiles">;
  /** Chunks are read in batches of about this size, at most 64 MiB. */
  readonly batchBytes?: number;
  /** One for each block, in the order of time (`rangesOfCut`). */
  readonly blocks: readonly PlannedBlock[];
  /** Leave out head chunks whose checksum is wrong, instead of failing. */
  readonly skipsCorruptChunks?: boolean;
}

export interface CutBlockMeta extends BlockMeta {
  readonly skippedChunks: number;
  readonly conflicts: ValueConflicts;
}

export interface PlannedBlock {
  readonly ulid: string;
  readonly directory: string;
  /** Half-open. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Samples of a time that had been cut before. */
  readonly isOutOfOrder: boolean;
  readonly labels: Readonly<Record<string, string>>;
}

/** All blocks are on disk and verified when it resolves. If it fails, whoever asked removes what is there of them. */
export async function writeCut(job: CutJob, files: FileSystem): Promise<CutBlockMeta[]> {
  const { cut, blocks } = job;
  const labels = sortCutLabels(cut.pairs);
  // They can be gigabytes, and the job would keep them alive to the end.
  freeBytes(cut.pairs);
  const table = joinSlices(cut.series, labels);
  freeBytes(cut.series.map(({ ids }) => ids));
  const chunkFiles = await CutFiles.open(files, cut.chunkFiles);
  const metas: CutBlockMeta[] = [];
  let chunksLeft = table.chunkFiles.length;
  for (const block of blocks) {
    const part = { ...partOf(table, block), batchBytes: job.batchBytes };
    chunksLeft -= part.chunks.length;
    let skippedChunks = 0;
    const source = new CutSource(labels, table, part, chunkFiles, (error) => {
      if (job.skipsCorruptChunks !== true) throw error;
      skippedChunks++;
    });
    const meta = await writeBlock(files, block.directory, source, describe(block));
    await verifyWrittenBlock(files, block.directory, source.digest);
    metas.push({ ...meta, skippedChunks, conflicts: source.conflicts });
  }
  if (chunksLeft !== 0) {
    throw new OpError(
      "block-verification",
      `the new blocks lack ${chunksLeft} chunks of the head, so the head is kept`,
    );
  }
  return metas;
}

function describe({ ulid, minTimeMs, maxTimeMs, isOutOfOrder, labels }: PlannedBlock) {
  return {
    ulid,
    minTimeMs,
    maxTimeMs,
    compaction: {
      level: 1,
      sources: [ulid],
      ...(isOutOfOrder && { hints: ["from-out-of-order"] }),
    },
    thanos: { labels, resolutionMs: 0, source: "receive" },
  };
}

/** The chunks that begin in a block, sorted by time, and the series that have them. */
function partOf(table: CutTable, { minTimeMs, maxTimeMs }: PlannedBlock): CutPart {
  const { seriesCount, chunkOffsets, chunkMinTimesMs } = table;
  const isIn = (chunk: number): boolean => {
    const timeMs = chunkMinTimesMs[chunk] as number;
    return timeMs >= minTimeMs && timeMs < maxTimeMs;
  };
  const found = new Uint32Array(seriesCount);
  let count = 0;
  let chunkCount = 0;
  for (let series = 0; series < seriesCount; series++) {
    const before = chunkCount;
    const end = chunkOffsets[series + 1] as number;
    for (let chunk = chunkOffsets[series] as number; chunk < end; chunk++) {
      if (isIn(chunk)) chunkCount++;
    }
    if (chunkCount > before) found[count++] = series;
  }
  const series = sortSeries(table, found.slice(0, count));
  const part = {
    series,
    chunks: new Uint32Array(chunkCount),
    chunkOffsets: new Uint32Array(count + 1),
  };
  let at = 0;
  for (const [index, number] of series.entries()) {
    const first = at;
    const end = chunkOffsets[number + 1] as number;
    for (let chunk = chunkOffsets[number] as number; chunk < end; chunk++) {
      if (!isIn(chunk)) continue;
      // Nearly sorted, and few: insertion.
      let place = at++;
      const timeMs = chunkMinTimesMs[chunk] as number;
      while (
        place > first &&
        (chunkMinTimesMs[part.chunks[place - 1] as number] as number) > timeMs
      ) {
        part.chunks[place] = part.chunks[place - 1] as number;
        place--;
      }
      part.chunks[place] = chunk;
    }
    part.chunkOffsets[index + 1] = at;
  }
  return part;
}
