import { Buffer } from "node:buffer";
import { CorruptionError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Block } from "../../tsdb/block/block.ts";
import type { BatchCheck } from "../../tsdb/block/block-digest.ts";
import type { Texts } from "../../tsdb/block/block-header.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { hashBytes } from "../../tsdb/block/hash.ts";
import { checkForeignPostings, PostingsCheck } from "../../tsdb/block/postings-check.ts";
import { compareSeries, type SeriesPlace } from "../merge/series-cursor.ts";

/** Reads all of a block: checksums, structure and postings. Throws a CorruptionError that says what is wrong. */
export async function verifyOpenBlock(
  block: Block,
  name: string,
  signal?: AbortSignal,
): Promise<void> {
  if (block.repair !== undefined) return await verifyForeignBlock(block, name, signal);
  // A stored block's time range is widened to cover its chunks.
  const meta = { ...block.meta, minTimeMs: -Infinity, maxTimeMs: Infinity };
  const structure = new StructureCheck(meta, name);
  const postings = new PostingsCheck(block);
  const { numbers, hashes } = await withoutTexts(block, name, signal);
  for await (const { set, refs } of block.withoutTombstones().scan(numbers)) {
    signal?.throwIfAborted();
    structure.add(set);
    postings.addHashed(set, refs, hashes);
    freeBytes([set.data]);
  }
  // Other programs may leave out the counts, and queries do not need them.
  const { numSeries, numChunks } = meta.stats;
  if (numSeries > 0 && numChunks > 0) structure.finish();
  await postings.finish();
}

/** A flaw that reading repairs is no corruption. */
async function verifyForeignBlock(
  block: Block,
  name: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { numbers } = await withoutTexts(block, name, signal);
  for await (const { set } of block.withoutTombstones().scan(numbers)) {
    signal?.throwIfAborted();
    freeBytes([set.data]);
  }
  const found = await checkForeignPostings(block, signal);
  const { stats, compaction } = block.meta;
  // The sources of a merged block may be deleted on its word.
  const isShort = found.numSeries < stats.numSeries || found.numChunks < stats.numChunks;
  if (compaction.level === 1 || !isShort) return;
  throw new CorruptionError(
    `invalid block: ${found.numSeries} series and ${found.numChunks} chunks, not ${stats.numSeries} and ${stats.numChunks}`,
    { file: name, offsetBytes: 0 },
  );
}

/** The texts may be larger than the memory. The numbers of their symbols, in four bytes each, have the same order. */
async function withoutTexts(
  block: Block,
  name: string,
  signal: AbortSignal | undefined,
): Promise<{ readonly numbers: Texts; readonly hashes: Int32Array }> {
  const { symbolCount } = block.header;
  const numbers = {
    bytes: Buffer.alloc(4 * symbolCount),
    offsets: new Uint32Array(symbolCount + 1),
  };
  const hashes = new Int32Array(symbolCount);
  let before: Uint8Array | undefined;
  let symbol = 0;
  for await (const texts of block.symbols()) {
    signal?.throwIfAborted();
    for (const text of texts) {
      if (before !== undefined && Buffer.compare(before, text) >= 0) {
        const where = { file: name, offsetBytes: 0 };
        throw new CorruptionError("invalid block: symbols are not in order", where);
      }
      before = text;
      hashes[symbol] = hashBytes(text, 0, text.length);
      numbers.offsets[symbol + 1] = numbers.bytes.writeUInt32BE(symbol, 4 * symbol);
      symbol++;
    }
  }
  return { numbers, hashes };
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
