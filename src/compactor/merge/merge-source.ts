import { opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";

/**
 * As the block's own batches, except that an opaque chunk cut by a tombstone is no error: the job's verification fails unless the job
 * deletes the rest of it.
 */
export function mergeSource(block: Block): SeriesSource {
  return {
    symbols: () => block.symbols(),
    async *batches() {
      let merger: ChunkMerger | undefined;
      for await (const { set, clipped: tombstoned } of block.scan()) {
        const clipped = tombstoned.map((flags, chunk) =>
          Number(flags !== 0 && opaqueEncoding(set, chunk) === undefined),
        );
        if (clipped.includes(1)) merger ??= new ChunkMerger();
        yield merger?.merge(set, { clipped }) ?? set;
      }
    },
  };
}
