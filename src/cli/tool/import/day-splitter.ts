/**
 * Collects series into parts of one UTC day and a bounded size, each of which becomes a block. The compactor merges
 * blocks within a day, so samples that are imported twice end up stored once.
 *
 * A part is a sequence of entries: the labels (their count, then each name and value with its length), the number of
 * chunks, and for each its first time, duration, encoding, length and bytes.
 */

import { ByteWriter } from "../../../base/byte-writer.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { EncodedChunk } from "../../../kernel/host/chunk-kernel.ts";
import { dayOf } from "../../../tsdb/block/pack-chunks.ts";
import { SampleCodec, type Samples } from "../../../tsdb/block/sample-codec.ts";
import { type Scratch, Spill } from "./spill.ts";

const DAY_MS = 86_400_000;
const PART_BYTES_MAX = 48 << 20;
/** While a block is built, a label costs this beyond its text, which counts twice. */
const LABEL_BYTES = 24;

export interface SplitterOptions {
  /** The server refuses later samples, and those before 1970. */
  readonly nowMs: number;
  readonly partBytesMax?: number | undefined;
  /** It divides a day further. Parts are handed out by descending key, which is the day by default. */
  readonly keyOf?: (day: number, labels: Uint8Array) => number;
  /** Gets each series that is added, with the times of its first and last sample. */
  readonly onSeries?: (labels: Uint8Array, range: TimeRange) => void;
}

export class DaySplitter {
  readonly #options: SplitterOptions;
  readonly #spill: Spill;
  readonly #onPart: (part: Uint8Array) => Promise<void>;
  readonly #codec = new SampleCodec();
  readonly #entry = new ByteWriter();
  readonly #sizes = new Map<number, number>();
  #isFull = false;
  /** Samples that were left out for their time. */
  misdated = 0;

  constructor(
    options: SplitterOptions,
    scratch: Scratch,
    onPart: (part: Uint8Array) => Promise<void>,
  ) {
    this.#options = options;
    this.#spill = new Spill(scratch);
    this.#onPart = onPart;
  }

  /** If true after a series, call `flush` before the next. */
  get needsFlush(): boolean {
    return this.#isFull || this.#spill.needsFlush;
  }

  /** The chunks must ascend. They are copied as they are, unless one has to be cut. */
  addChunks(labels: Uint8Array, chunks: readonly EncodedChunk[]): void {
    const fitting: EncodedChunk[] = [];
    for (const chunk of chunks) {
      const { minTimeMs, maxTimeMs } = chunk;
      const isValid = minTimeMs >= 0 && maxTimeMs < this.#options.nowMs;
      if (isValid && dayOf(minTimeMs) === dayOf(maxTimeMs)) fitting.push(chunk);
      else this.#encodeByDay(copyOf(this.#codec.decode([chunk])), fitting);
    }
    this.#add(labels, fitting);
  }

  addSamples(labels: Uint8Array, samples: Samples): void {
    const chunks: EncodedChunk[] = [];
    this.#encodeByDay(samples, chunks);
    this.#add(labels, chunks);
  }

  async flush(): Promise<void> {
    await (this.#isFull ? this.finish() : this.#spill.flush());
  }

  /** Hands out what has been collected. */
  async finish(): Promise<void> {
    for (const day of this.#spill.keys.toReversed())
      await this.#onPart(await this.#spill.read(day));
    await this.close();
  }

  async close(): Promise<void> {
    this.#sizes.clear();
    this.#isFull = false;
    await this.#spill.clear();
  }

  #encodeByDay({ times, values, histograms }: Samples, chunks: EncodedChunk[]): void {
    const { nowMs } = this.#options;
    for (let from = 0, to = 1; from < times.length; from = to++) {
      const firstMs = times[from] as number;
      if (firstMs < 0 || firstMs >= nowMs) {
        this.misdated++;
        continue;
      }
      const endMs = Math.min(nowMs, (dayOf(firstMs) + 1) * DAY_MS);
      while (to < times.length && (times[to] as number) < endMs) to++;
      const encoded = this.#codec.encode({
        times: times.subarray(from, to),
        values: values.subarray(from, to),
        histograms: histograms && {
          ...histograms,
          offsets: histograms.offsets.subarray(from, to + 1),
        },
      });
      for (const { bytes, minTimeMs, maxTimeMs, encoding } of encoded) {
        const data = bytes.slice();
        chunks.push({ minTimeMs, maxTimeMs, encoding, data, offset: 0, length: data.length });
      }
    }
  }

  #add(labels: Uint8Array, chunks: readonly EncodedChunk[]): void {
    const entry = this.#entry;
    const [first, last] = [chunks[0], chunks.at(-1)];
    if (first === undefined || last === undefined) return;
    this.#options.onSeries?.(labels, { minTimeMs: first.minTimeMs, maxTimeMs: last.maxTimeMs });
    for (let from = 0, to = 0; from < chunks.length; from = to) {
      const day = dayOf((chunks[from] as EncodedChunk).minTimeMs);
      while (to < chunks.length && dayOf((chunks[to] as EncodedChunk).minTimeMs) === day) to++;
      entry.length = 0;
      entry.append(labels);
      entry.uvarint(to - from);
      for (let i = from; i < to; i++) {
        const { minTimeMs, maxTimeMs, encoding, data, offset, length } = chunks[i] as EncodedChunk;
        entry.uvarint(minTimeMs);
        entry.uvarint(maxTimeMs - minTimeMs);
        entry.byte(encoding);
        entry.uvarint(length);
        entry.appendPart(data, offset, offset + length);
      }
      this.#spill.append(this.#options.keyOf?.(day, labels) ?? day, entry);
      const labelBytes = labels.length + LABEL_BYTES * (labels[0] as number);
      const size = (this.#sizes.get(day) ?? 0) + entry.length + labelBytes;
      this.#sizes.set(day, size);
      if (size >= (this.#options.partBytesMax ?? PART_BYTES_MAX)) this.#isFull = true;
    }
  }
}

/** Decoded columns are views that the next call of the codec overwrites. */
function copyOf(samples: Samples): Samples {
  return { ...samples, times: samples.times.slice(), values: samples.values.slice() };
}
