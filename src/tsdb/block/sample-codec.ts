import { ByteWriter } from "../../base/byte-writer.ts";
import {
  ChunkKernel,
  type Columns,
  type EncodedChunk,
  type NewChunk,
} from "../../kernel/host/chunk-kernel.ts";
import { decodeHistogramChunk, encodeHistogramChunks } from "../../kernel/host/histogram-chunks.ts";
import type { HistogramColumn } from "../../model/histogram.ts";
import {
  CHUNK_ENCODING,
  isHistogramEncoding,
  isHistogramWithStarts,
} from "../../storage/encoded-series.ts";
import { decodeHistogram, STALE_BITS } from "../../wire/histogram.ts";

/** Samples of one series by ascending time. Without `histograms`, all are floats. */
export interface Samples extends Columns {
  readonly histograms?: HistogramColumn | undefined;
}

export interface TypedChunk extends NewChunk {
  readonly encoding: number;
}

/** A sample of one of the chunks that are merged. `value` counts only for a float. */
export interface Preferred {
  readonly chunk: EncodedChunk;
  readonly value: number;
}

/** A decoded chunk. */
interface Source extends Samples {
  readonly isGauge?: boolean;
}

interface Row {
  readonly timeMs: number;
  readonly source: Source;
  readonly index: number;
}

/** `reset_hint = UNKNOWN`. Appended to a message, it overrides the hint in it. */
const UNKNOWN_HINT = Uint8Array.of(14 << 3, 0);
/** In the counter reset header of a histogram chunk. */
const GAUGE_HEADER = 0b1100_0000;

/** Decodes and encodes series that may hold both floats and native histograms. Results are valid until the next call. */
export class SampleCodec {
  readonly #kernel = new ChunkKernel();

