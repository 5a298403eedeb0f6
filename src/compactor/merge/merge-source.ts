import { freeBytes } from "../../base/free-bytes.ts";
import { opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";

/** The copies that a job reads together hold as much memory as this many batches. */
const BATCHES_AT_ONCE = 2;
/** Batches of raw blocks are smaller. */
const RAW_BATCHES_AT_ONCE = 4;

/** The block's batches for a job that reads so many blocks at once. The chunks of a batch are gone when the next is asked for. */
export async function* scanBeside(block: Block, blockCount: number): ReturnType<Block["scan"]> {
  const share = Math.min(
    1,
    (isLossless(block.meta) ? BATCHES_AT_ONCE : RAW_BATCHES_AT_ONCE) / blockCount,
  );
  for await (const batch of block.scan("shared", undefined, share)) {
    yield batch;
    freeBytes([batch.set.data]);
  }
}

/**
 * As the block's own batches, except that an opaque chunk cut by a tombstone is no error: the job's verification fails unless the job
 * deletes the rest of it.
 */
export function mergeSource(block: Block, blockCount: number): SeriesSource {
  return {
    symbols: () => block.symbols(),
    async *batches() {
      let merger: ChunkMerger | undefined;
      for await (const { set, clipped: tombstoned } of scanBeside(block, blockCount)) {
        const clipped = tombstoned.map((flags, chunk) =>
          Number(flags !== 0 && opaqueEncoding(set, chunk) === undefined),
        );
        if (clipped.includes(1)) merger ??= new ChunkMerger();
        yield merger?.merge(set, { clipped }) ?? set;
      }
    },
  };
}
