/** Copies what a cut has marked out of a head, a piece at a time. Each series is in one piece, with the label pairs that it needs. */
import { ByteWriter } from "../../base/byte-writer.ts";
import type { CutSeries } from "../../kernel/host/cut-columns.ts";
import type { HeadKernel, RefSlice } from "../../kernel/host/head-kernel.ts";

/** What each takes at the peak of writing and verifying a block. */
const COST = { series: 64, label: 12, chunk: 28, pair: 160, textByte: 3 };
const PAIRS_BUFFER_BYTES = 256 * 1024;
/** The kernel keeps the buffers in which it collects a slice. */
const SLICE_CHUNKS = 65_536;

/** Old samples of a head on their way into blocks: see `Head.cut`. */
export interface HeadCut {
  /** Good until the next cut or trim. */
  readonly pieces: CutPieces;
  readonly chunkFiles: readonly { readonly file: number; readonly path: string }[];
  /** Memory ran short before the last series: cut again after the trim. */
  readonly isPartial: boolean;
}

export interface CutPiece {
  readonly series: readonly CutSeries[];
  /** WAL entries of kind 1 (docs/internals/formats/wal-records.md): what the pair ids of the series stand for. */
  readonly pairs: readonly Uint8Array[];
}

export class CutPieces {
  readonly #kernel: HeadKernel;
  readonly #slices: RefSlice[] = [];
  #next = 0;
  /** Of a slice that the last piece had no room for. */
  #rest: CutSeries | undefined;

  constructor(kernel: HeadKernel) {
    this.#kernel = kernel;
  }

  /** `chunkCount`: how many of its chunks are marked, as far as known. */
  addSlice({ fromRef, toRef }: RefSlice, chunkCount: number): void {
    const step = Math.ceil((toRef - fromRef) * Math.min(1, SLICE_CHUNKS / chunkCount));
    for (let from = fromRef; from < toRef; from += step)
      this.#slices.push({ fromRef: from, toRef: Math.min(toRef, from + step) });
  }

  /** At least one series, and more while they cost less than `bytesMax` to write. Undefined: all are taken. */
  async take(bytesMax: number, pause: () => Promise<void>): Promise<CutPiece | undefined> {
    const piece = new PieceBuilder(this.#kernel);
    while (piece.costBytes < bytesMax) {
      const series = this.#rest ?? this.#collect();
      if (series === undefined) break;
      this.#rest = piece.add(series, bytesMax);
      await pause();
    }
    return piece.finish();
  }

  #collect(): CutSeries | undefined {
    const slice = this.#slices[this.#next++];
    return slice && this.#kernel.collectCut(slice);
  }
}

class PieceBuilder {
  readonly #kernel: HeadKernel;
  readonly #series: CutSeries[] = [];
  readonly #pairs: Uint8Array[] = [];
  readonly #buffer = new ByteWriter();
  /** A bit for each pair id. */
  readonly #hasPair: Uint8Array;
  costBytes = 0;

  constructor(kernel: HeadKernel) {
    this.#kernel = kernel;
    this.#hasPair = new Uint8Array((kernel.pairEnd >>> 3) + 1);
  }

  /** Returns the series that it has no room for, or no time in one step. */
  add(series: CutSeries, bytesMax: number): CutSeries | undefined {
    const { seriesCount, pairOffsets, pairIds, chunkOffsets } = series;
    const buffers = this.#pairs.length;
    let count = 0;
    for (; count < seriesCount && this.costBytes < bytesMax; count++) {
      if (this.#pairs.length > buffers + 1) break;
      const [begin, end] = [pairOffsets[count] as number, pairOffsets[count + 1] as number];
      for (let label = begin; label < end; label++) this.#addPair(pairIds[label] as number);
      const chunks = (chunkOffsets[count + 1] as number) - (chunkOffsets[count] as number);
      this.costBytes += COST.series + COST.label * (end - begin) + COST.chunk * chunks;
    }
    if (count > 0) this.#series.push(count === seriesCount ? series : copyOf(series, 0, count));
    return count === seriesCount ? undefined : copyOf(series, count, seriesCount);
  }

  finish(): CutPiece | undefined {
    if (this.#series.length === 0) return undefined;
    this.#flush();
    return { series: this.#series, pairs: this.#pairs };
  }

  #addPair(id: number): void {
    const bits = this.#hasPair[id >>> 3] as number;
    if ((bits & (1 << (id & 7))) !== 0) return;
    this.#hasPair[id >>> 3] = bits | (1 << (id & 7));
    const { entries } = this.#kernel.exportPairs(id, 1, "dense");
    this.#buffer.append(entries);
    this.costBytes += COST.pair + COST.textByte * entries.length;
    if (this.#buffer.length >= PAIRS_BUFFER_BYTES) this.#flush();
  }

  #flush(): void {
    this.#pairs.push(this.#buffer.written.slice());
    this.#buffer.length = 0;
  }
}

function copyOf(series: CutSeries, from: number, to: number): CutSeries {
  const rebased = (offsets: Uint32Array): Uint32Array =>
    offsets.slice(from, to + 1).map((offset) => offset - (offsets[from] as number));
  const [first, end] = [series.chunkOffsets[from], series.chunkOffsets[to]];
  return {
    seriesCount: to - from,
    ids: series.ids.slice(4 * from, 4 * to),
    pairOffsets: rebased(series.pairOffsets),
    pairIds: series.pairIds.slice(series.pairOffsets[from], series.pairOffsets[to]),
    chunkOffsets: rebased(series.chunkOffsets),
    chunkMinTimesMs: series.chunkMinTimesMs.slice(first, end),
    chunkFiles: series.chunkFiles.slice(first, end),
    chunkByteOffsets: series.chunkByteOffsets.slice(first, end),
    chunkByteLengths: series.chunkByteLengths.slice(first, end),
    chunkIsLate: series.chunkIsLate.slice(first, end),
  };
}
