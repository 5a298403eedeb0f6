/** Keeps the series of one response on disk until it is known to be complete. So the source never waits for an upload either. */
import { ByteWriter } from "../../../../base/byte-writer.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import { formatLabels, type Label, labelValue, METRIC_NAME } from "../../../../model/labels.ts";
import { emptySeriesSet, isSampleEncoding } from "../../../../storage/encoded-series.ts";
import { chunkSampleCount } from "../../../../tsdb/block/chunk-writer.ts";
import { rankAt, SampleCodec, type Samples } from "../../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../../tsdb/block/section-reader.ts";
import type { ReadChunk } from "../../../../wire/remote-read.ts";
import { CommandError } from "../../../command.ts";
import { harmless } from "../../table.ts";
import type { SeriesTimes } from "../block-lookup.ts";
import { readChunks, writeChunk } from "../chunk-entries.ts";
import type { DaySplitter } from "../day-splitter.ts";
import { type Scratch, Spill } from "../spill.ts";
import type { ExactValues } from "./exact-values.ts";
import type { RemoteSeries } from "./protocol.ts";
import { type SeriesLabels, writeLabels } from "./series-labels.ts";
import { tooLarge } from "./source-client.ts";

export const SPOOL_BYTES_MAX = 2 ** 31;
/** What is read back at a time. */
const GROUP_BYTES = 4 << 20;
/** Of the first series of a response, and as many of `up`, which every scrape has. */
const EXAMPLES = 2;
const FILE = "the import's temporary file";

export interface SourceCounts {
  samples: number;
  /** Of them, those at the time of another of their series: with its value, and with another. */
  repeated: number;
  conflicting: number;
  /** Those that stay rounded although a sender may yet deliver them. */
  undelivered: number;
  /** Those of series whose labels were not UTF-8, and the first such series. */
  renamed: number;
  renamedExample?: string | undefined;
}

export function noCounts(): SourceCounts {
  return { samples: 0, repeated: 0, conflicting: 0, undelivered: 0, renamed: 0 };
}

export function addCounts(sum: SourceCounts, added: SourceCounts): void {
  for (const key of ["samples", "repeated", "conflicting", "undelivered", "renamed"] as const) {
    sum[key] += added[key];
  }
  sum.renamedExample ??= added.renamedExample;
}

