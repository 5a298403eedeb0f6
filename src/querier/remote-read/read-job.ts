/**
 * Encodes a remote read response on a worker thread. Overlapping chunks (replicas, out-of-order
 * samples) are merged, because Prometheus expects each sample once and in order.
 */

import snappy from "snappyjs";
import { concatBytes, joinBytes } from "../../base/concat-bytes.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { tooManySamples, tooMuchMemory } from "../../promql/engine/budget.ts";
import { SetReader } from "../../promql/engine/set-reader.ts";
import {
  type EncodedSeriesSet,
  isHistogramEncoding,
  sizeBytesOf,
} from "../../storage/encoded-series.ts";
import { chunkBytes, describeOpaqueChunk, findOpaqueChunk } from "../../storage/opaque-chunks.ts";
import { chunkSampleCount } from "../../tsdb/block/chunk-writer.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import type { Exposition } from "../../wire/exposition.ts";
import {
  encodeList,
  encodeReadFrame,
  encodeTimeSeries,
  type ReadChunk,
} from "../../wire/remote-read.ts";
import { exposeNewest } from "./newest-samples.ts";
import { visibleSeries } from "./visible-points.ts";

export interface ReadJob {
  readonly kind: "remote-read";
  readonly format: "samples" | "chunks" | Exposition;
  /** One per query of the request. */
  readonly parts: readonly ReadPart[];
  /** Does not apply to the "chunks" format. */
  readonly samplesMax: number;
  /** The tenant's limit, for an exposition; 0 or absent: none. */
  readonly memoryBytesMax?: number;
}

export interface ReadPart {
  readonly set: EncodedSeriesSet;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Series that differ only in these are returned as one. */
  readonly replicaLabels?: readonly string[];
  /** The parts of OTLP series stay apart, with their hidden label. */
  readonly showsParts?: boolean | undefined;
}

export type ReadJobResult =
  | { readonly ok: true; readonly bytes: Uint8Array<ArrayBuffer>; readonly samples: number }
  | { readonly ok: false; readonly code: string; readonly message: string };

/** As in Prometheus, a larger series continues in the next frame. */
const FRAME_BYTES = 1024 * 1024;
/** Towards the limit of a response, so many bytes of histograms count as one more sample. */
const SAMPLE_BYTES = 16;

/** Merged chunks, their frames, and the response. */
const COPIES_OF_CHUNKS = 3;
/** The series, their query's result, the response, and that compressed. */
const COPIES_OF_SAMPLES = 4;

const XOR_BYTES_MIN = 1 / 4;
/** Of a sample in the kernel and encoded; a histogram of the usual size also has objects. */
const DECODED_BYTES = { float: 64, histogram: 1024 };

/** `reserve` is told what the job needs in all, and may throw. */
export function runReadJob(
  job: ReadJob,
  reserve: (totalBytes: number) => void = () => {},
): ReadJobResult {
  const { format, samplesMax } = job;
  try {
    for (const part of job.parts) refuseOpaqueChunks(part);
    const isInstant = typeof format === "object";
    const parts = job.parts.map((part) => ({
      ...part,
      set: visibleSeries(part, isInstant, (series, objectBytes) =>
        reserve(series.reduce((sum, one) => sum + decodedBytes(part.set, one, objectBytes), 0)),
      ),
    }));
    if (isInstant) return exposed({ ...job, parts }, format, reserve);
    if (format === "chunks") {
      reserve(COPIES_OF_CHUNKS * parts.reduce((sum, { set }) => sum + sizeBytesOf(set), 0));
      const frames = new FrameList(reserve);
      for (const [index, part] of parts.entries()) frames.add(part, index);
      const bytes = joinBytes(frames.all);
      freeBytes(frames.all);
      return { ok: true, bytes, samples: frames.samples };
    }
    const results = new ResultList(samplesMax, reserve);
    const result = encodeList(parts.map((part) => results.encode(part)));
    return { ok: true, bytes: concatBytes(snappy.compress(result)), samples: results.samples };
  } catch (error) {
    const code = error instanceof OpError ? error.code : "internal";
    return { ok: false, code, message: errorMessage(error) };
  }
}

function exposed(
  { parts, samplesMax, memoryBytesMax = 0 }: ReadJob,
  exposition: Exposition,
  reserve: (totalBytes: number) => void,
): ReadJobResult {
  const fetchedBytes = parts.reduce((sum, { set }) => sum + set.data.length, 0);
  let samples = 0;
  const bytes = exposeNewest(parts, exposition, (sizeBytes, count) => {
    samples = count;
    if (count > samplesMax) throw tooManySamples(samplesMax);
    const isOver = memoryBytesMax > 0 && fetchedBytes + sizeBytes > memoryBytesMax;
    if (isOver) throw tooMuchMemory(memoryBytesMax);
    reserve(COPIES_OF_SAMPLES * sizeBytes);
  });
  return { ok: true, bytes, samples };
}

