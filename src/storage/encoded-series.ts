import { isHistogramEncoding } from "../kernel/host/histogram-chunks.ts";
import * as Chunks from "../kernel/layout/chunks.ts";

/**
 * Series with their encoded chunks: what an ingester or a store-gateway answers to `select`, and what a
 * query worker is given. Columnar and made of typed arrays only, so that it moves between threads without
 * a copy and between processes with one.
 *
 *     series i: labels    labels[2*labelOffsets[i] .. 2*labelOffsets[i+1]]   (name symbol, value symbol) pairs
 *               chunks    chunkOffsets[i] .. chunkOffsets[i+1]
 *     symbol s: UTF-8     symbolBytes[symbolOffsets[s] .. symbolOffsets[s+1]]
 *     chunk c:  bytes     data[chunkByteOffsets[c] .. + chunkByteLengths[c]]
 *
 * Labels of a series are sorted by name. Series stand in no particular order. Chunks of a series are sorted
 * by minimum time; they may overlap (out-of-order samples, replicas), and where two chunks hold the same
 * timestamp the earlier chunk in this order wins. A chunk may hold samples outside of the time range asked; those outside of its own
 * minimum and maximum time do not count, so that a set can be clipped without decoding it.
 */
export interface EncodedSeriesSet {
  readonly seriesCount: number;
  readonly symbolBytes: Uint8Array;
  readonly symbolOffsets: Uint32Array;
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkMaxTimesMs: Float64Array;
  readonly chunkEncodings: Uint8Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
  readonly data: Uint8Array;
  /** The SeriesId of each series, which stands for all its labels. Only between ingesters and the merge of their results. */
  readonly seriesIds?: Uint8Array;
  /** It is set where several of the series are OTLP parts of one (hidden-parts.ts). Limits and statistics count this. */
  readonly visibleSeriesCount?: number;
  /** What whoever reads the answer has to know: why it may be incomplete. */
  readonly warnings?: readonly string[];
}

export type ChunkColumns = Pick<
  EncodedSeriesSet,
  | "chunkMinTimesMs"
  | "chunkMaxTimesMs"
  | "chunkEncodings"
  | "chunkByteOffsets"
  | "chunkByteLengths"
  | "data"
>;

/** Prometheus' numbers where Prometheus has the encoding. */
export const CHUNK_ENCODING = {
  /** Gorilla XOR, Prometheus' bit layout: u16 big-endian sample count, then the bit stream. */
  xor: Chunks.ENCODING_XOR,
  /** Native histograms, of integers and of floats. */
  histogram: Chunks.ENCODING_HISTOGRAM,
  floatHistogram: Chunks.ENCODING_FLOAT_HISTOGRAM,
  /** Floats as newer Prometheus releases can write them. Read and copied; what is encoded again becomes XOR. */
  xor2: Chunks.ENCODING_XOR2,
  /** Native histograms with start times. Read and copied; what is encoded again loses the start times. */
  histogramSt: Chunks.ENCODING_HISTOGRAM_ST,
  floatHistogramSt: Chunks.ENCODING_FLOAT_HISTOGRAM_ST,
  /** Samples as they lie in memory: (int64 little-endian timestamp ms, float64 little-endian value), sorted. */
  raw: Chunks.ENCODING_RAW,
  /**
   * Aggregates as a query reads them: what it does not need is left out, and their resolution goes with them. Bytes: the head of
   * src/kernel/assembly/query/aggregates.ts. What answers a `select` gives these, never those of a block.
   */
  windows: Chunks.ENCODING_WINDOWS,
  /** Floats in a lossless copy: docs/internals/formats/packed-chunk.md. It begins with the sample count, as XOR does. */
  packed: Chunks.ENCODING_PACKED,
  /** Thanos' aggregates in a downsampled block: count, sum, min, max, counter, each a chunk of its own. */
  aggregates: 255,
} as const;

export { isHistogramEncoding };

/** Such a chunk keeps its counter reset header in the two high bits of its sample count. */
export function isHistogramWithStarts(encoding: number | undefined): boolean {
  return encoding === CHUNK_ENCODING.histogramSt || encoding === CHUNK_ENCODING.floatHistogramSt;
}

/** Of the float samples in a block. */
export function isFloatEncoding(encoding: number | undefined): boolean {
  const { xor, xor2, packed } = CHUNK_ENCODING;
  return encoding === xor || encoding === xor2 || encoding === packed;
}

/** Of the chunks in a raw block or a lossless copy that can be decoded. */
export function isSampleEncoding(encoding: number | undefined): boolean {
  return isFloatEncoding(encoding) || isHistogramEncoding(encoding);
}

/** Every ArrayBuffer of the set, for postMessage's transfer list. */
export function transferList(set: EncodedSeriesSet): ArrayBuffer[] {
  const buffers = new Set<ArrayBuffer>();
  for (const value of Object.values(set)) {
    if (ArrayBuffer.isView(value)) buffers.add(value.buffer as ArrayBuffer);
  }
  return [...buffers];
}

export function sizeBytesOf(set: EncodedSeriesSet): number {
  let sizeBytes = 0;
  for (const value of Object.values(set))
    if (ArrayBuffer.isView(value)) sizeBytes += value.byteLength;
  return sizeBytes;
}

export type SeriesLabels = Pick<
  EncodedSeriesSet,
  "symbolBytes" | "symbolOffsets" | "labelOffsets" | "labels"
>;

export function emptySeriesSet(): EncodedSeriesSet {
  return withoutChunks({
    symbolBytes: new Uint8Array(0),
    symbolOffsets: new Uint32Array(1),
    labelOffsets: new Uint32Array(1),
    labels: new Uint32Array(0),
  });
}

/** For whoever asks which series there are. */
export function withoutChunks(series: SeriesLabels): EncodedSeriesSet {
  const { symbolBytes, symbolOffsets, labelOffsets, labels } = series;
  return {
    seriesCount: labelOffsets.length - 1,
    symbolBytes,
    symbolOffsets,
    labelOffsets,
    labels,
    chunkOffsets: new Uint32Array(labelOffsets.length),
    chunkMinTimesMs: new Float64Array(0),
    chunkMaxTimesMs: new Float64Array(0),
    chunkEncodings: new Uint8Array(0),
    chunkByteOffsets: new Uint32Array(0),
    chunkByteLengths: new Uint32Array(0),
    data: new Uint8Array(0),
  };
}

/** A series keeps its place, even without chunks. */
export function leaveOutChunks(
  set: EncodedSeriesSet,
  chunks: ReadonlySet<number>,
): EncodedSeriesSet {
  const isKept = (_: number, chunk: number): boolean => !chunks.has(chunk);
  let [chunk, kept] = [0, 0];
  return {
    ...set,
    chunkOffsets: set.chunkOffsets.map((end) => {
      for (; chunk < end; chunk++) if (!chunks.has(chunk)) kept++;
      return kept;
    }),
    chunkMinTimesMs: set.chunkMinTimesMs.filter(isKept),
    chunkMaxTimesMs: set.chunkMaxTimesMs.filter(isKept),
    chunkEncodings: set.chunkEncodings.filter(isKept),
    chunkByteOffsets: set.chunkByteOffsets.filter(isKept),
    chunkByteLengths: set.chunkByteLengths.filter(isKept),
  };
}
