import { must } from "../../base/assert.ts";
import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { freeLargeBytes } from "../../base/free-bytes.ts";
import { ChunkKernel } from "../../kernel/host/chunk-kernel.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { BlockDigest } from "../block/block-digest.ts";
import { ChunkMerger } from "../block/merge-chunks.ts";
import type { SeriesSource } from "../block/series-source.ts";
import type { ValueConflicts } from "../block/value-conflicts.ts";
import { FRAME_HEADER_BYTES, readFrameHeader } from "../head-chunks/format.ts";
import { type RangeSource, readRanges } from "../head-chunks/range-reader.ts";
import { countSamples } from "./count-samples.ts";
import type { CutLabels } from "./cut-labels.ts";
import type { CutTable } from "./cut-series.ts";

/** Chunk bytes of one batch: each batch goes once through the chunk files, so fewer and larger ones cost less time. */
const BATCH_BYTES = 64 * 1024 * 1024;
/** What a batch holds beside the data. */
const CHUNK_BYTES = 64;
const LABEL_BYTES = 8;
const BATCH_SERIES = 65_536;
const SYMBOLS_AT_ONCE = 4096;

let kernel: ChunkKernel | undefined;

type LabelColumns = "seriesCount" | "symbolBytes" | "symbolOffsets" | "labelOffsets" | "labels";

/** Part of a cut: series in the order of a block, and their chunks of one block range. */
export interface CutPart {
  readonly series: Uint32Array;
  /** Chunk numbers of the table; those of series[i] are chunks[chunkOffsets[i] .. chunkOffsets[i+1]]. */
  readonly chunks: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly batchBytes?: number | undefined;
}

/** What a head has cut, read from its chunk files. Samples that came late are in chunks of their own there, and are merged in. */
export class CutSource implements SeriesSource {
  /** What the block must hold, once all batches are read. Series count by the ids they were pushed with, not by `CutLabels`. */
  readonly digest = new BlockDigest();
  readonly #labels: CutLabels;
  readonly #table: CutTable;
  readonly #part: CutPart;
  readonly #files: CutFiles;
  readonly conflicts: ValueConflicts = { count: 0 };
  readonly #merger = new ChunkMerger(this.conflicts);
  readonly #onCorruptChunk: (error: CorruptionError) => void;

  /** A corrupt chunk is left out unless `onCorruptChunk` throws. */
  constructor(
    labels: CutLabels,
    table: CutTable,
    part: CutPart,
    files: CutFiles,
    onCorruptChunk: (error: CorruptionError) => void,
  ) {
    this.#onCorruptChunk = onCorruptChunk;
    this.#labels = labels;
    this.#table = table;
    this.#part = part;
    this.#files = files;
  }

  async *symbols(): AsyncGenerator<readonly Uint8Array[]> {
    const { symbolBytes, symbolOffsets } = this.#labels;
    const used = this.#usedSymbols();
    let texts: Uint8Array[] = [];
    for (let symbol = 0; symbol < used.length; symbol++) {
      if (used[symbol] === 0) continue;
      texts.push(symbolBytes.subarray(symbolOffsets[symbol], symbolOffsets[symbol + 1]));
      if (texts.length < SYMBOLS_AT_ONCE) continue;
      yield texts;
      texts = [];
    }
    if (texts.length > 0) yield texts;
  }