/** The protocol has no warnings, and a chunk passed on undecoded could hold deleted or duplicate samples. */
function refuseOpaqueChunks(part: ReadPart): void {
  const chunk = findOpaqueChunk(part.set, part);
  if (chunk === undefined) return;
  throw new OpError(
    "execution",
    `${describeOpaqueChunk(part.set, chunk)}: remote read cannot return it, exclude the series with a matcher`,
  );
}

function sampleCount(set: EncodedSeriesSet): number {
  return set.chunkByteLengths.reduce((sum, _, chunk) => sum + chunkSampleCount(set, chunk), 0);
}

/** A series is decoded whole, and its chunks may be a thousand times smaller. */
function decodedBytes(set: EncodedSeriesSet, series: number, objectBytes = 0): number {
  let bytes = 0;
  const end = set.chunkOffsets[series + 1] as number;
  for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
    const kind = isHistogramEncoding(set.chunkEncodings[chunk]) ? "histogram" : "float";
    bytes += chunkSampleCount(set, chunk) * (DECODED_BYTES[kind] + objectBytes);
  }
  return bytes;
}

/** STREAMED_XOR_CHUNKS. */
class FrameList {
  readonly all: Uint8Array[] = [];
  samples = 0;
  readonly #merger = new ChunkMerger();
  readonly #reserve: (totalBytes: number) => void;
  #sizeBytes = 0;

  constructor(reserve: (totalBytes: number) => void) {
    this.#reserve = reserve;
  }

  add({ set, minTimeMs, maxTimeMs }: ReadPart, queryIndex: number): void {
    // Any chunk may hold samples outside its bounds (encoded-series.ts), so all are clipped. That also turns packed chunks,
    // which no client knows, into XOR.
    const clipped = new Uint8Array(set.chunkByteLengths.length).fill(1);
    // Packed chunks can be far smaller than XOR ones.
    this.#reserve(COPIES_OF_CHUNKS * (this.#sizeBytes + XOR_BYTES_MIN * sampleCount(set)));
    const merged = this.#merger.merge(set, { minTimeMs, maxTimeMs, clipped });
    const reader = new SetReader(merged, undefined, { minTimeMs, maxTimeMs });
    for (const series of reader.sorted()) {
      const labels = reader.table.toLabels(reader.labels(series));
      let chunks: ReadChunk[] = [];
      let sizeBytes = 0;
      const end = merged.chunkOffsets[series + 1] as number;
      for (let chunk = merged.chunkOffsets[series] as number; chunk < end; chunk++) {
        const data = chunkBytes(merged, chunk);
        this.samples += ((data[0] as number) << 8) | (data[1] as number);
        chunks.push({
          minTimeMs: merged.chunkMinTimesMs[chunk] as number,
          maxTimeMs: merged.chunkMaxTimesMs[chunk] as number,
          encoding: merged.chunkEncodings[chunk] as number,
          data,
        });
        sizeBytes += data.length;
        if (sizeBytes < FRAME_BYTES && chunk + 1 < end) continue;
        const frame = encodeReadFrame({ labels, chunks }, queryIndex);
        this.all.push(frame);
        this.#sizeBytes += frame.length;
        // Frames repeat labels that the set has once.
        this.#reserve(COPIES_OF_CHUNKS * this.#sizeBytes);
        chunks = [];
        sizeBytes = 0;
      }
    }
  }
}

/** SAMPLES. */
class ResultList {
  samples = 0;
  readonly #samplesMax: number;
  #histogramBytes = 0;
  readonly #codec = new SampleCodec();
  readonly #reserve: (totalBytes: number) => void;
  #sizeBytes = 0;

  constructor(samplesMax: number, reserve: (totalBytes: number) => void) {
    this.#reserve = reserve;
    this.#samplesMax = samplesMax;
  }

  /** Encodes a prometheus.QueryResult. */
  encode({ set, minTimeMs, maxTimeMs }: ReadPart): Uint8Array {
    const reader = new SetReader(set, undefined, { minTimeMs, maxTimeMs });
    const all: Uint8Array[] = [];
    for (const series of reader.sorted()) {
      this.#reserve(COPIES_OF_SAMPLES * this.#sizeBytes + decodedBytes(set, series));
      const { times, values, histograms } = this.#codec.decode(
        chunksOf(set, series, { minTimeMs, maxTimeMs }),
      );
      this.#count(times.length, histograms?.bytes.length ?? 0);
      if (times.length === 0) continue;
      const encoded = encodeTimeSeries(
        reader.table.toLabels(reader.labels(series)),
        times,
        values,
        histograms,
      );
      all.push(encoded);
      this.#sizeBytes += encoded.length;
      this.#reserve(COPIES_OF_SAMPLES * this.#sizeBytes);
    }
    return encodeList(all);
  }

  #count(samples: number, histogramBytes: number): void {
    this.samples += samples;
    this.#histogramBytes += histogramBytes;
    if (this.samples + this.#histogramBytes / SAMPLE_BYTES <= this.#samplesMax) return;
    throw new OpError(
      "execution",
      `the response exceeds ${this.#samplesMax} samples: narrow the request, or use STREAMED_XOR_CHUNKS`,
    );
  }
}
