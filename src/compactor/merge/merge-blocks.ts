/**
 * One block, or one for each shard, out of the series of many: streaming, with one batch of each source in memory.
 *
 * Where only some of the series go into a block, its symbols are found by a pass over the labels before the one that writes. Else a block would
 * keep the texts of all series that were ever deleted, and each shard those of all others.
 */

import type { FileSystem } from "../../base/file-system.ts";
import { freeLargeBytes } from "../../base/free-bytes.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { spansLeft } from "../../blocks/deletions/time-spans.ts";
import { CHUNK_ENCODING } from "../../storage/encoded-series.ts";
import { shardOfSeries } from "../../storage/series-shard.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type BlockDescription, BlockWriter } from "../../tsdb/block/block-writer.ts";
import { isLossless } from "../../tsdb/block/lossless.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import { ChunkPacker } from "../../tsdb/block/pack-chunks.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import type { ValueConflicts } from "../../tsdb/block/value-conflicts.ts";
import { WindowCutter } from "../../tsdb/downsample/cut-windows.ts";
import { areConsecutive, areReplicas, type ChunkRef, mergedChunks } from "./merge-chunks.ts";
import { eachSeries } from "./merge-series.ts";
import { mergeSymbols } from "./merge-symbols.ts";
import { SeriesBatch } from "./series-batch.ts";
import type { SeriesCursor } from "./series-cursor.ts";
import type { SeriesEdits } from "./series-edits.ts";
import { SymbolUse } from "./symbol-use.ts";

export interface MergeOutput {
  readonly directory: string;
  readonly description: BlockDescription;
}

/**
 * The blocks are on disk when this resolves; if it rejects, nothing is left of them. Those without series are written too. The floats
 * of a block that is described as a lossless copy are packed. `hasUnusedSymbols`: the sources lack series whose symbols they list.
 */
export async function mergeBlocks(
  files: FileSystem,
  sources: readonly SeriesSource[],
  outputs: readonly MergeOutput[],
  edits: SeriesEdits,
  hasUnusedSymbols = false,
  conflicts?: ValueConflicts,
): Promise<BlockMeta[]> {
  const shards: Shard[] = [];
  try {
    const merger = new ChunkMerger(conflicts);
    let packer: ChunkPacker | undefined;
    for (const { directory, description } of outputs) {
      const writer = await BlockWriter.create(files, directory);
      const packs = isLossless(description) ? (packer ??= new ChunkPacker()) : undefined;
      shards.push(new Shard(writer, description, merger, packs));
    }
    await new Merge(sources, shards, edits).run(hasUnusedSymbols);
    const metas: BlockMeta[] = [];
    for (const shard of shards) metas.push(await shard.finish());
    return metas;
  } catch (error) {
    for (const shard of shards) await shard.abandon();
    throw error;
  }
}

class Shard {
  readonly batch = new SeriesBatch();
  readonly #writer: BlockWriter;
  readonly #description: BlockDescription;
  readonly #merger: ChunkMerger;
  readonly #packer: ChunkPacker | undefined;

  constructor(
    writer: BlockWriter,
    description: BlockDescription,
    merger: ChunkMerger,
    packer: ChunkPacker | undefined,
  ) {
    this.#writer = writer;
    this.#description = description;
    this.#merger = merger;
    this.#packer = packer;
  }

  get resolutionMs(): number {
    return this.#description.thanos.resolutionMs;
  }

  async addSymbols(texts: readonly Uint8Array[]): Promise<void> {
    this.#writer.addSymbols(texts);
    await this.#writer.flushSymbols();
  }

  async flush(): Promise<void> {
    if (this.batch.isEmpty) return;
    const { set, clipped } = this.batch.take();
    const merged = this.#merger.merge(set, { clipped });
    const packed = this.#packer?.pack(merged) ?? merged;
    await this.#writer.add(packed);
    freeLargeBytes([set.data, merged.data, packed.data]);
  }

  async finish(): Promise<BlockMeta> {
    await this.flush();
    return this.#writer.finish(this.#description);
  }

  abandon(): Promise<void> {
    return this.#writer.abandon();
  }
}

class Merge {
  readonly #sources: readonly SeriesSource[];
  readonly #shards: readonly Shard[];
  readonly #edits: SeriesEdits;
  readonly #cutter: WindowCutter;

