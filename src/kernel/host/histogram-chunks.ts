import { assert } from "../../base/assert.ts";
import { OpError } from "../../base/errors.ts";
import * as Chunks from "../layout/chunks.ts";
import { instantiateKernel } from "./module.ts";

/** As Prometheus cuts the chunks that it merges. */
const CHUNK_SAMPLES = 120;

/** Samples that are all histograms, times ascending. `histograms` is a `HistogramColumn`, and `values` has the sums. */
export interface HistogramSamples {
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  readonly histograms: { readonly offsets: Uint32Array; readonly bytes: Uint8Array };
}

export interface HistogramChunk {
  /** 2 for integer histograms, 3 for float histograms. */
  readonly encoding: number;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly bytes: Uint8Array;
}

/** One instance per thread: no state outlives a call, and results are copies. */
let instance: (Exports & { readonly memory: WebAssembly.Memory }) | undefined;

export function isHistogramEncoding(encoding = 0): boolean {
  return encoding < 32 && ((Chunks.HISTOGRAM_ENCODINGS >> encoding) & 1) === 1;
}

/**
 * The samples of a chunk, staleness markers included, with the hints that Prometheus reads: gauge, or unknown for the first sample
 * and "no reset" for the others. Throws OpError "corruption".
 */
export function decodeHistogramChunk(encoding: number, bytes: Uint8Array): HistogramSamples {
  assert(isHistogramEncoding(encoding), "the chunk has an encoding of histograms");
  const kernel = (instance ??= instantiateKernel<Exports>());
  const at = kernel.histogramInput(bytes.length);
  new Uint8Array(kernel.memory.buffer).set(bytes, at);
  const status = kernel.decodeHistograms(encoding, at, bytes.length);
  if (status < 0) throw new OpError("corruption", `malformed histogram chunk: ${ERRORS[status]}`);
  const table = new DataView(copyOf(kernel.histogramTable()).buffer);
  const count = table.byteLength / Chunks.OUT_BYTES;
  const timestampsMs = new BigInt64Array(count);
  // As bits: a JavaScript number may not keep the staleness marker.
  const sums = new BigInt64Array(count);
  const offsets = new Uint32Array(count + 1);
  for (let i = 0; i < count; i++) {
    timestampsMs[i] = table.getBigInt64(Chunks.OUT_BYTES * i, true);
    sums[i] = table.getBigInt64(Chunks.OUT_BYTES * i + Chunks.OUT_SECOND, true);
    offsets[i + 1] = table.getUint32(Chunks.OUT_BYTES * i + Chunks.OUT_POSITION, true);
  }
  const histograms = { offsets, bytes: copyOf(kernel.histogramOutput()) };
  return { timestampsMs, values: new Float64Array(sums.buffer), histograms };
}

/**
 * Chunks of at most `samplesMax` samples. A counter reset, or a change of type, schema, zero threshold or custom bounds, starts a
 * new one. The offsets need not start at 0. Throws OpError "corruption" for an invalid message or times that do not increase.
 */
export function encodeHistogramChunks(
  { timestampsMs, histograms: { offsets, bytes } }: Omit<HistogramSamples, "values">,
  samplesMax = CHUNK_SAMPLES,
): HistogramChunk[] {
  const count = timestampsMs.length;
  assert(offsets.length === count + 1, "every sample has a message");
  assert(samplesMax >= 1 && samplesMax <= 0xffff, "a chunk counts its samples in 16 bits");
  const first = offsets[0] ?? 0;
  const messages = bytes.subarray(first, offsets[count]);
  const relative = offsets.map((offset) => offset - first);
  assert(
    relative.every((offset) => offset <= messages.length),
    "the offsets lie within the messages",
  );
  const kernel = (instance ??= instantiateKernel<Exports>());
  const at = kernel.histogramInput(12 * count + 4 + messages.length);
  new BigInt64Array(kernel.memory.buffer, at, count).set(timestampsMs);
  new Uint32Array(kernel.memory.buffer, at + 8 * count, count + 1).set(relative);
  new Uint8Array(kernel.memory.buffer).set(messages, at + 12 * count + 4);
  const status = kernel.encodeHistograms(at, count, samplesMax);
  if (status < 0)
    throw new OpError("corruption", `cannot encode a histogram series: ${ERRORS[status]}`);
  const table = new DataView(copyOf(kernel.histogramTable()).buffer);
  const output = copyOf(kernel.histogramOutput());
  const chunks: HistogramChunk[] = [];
  for (let entry = 0, start = 0; entry < table.byteLength; entry += Chunks.OUT_BYTES) {
    const end = table.getUint32(entry + Chunks.OUT_POSITION, true);
    chunks.push({
      encoding: table.getUint32(entry + Chunks.OUT_LAST, true),
      minTimeMs: Number(table.getBigInt64(entry, true)),
      maxTimeMs: Number(table.getBigInt64(entry + Chunks.OUT_SECOND, true)),
      bytes: output.subarray(start, end),
    });
    start = end;
  }
  return chunks;
}

function copyOf(buffer: number): Uint8Array {
  assert(instance !== undefined, "a call came first");
  const { memory, bufferAddress, bufferLength } = instance;
  return new Uint8Array(memory.buffer, bufferAddress(buffer), bufferLength(buffer)).slice();
}

const ERRORS: Readonly<Record<number, string>> = {
  [Chunks.ERROR_TRUNCATED]: "it ends early",
  [Chunks.ERROR_ORDER]: "its timestamps do not increase",
  [Chunks.ERROR_BITS]: "a value has more than 64 bits",
  [Chunks.ERROR_HISTOGRAM_LAYOUT]: "its schema, spans or buckets are invalid",
  [Chunks.ERROR_TOO_LARGE]: "its samples take more than 256 MiB",
};

interface Exports {
  readonly histogramInput: (bytes: number) => number;
  readonly histogramTable: () => number;
  readonly histogramOutput: () => number;
  readonly decodeHistograms: (encoding: number, at: number, length: number) => number;
  readonly encodeHistograms: (times: number, count: number, samplesMax: number) => number;
  readonly bufferAddress: (buffer: number) => number;
  readonly bufferLength: (buffer: number) => number;
}
