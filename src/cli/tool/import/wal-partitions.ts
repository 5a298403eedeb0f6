/**
 * Reads Prometheus' WAL and its out-of-order log once, and sorts their entries by series into partitions that fit in
 * memory. The two logs have every sample of the head, so chunks_head is not needed.
 */
import { ByteWriter } from "../../../base/byte-writer.ts";
import { CorruptionError } from "../../../base/errors.ts";
import type { Histogram } from "../../../model/histogram.ts";
import { hashBytes } from "../../../tsdb/block/hash.ts";
import { encodeHistogram } from "../../../wire/histogram.ts";
import type { OnProgress } from "./block-series.ts";
import type { LogSegments, SourceHead } from "./source.ts";
import type { Spill } from "./spill.ts";
import { decodeRecord, type RecordVisitor } from "./wal-record.ts";
import { readSegment } from "./wal-segment.ts";

/**
 * An entry is its kind, its series' ref, the length of its body and the body: labels; a time and a little-endian value; a
 * time and a Histogram message; or the first and last deleted time.
 */
export const ENTRY = { series: 0, float: 1, histogram: 2, tombstone: 3 } as const;
/** Added to the kind of a sample. */
export const OUT_OF_ORDER = 4;

/** A compressed log grows about five times on its way into entries. */
const LOG_BYTES_PER_PARTITION = 2 << 20;
const PARTITIONS_MAX = 8192;
const REFS_PER_PAGE = 64;
/** A record holds one scrape, which may have begun this long before or after those next to it. */
const SCRAPE_SLACK_MS = 5 * 60_000;

export interface WalDamage {
  /** The first of the reasons. */
  readonly reason: string;
  /** Samples may be missing between these times. Infinite: unknown. */
  minTimeMs: number;
  maxTimeMs: number;
}

export function logBytesOf({ wal, wbl }: SourceHead): number {
  return [...wal, ...wbl].reduce((sum, it) => sum + (typeof it === "string" ? 0 : it.sizeBytes), 0);
}

export class WalPartitions implements RecordVisitor {
  readonly #head: SourceHead;
  readonly #spill: Spill;
  readonly #count: number;
  /** Partition plus one by ref, in pages: refs are dense, and a Map of millions would not fit. */
  readonly #pages = new Map<number, Uint16Array>();
  readonly #entry = new ByteWriter();
  #lengthAt = 0;
  #isOutOfOrder = false;
  #lastMs: number;
  #isAfterDamage = false;
  #readBytes = 0;
  damage: WalDamage | undefined;
  /** Samples of series that the log does not define. Prometheus drops them too when it starts. */
  orphans = 0;
  /** Samples that are left out although no block may have them. */
  doubtful = 0;
  minTimeMs = Infinity;
  maxTimeMs = -Infinity;

  constructor(head: SourceHead, spill: Spill) {
    this.#head = head;
    this.#spill = spill;
    this.#lastMs = head.minTimeMs;
    const count = Math.ceil(logBytesOf(head) / LOG_BYTES_PER_PARTITION);
    this.#count = Math.max(1, Math.min(PARTITIONS_MAX, count));
  }

  async read(onProgress: OnProgress): Promise<void> {
    await this.#readLog(this.#head.wal, onProgress);
    this.#isOutOfOrder = true;
    await this.#readLog(this.#head.wbl, onProgress);
    this.#pages.clear();
  }

  series(ref: number, labels: Uint8Array): void {
    // By labels, because a series can have several refs.
    const partition = (hashBytes(labels, 0, labels.length) >>> 0) % this.#count;
    const key = Math.floor(ref / REFS_PER_PAGE);
    const page = this.#pages.get(key) ?? new Uint16Array(REFS_PER_PAGE);
    this.#pages.set(key, page);
    page[ref % REFS_PER_PAGE] = partition + 1;
    this.#begin(ENTRY.series, ref).append(labels);
    this.#end(partition);
  }

  float(ref: number, timeMs: number, bytes: Uint8Array, at: number): void {
    const partition = this.#beginSample(ENTRY.float, ref, timeMs);
    if (partition < 0) return;
    for (let i = 7; i >= 0; i--) this.#entry.byte(bytes[at + i] as number);
    this.#end(partition);
  }