  constructor(sources: readonly SeriesSource[], shards: readonly Shard[], edits: SeriesEdits) {
    this.#sources = sources;
    this.#shards = shards;
    this.#edits = edits;
    this.#cutter = new WindowCutter(shards[0]?.resolutionMs ?? 0);
  }

  async run(hasUnusedSymbols: boolean): Promise<void> {
    const isWhole = this.#shards.length === 1 && this.#edits.areNone && !hasUnusedSymbols;
    if (isWhole) await this.#copySymbols();
    else await this.#findSymbols();
    await eachSeries(this.#sources, (members) => {
      const [first] = members as [SeriesCursor, ...SeriesCursor[]];
      const cuts = this.#edits.cutsOf(first);
      const shard = this.#shards[this.#shardOf(first)] as Shard;
      if (cuts.length === 0 && areConsecutive(members)) {
        for (const member of members) addWhole(shard.batch, member);
      } else if (cuts.length === 0 && areReplicas(members)) addWhole(shard.batch, first);
      else if (!this.#addParts(shard.batch, members, cuts)) return undefined;
      shard.batch.endSeries(first);
      return shard.batch.isFull ? shard.flush() : undefined;
    });
  }

  async #copySymbols(): Promise<void> {
    const [shard] = this.#shards as [Shard, ...Shard[]];
    for await (const texts of mergeSymbols(this.#sources)) await shard.addSymbols(texts);
  }

  async #findSymbols(): Promise<void> {
    const use = new SymbolUse(this.#shards.length);
    for await (const texts of mergeSymbols(this.#sources)) use.add(texts);
    await eachSeries(this.#sources, (members) => {
      const first = members[0] as SeriesCursor;
      if (!this.#edits.isGone(members)) use.note(this.#shardOf(first), first);
      return undefined;
    });
    let first = 0;
    for await (const texts of mergeSymbols(this.#sources)) {
      for (const [index, shard] of this.#shards.entries())
        await shard.addSymbols(use.usedOf(index, texts, first));
      first += texts.length;
    }
  }

  #shardOf(cursor: SeriesCursor): number {
    const { length: count } = this.#shards;
    return count === 1 ? 0 : shardOfSeries(cursor.set, cursor.series, count);
  }

  /** False: nothing is left of the series. */
  #addParts(
    batch: SeriesBatch,
    members: readonly SeriesCursor[],
    cuts: readonly TimeRange[],
  ): boolean {
    let added = 0;
    for (const { ref, span, isWhole } of partsOf(members, cuts, this.#cutter)) {
      const { set, chunk } = ref;
      if (isWhole) batch.addChunks(set, chunk, chunk + 1);
      else if (set.chunkEncodings[chunk] !== CHUNK_ENCODING.aggregates) batch.addPart(ref, span);
      else {
        const pieces = [...this.#cutter.cutAll(set, chunk, span)];
        if (pieces.length === 0) continue;
        for (const piece of pieces) batch.addChunks(piece, 0, 1);
      }
      added++;
    }
    return added > 0;
  }
}

function addWhole(batch: SeriesBatch, { set, series }: SeriesCursor): void {
  batch.addChunks(set, set.chunkOffsets[series] as number, set.chunkOffsets[series + 1] as number);
}

interface ChunkPart {
  readonly ref: ChunkRef;
  readonly span: TimeRange;
  readonly isWhole: boolean;
}

/** What is left of the chunks of a series, by time. */
function partsOf(
  members: readonly SeriesCursor[],
  cuts: readonly TimeRange[],
  cutter: WindowCutter,
): ChunkPart[] {
  const parts = mergedChunks(members).flatMap((ref) => {
    const minTimeMs = ref.set.chunkMinTimesMs[ref.chunk] as number;
    const maxTimeMs = ref.set.chunkMaxTimesMs[ref.chunk] as number;
    const left = spansLeft({ minTimeMs, maxTimeMs }, cutter.cutsIn(ref.set, ref.chunk, cuts));
    const isWhole =
      left.length === 1 && left[0]?.minTimeMs === minTimeMs && left[0].maxTimeMs === maxTimeMs;
    return left.map((span) => ({ ref, span, isWhole }));
  });
  // The later part of one chunk may begin after the next chunk does.
  if (cuts.length > 0) parts.sort((left, right) => left.span.minTimeMs - right.span.minTimeMs);
  return parts;
}
