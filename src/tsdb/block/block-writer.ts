import { assert } from "../../base/assert.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { CHUNK_ENCODING } from "../../storage/encoded-series.ts";
import { discardBlockOutput } from "../data-remover.ts";
import { CHUNKS_DIRECTORY, INDEX_FILE, META_FILE } from "./block-files.ts";
import type { BlockMeta, CompactionHistory, ThanosSection } from "./block-meta.ts";
import { ChunkWriter } from "./chunk-writer.ts";
import { formatBlockMeta } from "./format-block-meta.ts";
import { IndexWriter } from "./index-writer.ts";
import type { SeriesSource } from "./series-source.ts";
import { UncountedParts } from "./uncounted-parts.ts";

/** What of meta.json does not follow from the series. */
export interface BlockDescription {
  readonly ulid: string;
  /** Half-open. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly compaction: CompactionHistory;
  readonly thanos: Pick<ThanosSection, "labels" | "resolutionMs" | "source">;
}

export interface BlockWriterOptions {
  /** For tests: segments end sooner. */
  readonly segmentBytesMax?: number;
}

/**
 * Writes one block into a directory of its own: first all symbols, then the series in their order, as `SeriesSource` gives them.
 * (`writeBlock` does it from a source; whoever splits series over several blocks pushes them into several writers.)
 *
 * Chunks are copied, not decoded. In memory are the short symbols, the label pairs of each series (about 50 bytes for twelve) and one batch.
 * meta.json is written last, when all else is on disk: a directory without it holds no block, but the rest of an attempt.
 * After an error, and to give up, call `abandon`.
 */
export class BlockWriter {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #index: IndexWriter;
  readonly #chunks: ChunkWriter;
  readonly #uncounted = new UncountedParts();

  private constructor(
    fileSystem: FileSystem,
    directory: string,
    index: IndexWriter,
    chunks: ChunkWriter,
  ) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#index = index;
    this.#chunks = chunks;
  }

  /** What an earlier attempt left in the directory is replaced. */
  static async create(
    fileSystem: FileSystem,
    directory: string,
    options: BlockWriterOptions = {},
  ): Promise<BlockWriter> {
    await discardBlockOutput(fileSystem, directory);
    await fileSystem.makeDirectory(`${directory}/${CHUNKS_DIRECTORY}`);
    const index = await IndexWriter.create(fileSystem, `${directory}/${INDEX_FILE}`);
    const chunks = new ChunkWriter(fileSystem, directory, options.segmentBytesMax);
    return new BlockWriter(fileSystem, directory, index, chunks);
  }

  get seriesCount(): number {
    return this.#index.seriesCount;
  }

  /** UTF-8 texts in byte order, before all series. */
  addSymbols(texts: readonly Uint8Array[]): void {
    this.#index.addSymbols(texts);
  }

  /** Takes the symbols so far out of memory. */
  async flushSymbols(): Promise<void> {
    await this.#index.flushSymbols();
  }

  /** The next series. Those without chunks are left out. */
  async add(set: EncodedSeriesSet): Promise<void> {
    assert(!set.chunkEncodings.includes(CHUNK_ENCODING.raw), "a block holds no raw samples");
    this.#uncounted.add(set);
    const chunkRefs = this.#chunks.add(set);
    await this.#chunks.flush();
    await this.#index.addSeries(set, chunkRefs);
  }

  /** The block is there, and on disk, when this resolves. A block without series is one too: see `stats` of the answer. */
  async finish(description: BlockDescription): Promise<BlockMeta> {
    const segments = await this.#chunks.finish();
    const indexBytes = await this.#index.finish();
    const { chunks, index } = { chunks: this.#chunks, index: this.#index };
    const meta: BlockMeta = {
      ulid: description.ulid,
      minTimeMs: description.minTimeMs,
      maxTimeMs: description.maxTimeMs,
      stats: {
        numSamples: chunks.sampleCount,
        numSeries: index.seriesCount,
        numChunks: chunks.chunkCount,
        ...this.#uncounted.stats,
      },
      compaction: description.compaction,
      thanos: {
        ...description.thanos,
        files: [...segments, { path: INDEX_FILE, sizeBytes: indexBytes }, { path: META_FILE }],
        indexStats: { seriesMaxBytes: index.seriesBytesMax, chunkMaxBytes: chunks.chunkBytesMax },
      },
    };
    await this.#fileSystem.syncDirectory(`${this.#directory}/${CHUNKS_DIRECTORY}`);
    await this.#fileSystem.writeFileAtomic(
      `${this.#directory}/${META_FILE}`,
      formatBlockMeta(meta),
    );
    return meta;
  }

  /** Closes the files and removes the directory. */
  async abandon(): Promise<void> {
    await this.#chunks.abandon().catch(() => undefined);
    await this.#index.abandon().catch(() => undefined);
    await discardBlockOutput(this.#fileSystem, this.#directory);
  }
}

/** A block of all series of a source. If that fails, nothing is left in the directory. */
export async function writeBlock(
  fileSystem: FileSystem,
  directory: string,
  source: SeriesSource,
  description: BlockDescription,
  options?: BlockWriterOptions,
): Promise<BlockMeta> {
  const writer = await BlockWriter.create(fileSystem, directory, options);
  try {
    for await (const texts of source.symbols()) {
      writer.addSymbols(texts);
      await writer.flushSymbols();
    }
    for await (const set of source.batches()) await writer.add(set);
    return await writer.finish(description);
  } catch (error) {
    await writer.abandon();
    throw error;
  }
}