  /** A byte per symbol: 1 if a series of this part has it. */
  #usedSymbols(): Uint8Array {
    const { names, values, symbolOffsets } = this.#labels;
    const { labels, labelOffsets } = this.#table;
    const used = new Uint8Array(symbolOffsets.length - 1);
    for (const series of this.#part.series) {
      const end = labelOffsets[series + 1] as number;
      for (let i = labelOffsets[series] as number; i < end; i++) {
        const place = labels[i] as number;
        used[names[place] as number] = 1;
        used[values[place] as number] = 1;
      }
    }
    return used;
  }

  async *batches(): AsyncGenerator<EncodedSeriesSet> {
    const { series, chunks, chunkOffsets } = this.#part;
    const { chunkByteLengths, labelOffsets } = this.#table;
    const bytesMax = Math.min(BATCH_BYTES, this.#part.batchBytes ?? Infinity);
    for (let from = 0; from < series.length;) {
      let to = from;
      let sizeBytes = 0;
      while (to < series.length && to - from < BATCH_SERIES && sizeBytes < bytesMax) {
        const end = chunkOffsets[to + 1] as number;
        for (let i = chunkOffsets[to] as number; i < end; i++) {
          sizeBytes += CHUNK_BYTES + (chunkByteLengths[chunks[i] as number] as number);
        }
        const number = series[to++] as number;
        const labels = (labelOffsets[number + 1] as number) - (labelOffsets[number] as number);
        sizeBytes += LABEL_BYTES * labels;
      }
      const set = { ...this.#labelsOf(from, to), ...(await this.#chunksOf(from, to)) };
      this.#addToDigest(set, from);
      yield this.#merger.merge(set);
      freeLargeBytes([set.data]);
      from = to;
    }
  }

  #addToDigest(set: EncodedSeriesSet, from: number): void {
    const { ids } = this.#table;
    kernel ??= new ChunkKernel();
    for (let i = 0; i < set.seriesCount; i++) {
      const at = 4 * (this.#part.series[from + i] as number);
      const count = countSamples(set, i, kernel);
      this.digest.add(
        ids[at] as number,
        ids[at + 1] as number,
        ids[at + 2] as number,
        ids[at + 3] as number,
        count,
      );
    }
  }

  /** All batches share their symbols. */
  #labelsOf(from: number, to: number): Pick<EncodedSeriesSet, LabelColumns> {
    const { symbolBytes, symbolOffsets, names, values } = this.#labels;
    const { labels: places, labelOffsets: placeOffsets } = this.#table;
    const { series } = this.#part;
    const labelOffsets = new Uint32Array(to - from + 1);
    for (let i = from; i < to; i++) {
      const number = series[i] as number;
      const count = (placeOffsets[number + 1] as number) - (placeOffsets[number] as number);
      labelOffsets[i - from + 1] = (labelOffsets[i - from] as number) + count;
    }
    const labels = new Uint32Array(2 * (labelOffsets[to - from] as number));
    let at = 0;
    for (let i = from; i < to; i++) {
      const number = series[i] as number;
      const end = placeOffsets[number + 1] as number;
      for (let label = placeOffsets[number] as number; label < end; label++) {
        const place = places[label] as number;
        labels[at++] = names[place] as number;
        labels[at++] = values[place] as number;
      }
    }
    return { seriesCount: to - from, symbolBytes, symbolOffsets, labelOffsets, labels };
  }

  async #chunksOf(from: number, to: number): Promise<Omit<EncodedSeriesSet, LabelColumns>> {
    const { chunks, chunkOffsets } = this.#part;
    const first = chunkOffsets[from] as number;
    const numbers = chunks.subarray(first, chunkOffsets[to]);
    const chunkByteLengths = pick(this.#table.chunkByteLengths, numbers);
    const { data, starts } = await this.#files.readFrames({
      files: pick(this.#table.chunkFiles, numbers),
      offsets: pick(this.#table.chunkByteOffsets, numbers),
      lengths: chunkByteLengths,
    });
    const view = new DataView(data.buffer, data.byteOffset, data.length);
    const intact = new Uint32Array(numbers.length);
    const offsets = new Uint32Array(to - from + 1);
    let count = 0;
    for (let i = from, chunk = 0; i < to; i++) {
      for (; chunk < (chunkOffsets[i + 1] as number) - first; chunk++) {
        const start = starts[chunk] as number;
        const end = start + FRAME_HEADER_BYTES + (chunkByteLengths[chunk] as number);
        // The block gets new checksums, which would hide the damage for good.
        if (crc32c(data.subarray(start, end)) === view.getUint32(end, true))
          intact[count++] = chunk;
        else this.#reportCorrupt(numbers[chunk] as number);
      }
      offsets[i - from + 1] = count;
    }
    return {
      chunkOffsets: offsets,
      ...readHeaders(view, pick(starts, intact.subarray(0, count))),
      data,
    };
  }

  #reportCorrupt(chunk: number): void {
    this.#onCorruptChunk(
      new CorruptionError(
        "the checksum of a head chunk does not match. With -ingester.wal.on-corruption=quarantine the block is written without such chunks",
        {
          file: this.#files.path(this.#table.chunkFiles[chunk] as number),
          offsetBytes: this.#table.chunkByteOffsets[chunk] as number,
        },
      ),
    );
  }
}

function readHeaders(
  view: DataView,
  starts: Uint32Array,
): Omit<EncodedSeriesSet, LabelColumns | "chunkOffsets" | "data"> {
  const columns = {
    chunkMinTimesMs: new Float64Array(starts.length),
    chunkMaxTimesMs: new Float64Array(starts.length),
    chunkEncodings: new Uint8Array(starts.length),
    chunkByteOffsets: starts.map((start) => start + FRAME_HEADER_BYTES),
    chunkByteLengths: new Uint32Array(starts.length),
  };
  for (let chunk = 0; chunk < starts.length; chunk++) {
    const header = readFrameHeader(view, starts[chunk] as number);
    columns.chunkMinTimesMs[chunk] = header.minTimeMs;
    columns.chunkMaxTimesMs[chunk] = header.maxTimeMs;
    columns.chunkEncodings[chunk] = header.encoding;
    columns.chunkByteLengths[chunk] = header.dataBytes;
  }
  return columns;
}

/** The head-chunk files of a cut. They are written and do not change; the head keeps them until the block is durable. */
export class CutFiles {
  readonly #source: RangeSource;

  private constructor(source: RangeSource) {
    this.#source = source;
  }

  static async open(
    files: FileSystem,
    chunkFiles: readonly { readonly file: number; readonly path: string }[],
  ): Promise<CutFiles> {
    const paths = new Map(chunkFiles.map(({ file, path }) => [file, path]));
    const path = (file: number): string => must(paths.get(file), "the head has named the file");
    const sizes = new Map<number, number>();
    for (const { file, path } of chunkFiles) sizes.set(file, (await files.stat(path)).sizeBytes);
    return new CutFiles({
      writtenBytes: (file) => must(sizes.get(file), "the head has named the file"),
      copyPending: (file) => {
        throw new CorruptionError("the file ends before a chunk of the head", {
          file: path(file),
          offsetBytes: sizes.get(file) ?? 0,
        });
      },
      open: (file) => files.open(path(file), "read"),
      path,
    });
  }

  path(file: number): string {
    return this.#source.path(file);
  }

  /** Whole frames of chunks whose data begin at `offsets`; `starts` are those of the headers. */
  async readFrames(data: {
    readonly files: Uint32Array;
    readonly offsets: Uint32Array;
    readonly lengths: Uint32Array;
  }): Promise<{ readonly data: Uint8Array; readonly starts: Uint32Array }> {
    const read = await readRanges({ ...data, withFrames: true }, this.#source, 0, undefined);
    return { data: read.data, starts: read.starts.map((start) => start - FRAME_HEADER_BYTES) };
  }
}

function pick(column: Uint32Array, indices: Uint32Array): Uint32Array {
  const picked = new Uint32Array(indices.length);
  for (let i = 0; i < indices.length; i++) picked[i] = column[indices[i] as number] as number;
  return picked;
}