  histogram(ref: number, timeMs: number, histogram: Histogram): void {
    const partition = this.#beginSample(ENTRY.histogram, ref, timeMs);
    if (partition < 0) return;
    this.#entry.append(encodeHistogram(histogram));
    this.#end(partition);
  }

  tombstone(ref: number, minTimeMs: number, maxTimeMs: number): void {
    const partition = this.#partitionOf(ref);
    if (partition < 0) return;
    this.#begin(ENTRY.tombstone, ref).varint(minTimeMs);
    this.#entry.varint(maxTimeMs);
    this.#end(partition);
  }

  async #readLog(segments: LogSegments, onProgress: OnProgress): Promise<void> {
    const totalBytes = logBytesOf(this.#head);
    const onRead = async (bytes: number): Promise<void> => {
      this.#readBytes += bytes;
      onProgress(this.#readBytes / totalBytes);
      if (this.#spill.needsFlush) await this.#spill.flush();
    };
    for (const segment of segments) {
      if (typeof segment === "string") {
        this.#noteDamage(segment);
        continue;
      }
      const onRecord = (record: Uint8Array, offsetBytes: number): void => {
        try {
          decodeRecord(record, { file: segment.name, offsetBytes }, this);
        } catch (error) {
          this.#noteError(error);
        }
      };
      await readSegment(segment, segment === segments.at(-1), onRecord, onRead).catch(
        (error: unknown) => this.#noteError(error),
      );
    }
    this.#endDamage(Infinity);
  }

  #noteError(error: unknown): void {
    if (!(error instanceof CorruptionError)) throw error;
    this.#noteDamage(error.message);
  }

  #noteDamage(reason: string): void {
    const fromMs = Math.max(this.#head.minTimeMs, this.#lastMs - SCRAPE_SLACK_MS);
    this.damage ??= { reason, minTimeMs: fromMs, maxTimeMs: fromMs };
    if (this.#isOutOfOrder) this.damage.minTimeMs = -Infinity;
    this.#isAfterDamage = true;
  }

  #endDamage(timeMs: number): void {
    if (!this.#isAfterDamage || this.damage === undefined) return;
    this.damage.maxTimeMs = Math.max(this.damage.maxTimeMs, timeMs + SCRAPE_SLACK_MS);
    this.#isAfterDamage = false;
  }

  /** Returns the partition, or -1 if the sample is not wanted. */
  #beginSample(kind: number, ref: number, timeMs: number): number {
    if (!this.#isOutOfOrder) {
      if (timeMs < this.#head.minTimeMs) {
        if (timeMs >= this.#head.doubtfulFromMs) this.doubtful++;
        return -1;
      }
      this.#lastMs = timeMs;
      this.#endDamage(timeMs);
    }
    const partition = this.#partitionOf(ref);
    if (partition < 0) {
      this.orphans++;
      if (this.damage) this.damage.maxTimeMs = Math.max(this.damage.maxTimeMs, timeMs);
      return -1;
    }
    this.minTimeMs = Math.min(this.minTimeMs, timeMs);
    this.maxTimeMs = Math.max(this.maxTimeMs, timeMs);
    this.#begin(this.#isOutOfOrder ? kind + OUT_OF_ORDER : kind, ref).varint(timeMs);
    return partition;
  }

  #partitionOf(ref: number): number {
    return (this.#pages.get(Math.floor(ref / REFS_PER_PAGE))?.[ref % REFS_PER_PAGE] ?? 0) - 1;
  }

  #begin(kind: number, ref: number): ByteWriter {
    const entry = this.#entry;
    entry.length = 0;
    entry.byte(kind);
    entry.uvarint(ref);
    this.#lengthAt = entry.length;
    entry.byte(0);
    return entry;
  }

  #end(partition: number): void {
    const entry = this.#entry;
    const length = entry.length - this.#lengthAt - 1;
    if (length < 128) entry.buffer[this.#lengthAt] = length;
    else {
      const body = entry.written.slice(this.#lengthAt + 1);
      entry.length = this.#lengthAt;
      entry.uvarint(length);
      entry.append(body);
    }
    this.#spill.append(partition, entry);
  }
}