  /**
   * Merges chunks that are sorted by minimum time. Of two samples with one timestamp, that of the higher rank stays, or else that of
   * the earlier chunk, whatever their types. Samples that would lose to one of `except` are left out.
   * Throws OpError "corruption".
   */
  decode(chunks: readonly EncodedChunk[], except?: Samples): Samples {
    const isWanted = except === undefined ? undefined : addsTo(except);
    if (!chunks.some(({ encoding }) => isHistogramEncoding(encoding))) {
      const floats = this.#kernel.decode(chunks);
      return isWanted === undefined ? floats : filterInPlace(floats, isWanted);
    }
    const kept = distinctRows(chunks.flatMap((chunk) => this.#rowsOf(chunk)));
    return samplesOfRows(
      isWanted ? kept.filter(({ source, index }) => isWanted(source, index)) : kept,
    );
  }

  /** As `decode`, but with the `preferred` sample at some of the times, which must ascend. */
  decodePreferring(
    chunks: readonly EncodedChunk[],
    preferred: ReadonlyMap<number, Preferred>,
  ): Samples {
    if (!chunks.some(({ encoding }) => isHistogramEncoding(encoding))) {
      const { times, values } = this.#kernel.decode(chunks);
      let at = 0;
      for (const [timeMs, { value }] of preferred) {
        at = times.indexOf(timeMs, at);
        values[at] = value;
      }
      return { times, values };
    }
    const rows = chunks.flatMap((chunk) =>
      this.#rowsOf(chunk).filter(({ timeMs }) => (preferred.get(timeMs)?.chunk ?? chunk) === chunk),
    );
    return samplesOfRows(distinctRows(rows));
  }

  /** As `decode` for each layer. At one timestamp the later layer wins, whatever the ranks. */
  decodeLayers(layers: readonly (readonly EncodedChunk[])[]): Samples {
    if (!layers.flat().some(({ encoding }) => isHistogramEncoding(encoding))) {
      const none: Columns = { times: new Float64Array(0), values: new Float64Array(0) };
      return layers.reduce((below, layer) => overlaid(below, this.#kernel.decode(layer)), none);
    }
    const rows = layers
      .flatMap((layer) => distinctRows(layer.flatMap((chunk) => this.#rowsOf(chunk))))
      .sort((a, b) => a.timeMs - b.timeMs);
    return samplesOfRows(rows.filter(({ timeMs }, at) => rows[at + 1]?.timeMs !== timeMs));
  }

  /** As `encode`, but the chunks stay valid. */
  encodeCopies(samples: Samples): EncodedChunk[] {
    return this.encode(samples).map(({ bytes, ...chunk }) => ({
      ...chunk,
      data: bytes.slice(),
      offset: 0,
      length: bytes.length,
    }));
  }

  /** The histogram encoder finds counter resets by comparing neighbours, and begins a chunk at each. */
  encode({ times, values, histograms }: Samples): TypedChunk[] {
    if (histograms === undefined) return this.#encodeFloats({ times, values });
    const { offsets } = histograms;
    const isFloat = (i: number): boolean => offsets[i] === offsets[i + 1];
    const chunks: TypedChunk[] = [];
    for (let from = 0, to = 0; from < times.length; from = to) {
      while (to < times.length && isFloat(to) === isFloat(from)) to++;
      const run = { times: times.subarray(from, to), values: values.subarray(from, to) };
      const encoded = isFloat(from)
        ? this.#encodeFloats(run)
        : encodeHistogramChunks({
            timestampsMs: BigInt64Array.from(run.times, BigInt),
            histograms: { offsets: offsets.subarray(from, to + 1), bytes: histograms.bytes },
          });
      for (const chunk of encoded) chunks.push({ ...chunk, bytes: chunk.bytes.slice() });
    }
    return chunks;
  }

  #encodeFloats(floats: Columns): TypedChunk[] {
    return this.#kernel.encodeSamples(floats).map(({ minTimeMs, maxTimeMs, bytes }) => ({
      minTimeMs,
      maxTimeMs,
      encoding: CHUNK_ENCODING.xor,
      bytes,
    }));
  }

  #rowsOf(chunk: EncodedChunk): Row[] {
    const source = this.#sourceOf(chunk);
    const rows: Row[] = [];
    source.times.forEach((timeMs, index) => {
      if (timeMs >= chunk.minTimeMs && timeMs <= chunk.maxTimeMs) {
        rows.push({ timeMs, source, index });
      }
    });
    return rows;
  }

  #sourceOf(chunk: EncodedChunk): Source {
    if (!isHistogramEncoding(chunk.encoding)) {
      const { times, values } = this.#kernel.decode([chunk]);
      return { times: times.slice(), values: values.slice() };
    }
    const bytes = chunk.data.subarray(chunk.offset, chunk.offset + chunk.length);
    const { timestampsMs, values, histograms } = decodeHistogramChunk(chunk.encoding, bytes);
    const header = bytes[isHistogramWithStarts(chunk.encoding) ? 0 : 2];
    const isGauge = ((header ?? 0) & GAUGE_HEADER) === GAUGE_HEADER;
    return { times: Float64Array.from(timestampsMs, Number), values, histograms, isGauge };
  }
}

/** The message of a sample; undefined for a float. */
export function histogramAt({ histograms }: Samples, index: number): Uint8Array | undefined {
  const message = histograms?.bytes.subarray(
    histograms.offsets[index],
    histograms.offsets[index + 1],
  );
  return message?.length === 0 ? undefined : message;
}

/** It may stand for a start timestamp (kernel/assembly/head/zero-samples.ts). */
function isZeroAt(samples: Samples, index: number): boolean {
  if (!Object.is(samples.values[index], 0)) return false;
  const message = histogramAt(samples, index);
  return message === undefined || decodeHistogram(message).histogram.count === 0;
}

/** As in kernel/assembly/chunk/columns.ts: a stale marker, a zero, any other sample. */
export function rankAt(samples: Samples, index: number): number {
  const { values } = samples;
  if (!Number.isNaN(values[index])) return isZeroAt(samples, index) ? 1 : 2;
  const [bits] = new BigUint64Array(values.buffer, values.byteOffset + 8 * index, 1);
  return bits === STALE_BITS ? 0 : 2;
}

/** By time, one for each. Sorts `rows`. */
function distinctRows(rows: Row[]): Row[] {
  const kept: Row[] = [];
  for (const row of rows.sort((a, b) => a.timeMs - b.timeMs)) {
    const last = kept.at(-1);
    if (last?.timeMs !== row.timeMs) kept.push(row);
    else if (rankAt(last.source, last.index) < rankAt(row.source, row.index))
      kept[kept.length - 1] = row;
  }
  return kept;
}

function samplesOfRows(rows: readonly Row[]): Samples {
  const times = new Float64Array(rows.length);
  const values = new Float64Array(rows.length);
  const offsets = new Uint32Array(rows.length + 1);
  const messages = new ByteWriter();
  rows.forEach(({ timeMs, source, index }, i) => {
    times[i] = timeMs;
    // As bytes, because copying a staleness marker as a number may change its bits.
    values.set(source.values.subarray(index, index + 1), i);
    const message = histogramAt(source, index);
    if (message !== undefined) {
      messages.append(message);
      // "No reset" holds only against the sample before it in its own chunk.
      const hasNeighbour = rows[i - 1]?.source === source && rows[i - 1]?.index === index - 1;
      if (!hasNeighbour && source.isGauge !== true) messages.append(UNKNOWN_HINT);
    }
    offsets[i + 1] = messages.length;
  });
  return { times, values, histograms: { offsets, bytes: messages.written } };
}

/** Values are copied as bits, because a number may not keep those of a stale marker. */
function overlaid(below: Columns, above: Columns): Columns {
  const times = new Float64Array(below.times.length + above.times.length);
  const bits = new BigInt64Array(times.length);
  const [belowBits, aboveBits] = [bitsOf(below), bitsOf(above)];
  let count = 0;
  for (let low = 0, high = 0; low < belowBits.length || high < aboveBits.length; count++) {
    const lowMs = low < belowBits.length ? (below.times[low] as number) : Infinity;
    const highMs = high < aboveBits.length ? (above.times[high] as number) : Infinity;
    times[count] = Math.min(lowMs, highMs);
    bits[count] = highMs <= lowMs ? (aboveBits[high++] as bigint) : (belowBits[low] as bigint);
    if (lowMs <= highMs) low++;
  }
  return { times: times.subarray(0, count), values: new Float64Array(bits.buffer, 0, count) };
}

function bitsOf({ values }: Columns): BigInt64Array {
  return new BigInt64Array(values.buffer, values.byteOffset, values.length);
}

type SampleTest = (samples: Samples, index: number) => boolean;

/** The test must be given samples by ascending time. */
function addsTo(known: Samples): SampleTest {
  const { times } = known;
  let at = 0;
  return (samples, index) => {
    const timeMs = samples.times[index] as number;
    while (at < times.length && (times[at] as number) < timeMs) at++;
    return times[at] !== timeMs || rankAt(known, at) < rankAt(samples, index);
  };
}

function filterInPlace(floats: Columns, isWanted: SampleTest): Columns {
  const { times, values } = floats;
  const bits = new Uint32Array(values.buffer, values.byteOffset, 2 * values.length);
  let count = 0;
  for (let at = 0; at < times.length; at++) {
    if (!isWanted(floats, at)) continue;
    times[count] = times[at] as number;
    bits[2 * count] = bits[2 * at] as number;
    bits[2 * count + 1] = bits[2 * at + 1] as number;
    count++;
  }
  return { times: times.subarray(0, count), values: values.subarray(0, count) };
}
