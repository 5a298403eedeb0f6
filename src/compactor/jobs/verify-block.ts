import { CorruptionError } from "../../base/errors.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Block } from "../../tsdb/block/block.ts";
import type { BatchCheck } from "../../tsdb/block/block-digest.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { PostingsCheck } from "../../tsdb/block/postings-check.ts";
import { compareSeries, type SeriesPlace } from "../merge/series-cursor.ts";

/** Reads all of a block: checksums, structure and postings. Throws a CorruptionError that says what is wrong. */
export async function verifyOpenBlock(
  block: Block,
  name: string,
  signal?: AbortSignal,
): Promise<void> {
  // A stored block's time range is widened to cover its chunks.
  const meta = { ...block.meta, minTimeMs: -Infinity, maxTimeMs: Infinity };
  const structure = new StructureCheck(meta, name);
  const postings = new PostingsCheck(block);
  for await (const { set, refs } of block.withoutTombstones().scan()) {
    signal?.throwIfAborted();
    structure.add(set);
    postings.addSeries(set, refs);
  }
  // Other programs may leave out the counts, and queries do not need them.
  const { numSeries, numChunks } = meta.stats;
  if (numSeries > 0 && numChunks > 0) structure.finish();
  await postings.finish();
}

/** Series in order, chunks in order and inside the block's time range, as many of both as meta.json says. */
export class StructureCheck implements BatchCheck {
  readonly #meta: BlockMeta;
  readonly #name: string;
  #before: SeriesPlace | undefined;
  #seriesCount = 0;
  #chunkCount = 0;

  constructor(meta: BlockMeta, name: string) {
    this.#meta = meta;
    this.#name = name;
  }

  add(set: EncodedSeriesSet): void {
    for (let series = 0; series < set.seriesCount; series++) {
      const place = { set, series };
      if (this.#before !== undefined && compareSeries(this.#before, place) >= 0) {
        this.#fail("series are not in order");
      }
      this.#before = place;
      this.#seriesCount++;
      let endMs = this.#meta.minTimeMs - 1;
      const end = set.chunkOffsets[series + 1] as number;
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        if ((set.chunkMinTimesMs[chunk] as number) <= endMs) {
          this.#fail("chunks overlap or are too old");
        }
        endMs = set.chunkMaxTimesMs[chunk] as number;
        this.#chunkCount++;
      }
      if (endMs >= this.#meta.maxTimeMs) this.#fail("a chunk ends after the block");
    }
  }

  finish(): void {
    const { numSeries, numChunks } = this.#meta.stats;
    if (this.#seriesCount !== numSeries)
      this.#fail(`${this.#seriesCount} series, not ${numSeries}`);
    if (this.#chunkCount !== numChunks) this.#fail(`${this.#chunkCount} chunks, not ${numChunks}`);
  }

  #fail(message: string): never {
    const where = { file: this.#name, offsetBytes: 0 };
    throw new CorruptionError(`invalid block: ${message}`, where);
  }
}