export class Spool {
  #counts = noCounts();
  readonly #scratch: Scratch;
  readonly #spill: Spill;
  readonly #labels: SeriesLabels;
  readonly #exact: ExactValues | undefined;
  readonly #codec = new SampleCodec();
  readonly #entry = new ByteWriter();
  readonly #oneChunk = {
    ...emptySeriesSet(),
    chunkEncodings: new Uint8Array(1),
    chunkByteOffsets: new Uint32Array(1),
    chunkByteLengths: new Uint32Array(1),
  };
  #sizeBytes = 0;
  /** A few series that stand for all, in the search for another replica's samples. */
  examples: SeriesTimes[] = [];

  /** `exact`: for a source that rounds its values. */
  constructor(scratch: Scratch, labels: SeriesLabels, exact: ExactValues | undefined) {
    this.#scratch = scratch;
    this.#spill = new Spill(scratch);
    this.#labels = labels;
    this.#exact = exact;
  }

  /** Keeps only the samples in `range`: servers send whole chunks. */
  async add(all: Iterable<RemoteSeries>, range: TimeRange): Promise<void> {
    const entry = this.#entry;
    const kept = Array.from(all, (one) => ({ ...one, labels: this.#labels.kept(one.labels) }));
    const rounded = kept.filter((series) => "samples" in series);
    this.#counts.undelivered += (await this.#exact?.restore(rounded, range)) ?? 0;
    for (const series of kept) {
      const { labels } = series;
      entry.length = 0;
      writeLabels(labels, entry);
      entry.insertLength(0);
      const [labelsEnd, before] = [entry.length, this.#counts.samples];
      if ("samples" in series) this.#writeSamples(this.#distinct(series.samples, range));
      else for (const chunk of series.chunks) this.#writeWithin(chunk, range, series);
      if (entry.length === labelsEnd) continue;
      if (series.isRenamed) {
        this.#counts.renamed += this.#counts.samples - before;
        this.#counts.renamedExample ??= formatLabels(labels);
      }
      entry.insertLength(labelsEnd);
      this.#noteExample(labels, labelsEnd);
      this.#spill.append(Math.floor(this.#sizeBytes / GROUP_BYTES), entry);
      this.#sizeBytes += entry.length;
    }
    if (this.#sizeBytes > SPOOL_BYTES_MAX) throw tooLarge("the response", SPOOL_BYTES_MAX);
    if (!this.#spill.needsFlush) return;
    await this.#spill.flush();
    this.#scratch.collectGarbage();
  }

  /** Without a splitter, it only counts. `onProgress` takes the share that is done. */
  async replay(
    splitter: DaySplitter | undefined,
    onProgress: (share: number) => void,
  ): Promise<SourceCounts> {
    const { keys } = this.#spill;
    for (const [index, key] of keys.entries()) {
      if (splitter === undefined) break;
      const reader = new SectionReader(await this.#spill.read(key), FILE, 0);
      while (reader.left > 0) {
        splitter.addChunks(reader.take(reader.uvarint()), readChunks(reader));
        if (splitter.needsFlush) await splitter.flush();
      }
      this.#scratch.collectGarbage();
      onProgress((index + 1) / keys.length);
    }
    return this.#counts;
  }

  async clear(): Promise<void> {
    this.#counts = noCounts();
    this.#sizeBytes = 0;
    this.examples = [];
    await this.#spill.clear();
  }

  #noteExample(labels: readonly Label[], chunksAt: number): void {
    const { length } = this.examples;
    if (length >= 2 * EXAMPLES) return;
    if (length >= EXAMPLES && labelValue(labels, METRIC_NAME) !== "up") return;
    const chunks = readChunks(new SectionReader(this.#entry.written.subarray(chunksAt), FILE, 0));
    const { times } = this.#codec.decode(chunks.sort((a, b) => a.minTimeMs - b.minTimeMs));
    this.examples.push({ labels, times: Array.from(times) });
  }

  #writeWithin(chunk: ReadChunk, range: TimeRange, { labels }: RemoteSeries): void {
    const { encoding, data } = chunk;
    const minTimeMs = Math.max(chunk.minTimeMs, range.minTimeMs);
    const maxTimeMs = Math.min(chunk.maxTimeMs, range.maxTimeMs);
    if (!isSampleEncoding(encoding)) {
      throw new CommandError(
        `${harmless(formatLabels(labels))} has a chunk of the unknown encoding ${encoding}; leave the series out with --match`,
      );
    }
    if (minTimeMs > maxTimeMs) return;
    if (minTimeMs === chunk.minTimeMs && maxTimeMs === chunk.maxTimeMs) {
      this.#write(chunk, data);
      return;
    }
    const part = { minTimeMs, maxTimeMs, encoding, data, offset: 0, length: data.length };
    const samples = this.#codec.decode([part]);
    // Encoding overwrites the decoded columns.
    this.#writeSamples({
      ...samples,
      times: samples.times.slice(),
      values: samples.values.slice(),
    });
  }

  #writeSamples(samples: Samples): void {
    if (samples.times.length === 0) return;
    for (const chunk of this.#codec.encode(samples)) this.#write(chunk, chunk.bytes);
  }

  #write(chunk: Omit<ReadChunk, "data">, data: Uint8Array): void {
    const set = this.#oneChunk;
    set.data = data;
    set.chunkEncodings[0] = chunk.encoding;
    set.chunkByteLengths[0] = data.length;
    const count = chunkSampleCount(set, 0);
    if (count === 0) return;
    writeChunk(this.#entry, chunk, data);
    this.#counts.samples += count;
  }

  /** VictoriaMetrics keeps several samples of one time unless it deduplicates. As it would then, the largest stays. */
  #distinct(samples: Samples, { minTimeMs, maxTimeMs }: TimeRange): Samples {
    const { times, values, histograms } = samples;
    const isWanted = (timeMs: number, i: number): boolean =>
      timeMs >= minTimeMs && timeMs <= maxTimeMs && (i === 0 || timeMs > (times[i - 1] as number));
    if (times.every(isWanted)) return samples;
    const kept: number[] = [];
    const order = [...times.keys()].sort((a, b) => (times[a] as number) - (times[b] as number));
    const message = (i: number): Uint8Array =>
      histograms?.bytes.subarray(histograms.offsets[i], histograms.offsets[i + 1]) ?? NO_BYTES;
    const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length);
    for (const i of order) {
      if (!isWanted(times[i] as number, 0)) continue;
      const last = kept.at(-1) ?? -1;
      if (times[last] !== times[i]) {
        kept.push(i);
        continue;
      }
      const isEqual = bits[last] === bits[i] && Buffer.compare(message(last), message(i)) === 0;
      this.#counts.samples++;
      this.#counts[isEqual ? "repeated" : "conflicting"]++;
      const isStale = rankAt({ times, values }, last) === 0;
      if (isStale || (values[i] as number) > (values[last] as number)) kept[kept.length - 1] = i;
    }
    const messages = new ByteWriter();
    const ends = kept.map((i) => {
      messages.append(message(i));
      return messages.length;
    });
    return {
      times: Float64Array.from(kept, (i) => times[i] as number),
      values: new Float64Array(BigUint64Array.from(kept, (i) => bits[i] as bigint).buffer),
      histograms: histograms && {
        offsets: Uint32Array.from([0, ...ends]),
        bytes: messages.written,
      },
    };
  }
}

const NO_BYTES = new Uint8Array();
