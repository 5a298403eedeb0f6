/** The result of a collect, and how its pieces are joined. */
import { freeBytes } from "../../base/free-bytes.ts";
import { copyText } from "../../base/text-column.ts";
import type { Work } from "../../base/work.ts";
import { SERIES_ID_BYTES } from "./series-id.ts";

/** Columns of storage/encoded-series.ts, but for closed chunks, whose bytes lie in file `chunkFiles[c]` (0 = in data). */
export interface CollectedSeries {
  readonly seriesCount: number;
  readonly symbolBytes: Uint8Array;
  readonly symbolOffsets: Uint32Array;
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkMaxTimesMs: Float64Array;
  readonly chunkEncodings: Uint8Array;
  readonly chunkFiles: Uint32Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
  readonly data: Uint8Array;
  readonly seriesIds?: Uint8Array;
}

/** Complete in itself, with a symbol table of its own. */
export interface CollectedPiece {
  readonly series: CollectedSeries;
  /** By symbol: twice the id of its pair, or twice the id of its name plus one. */
  readonly symbolKeys: Uint32Array;
  readonly sizeBytes: number;
}

type Column = Exclude<keyof CollectedSeries, "seriesCount">;

/** Each text is one symbol of the result. The pieces are given away. `keyEnd` is above every symbol key. */
export function* joinPieces(
  pieces: readonly CollectedPiece[],
  keyEnd: number,
): Work<CollectedSeries> {
  const [only] = pieces;
  if (only !== undefined && pieces.length === 1) return only.series;
  const joiner = new Joiner(yield* allocate(pieces), keyEnd);
  for (const piece of pieces) {
    joiner.add(piece);
    yield;
  }
  return joiner.result;
}

/** Clearing a large column takes a while, so each is a step. */
function* allocate(pieces: readonly CollectedPiece[]): Work<CollectedSeries> {
  function* column<Array>(Type: new (length: number) => Array, name: Column): Work<Array> {
    yield;
    const total = pieces.reduce((sum, { series }) => sum + (series[name]?.length ?? 0), 0);
    const isOffsets = name === "labelOffsets" || name === "chunkOffsets";
    return new Type(isOffsets ? seriesCount + 1 : total);
  }
  const seriesCount = pieces.reduce((sum, { series }) => sum + series.seriesCount, 0);
  return {
    seriesCount,
    symbolBytes: yield* column(Uint8Array, "symbolBytes"),
    symbolOffsets: yield* column(Uint32Array, "symbolOffsets"),
    labelOffsets: yield* column(Uint32Array, "labelOffsets"),
    labels: yield* column(Uint32Array, "labels"),
    chunkOffsets: yield* column(Uint32Array, "chunkOffsets"),
    chunkMinTimesMs: yield* column(Float64Array, "chunkMinTimesMs"),
    chunkMaxTimesMs: yield* column(Float64Array, "chunkMaxTimesMs"),
    chunkEncodings: yield* column(Uint8Array, "chunkEncodings"),
    chunkFiles: yield* column(Uint32Array, "chunkFiles"),
    chunkByteOffsets: yield* column(Uint32Array, "chunkByteOffsets"),
    chunkByteLengths: yield* column(Uint32Array, "chunkByteLengths"),
    data: yield* column(Uint8Array, "data"),
    ...(pieces.some(({ series }) => series.seriesIds !== undefined) && {
      seriesIds: yield* column(Uint8Array, "seriesIds"),
    }),
  };
}

class Joiner {
  readonly #all: CollectedSeries;
  /** Symbol + 1 by key. Pages that are not touched take no memory. */
  readonly #symbolOfKey: Uint32Array;
  #symbols = 0;
  #series = 0;
  #labels = 0;
  #chunks = 0;
  #dataBytes = 0;

  constructor(all: CollectedSeries, keyEnd: number) {
    this.#all = all;
    this.#symbolOfKey = new Uint32Array(keyEnd);
  }

  get result(): CollectedSeries {
    const { symbolBytes, symbolOffsets } = this.#all;
    return {
      ...this.#all,
      symbolBytes: symbolBytes.subarray(0, symbolOffsets[this.#symbols]),
      symbolOffsets: symbolOffsets.subarray(0, this.#symbols + 1),
    };
  }

  add(piece: CollectedPiece): void {
    const { seriesCount, ...columns } = piece.series;
    this.#addLabels(piece.series, this.#addSymbols(piece));
    this.#addChunks(piece.series);
    if (columns.seriesIds !== undefined) {
      this.#all.seriesIds?.set(columns.seriesIds, SERIES_ID_BYTES * this.#series);
    }
    this.#series += seriesCount;
    freeBytes(Object.values(columns));
  }

  /** Returns the new number of each symbol. */
  #addSymbols({ series, symbolKeys }: CollectedPiece): Uint32Array {
    const { symbolBytes, symbolOffsets } = this.#all;
    const known = this.#symbolOfKey;
    const numbers = new Uint32Array(symbolKeys.length);
    for (let i = 0; i < symbolKeys.length; i++) {
      const key = symbolKeys[i] as number;
      if (known[key] === 0) {
        const from = series.symbolOffsets[i] as number;
        const length = (series.symbolOffsets[i + 1] as number) - from;
        const at = symbolOffsets[this.#symbols] as number;
        copyText(series.symbolBytes, from, length, symbolBytes, at);
        symbolOffsets[++this.#symbols] = at + length;
        known[key] = this.#symbols;
      }
      numbers[i] = (known[key] as number) - 1;
    }
    return numbers;
  }

  #addLabels(piece: CollectedSeries, symbols: Uint32Array): void {
    const { labels, labelOffsets } = this.#all;
    const [first, before] = [this.#series, this.#labels];
    for (let i = 0; i < piece.labels.length; i++) {
      labels[2 * before + i] = symbols[piece.labels[i] as number] as number;
    }
    for (let i = 1; i <= piece.seriesCount; i++) {
      labelOffsets[first + i] = before + (piece.labelOffsets[i] as number);
    }
    this.#labels += piece.labels.length / 2;
  }

  #addChunks(piece: CollectedSeries): void {
    const all = this.#all;
    const [first, before] = [this.#series, this.#chunks];
    for (let i = 1; i <= piece.seriesCount; i++) {
      all.chunkOffsets[first + i] = before + (piece.chunkOffsets[i] ?? 0);
    }
    for (let i = 0; i < piece.chunkFiles.length; i++) {
      const shift = piece.chunkFiles[i] === 0 ? this.#dataBytes : 0;
      all.chunkByteOffsets[before + i] = (piece.chunkByteOffsets[i] as number) + shift;
    }
    all.chunkMinTimesMs.set(piece.chunkMinTimesMs, before);
    all.chunkMaxTimesMs.set(piece.chunkMaxTimesMs, before);
    all.chunkEncodings.set(piece.chunkEncodings, before);
    all.chunkFiles.set(piece.chunkFiles, before);
    all.chunkByteLengths.set(piece.chunkByteLengths, before);
    all.data.set(piece.data, this.#dataBytes);
    this.#chunks += piece.chunkFiles.length;
    this.#dataBytes += piece.data.length;
  }
}
