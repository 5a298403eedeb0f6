/**
 * Reads Prometheus' WAL and its out-of-order log once, and sorts their entries by series into partitions that fit in
 * memory. The two logs have every sample of the head. chunks_head has no others, except late ones that are in blocks already
 * and may have been deleted there.
 */
import { ByteWriter } from "../../../base/byte-writer.ts";
import { CorruptionError, OpError } from "../../../base/errors.ts";
import { encodeHistogramChunks } from "../../../kernel/host/histogram-chunks.ts";
import type { Histogram } from "../../../model/histogram.ts";
import { hashBytes } from "../../../tsdb/block/hash.ts";
import { encodeHistogram } from "../../../wire/histogram.ts";
import type { OnProgress } from "./block-series.ts";
import { blockRangeMs, CUT_UNIT_MS } from "./head-cut.ts";
import type { LogSegments, SourceHead } from "./source.ts";
import type { Spill } from "./spill.ts";
import { hasPlaceholders } from "./wal-checkpoint.ts";
import { decodeRecord, type RecordVisitor } from "./wal-record.ts";
import { readSegment } from "./wal-segment.ts";

/**
 * An entry is its kind, its series' ref, the length of its body and the body: labels; a time and a little-endian value; a
 * time and a Histogram message; or the first and last deleted time.
 */
export const ENTRY = { series: 0, float: 1, histogram: 2, tombstone: 3 } as const;
/** Added to the kind of a sample of the out-of-order log. */
export const OUT_OF_ORDER = 4;
/** Added to the kind of a sample of the WAL that came too late for the head to take it in order. */
export const BEHIND = 8;

/** A compressed log grows about five times on its way into entries. */
const LOG_BYTES_PER_PARTITION = 2 << 20;
const PARTITIONS_MAX = 8192;
const WAITING_SAMPLES_MAX = 100_000;
const ANY_TIME = BigInt64Array.of(0n);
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
  readonly #behindMs: number;
  #lastMs = -Infinity;
  #isAfterDamage = false;
  #skipsSamples = false;
  #readBytes = 0;
  /** Entries by ref. Concurrent appenders may log a sample just before its series. */
  readonly #waiting = new Map<number, { minute: number; entry: Uint8Array }[]>();
  #waitingCount = 0;
  /** Counts of the samples whose series is unknown, by minute. */
  readonly #orphans = new Map<number, number>();
  damage: WalDamage | undefined;
  /** In the partitions. */
  samples = 0;
  checkpointMs = -Infinity;
  /** Without the out-of-order log. */
  headMaxTimeMs = -Infinity;
  minTimeMs = Infinity;
  maxTimeMs = -Infinity;

  constructor(head: SourceHead, spill: Spill) {
    this.#head = head;
    this.#spill = spill;
    this.#behindMs = head.isAgent ? Infinity : blockRangeMs(head.blocks) / 2;
    const count = Math.ceil(logBytesOf(head) / LOG_BYTES_PER_PARTITION);
    this.#count = Math.max(1, Math.min(PARTITIONS_MAX, count));
  }

  async read(onProgress: OnProgress): Promise<void> {
    const { wal, checkpointLength, isAgent } = this.#head;
    const checkpoint = wal.slice(0, checkpointLength);
    this.#skipsSamples = isAgent && (await hasPlaceholders(checkpoint));
    await this.#readLog(checkpoint, onProgress);
    this.#skipsSamples = false;
    await this.#readLog(wal.slice(checkpointLength), onProgress);
    this.#endDamage(Infinity);
    this.#isOutOfOrder = true;
    await this.#readLog(this.#head.wbl, onProgress);
    this.#endDamage(Infinity);
    this.#pages.clear();
  }

  /** By labels, because a series can have several refs. */
  partitionOfLabels(labels: Uint8Array): number {
    return (hashBytes(labels, 0, labels.length) >>> 0) % this.#count;
  }

  /** Counts the samples of series that the logs do not define. */
  orphansAround(cutMs: number): { before: number; since: number } {
    const counts = { before: 0, since: 0 };
    for (const [minute, count] of this.#orphans) {
      counts[minute === -Infinity || minute * CUT_UNIT_MS < cutMs ? "before" : "since"] += count;
    }
    return counts;
  }

  series(ref: number, labels: Uint8Array): void {
    const partition = this.partitionOfLabels(labels);
    const key = Math.floor(ref / REFS_PER_PAGE);
    const page = this.#pages.get(key) ?? new Uint16Array(REFS_PER_PAGE);
    this.#pages.set(key, page);
    page[ref % REFS_PER_PAGE] = partition + 1;
    this.#begin(ENTRY.series, ref).append(labels);
    this.#spill.append(partition, this.#end());
    for (const { minute, entry } of this.#waiting.get(ref) ?? []) {
      this.#entry.length = 0;
      this.#entry.append(entry);
      this.#spill.append(partition, this.#entry);
      this.#countOrphans(minute, -1);
      this.samples++;
    }
    this.#waiting.delete(ref);
  }

  float(ref: number, timeMs: number, bytes: Uint8Array, at: number): void {
    if (this.#skipsSamples) return;
    const entry = this.#beginSample(ENTRY.float, ref, timeMs);
    for (let i = 7; i >= 0; i--) entry.byte(bytes[at + i] as number);
    this.#endSample(ref, timeMs);
  }

  histogram(ref: number, timeMs: number, histogram: Histogram): void {
    const bytes = encodeHistogram(histogram);
    try {
      // An invalid histogram would stop the import when its series is encoded.
      const offsets = Uint32Array.of(0, bytes.length);
      encodeHistogramChunks({ timestampsMs: ANY_TIME, histograms: { offsets, bytes } });
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      this.#noteDamage(error.message);
      return;
    }
    this.#beginSample(ENTRY.histogram, ref, timeMs).append(bytes);
    this.#endSample(ref, timeMs);
  }

  truncation(timeMs: number): void {
    this.checkpointMs = Math.max(this.checkpointMs, timeMs);
  }

  tombstone(ref: number, minTimeMs: number, maxTimeMs: number): void {
    const partition = this.#partitionOf(ref);
    if (partition < 0) return;
    this.#begin(ENTRY.tombstone, ref).varint(minTimeMs);
    this.#entry.varint(maxTimeMs);
    this.#spill.append(partition, this.#end());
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
      const isLast = segment === this.#head.wal.at(-1) || segment === this.#head.wbl.at(-1);
      await readSegment(segment, isLast, onRecord, onRead).catch((error: unknown) =>
        this.#noteError(error),
      );
      // After a restart, which begins a segment, the ref may be another series'.
      this.#forgetWaiting();
    }
  }

  #noteError(error: unknown): void {
    if (!(error instanceof CorruptionError)) throw error;
    this.#noteDamage(error.message);
  }

  #noteDamage(reason: string): void {
    const fromMs = this.#lastMs - SCRAPE_SLACK_MS;
    this.damage ??= { reason, minTimeMs: fromMs, maxTimeMs: fromMs };
    if (this.#isOutOfOrder) this.damage.minTimeMs = -Infinity;
    this.#isAfterDamage = true;
  }

  #endDamage(timeMs: number): void {
    if (!this.#isAfterDamage || this.damage === undefined) return;
    this.damage.maxTimeMs = Math.max(this.damage.maxTimeMs, timeMs + SCRAPE_SLACK_MS);
    this.#isAfterDamage = false;
  }

  #beginSample(kind: number, ref: number, timeMs: number): ByteWriter {
    let flag = OUT_OF_ORDER;
    if (!this.#isOutOfOrder) {
      flag = timeMs < this.headMaxTimeMs - this.#behindMs ? BEHIND : 0;
      if (flag === 0) {
        this.headMaxTimeMs = Math.max(this.headMaxTimeMs, timeMs);
        this.#lastMs = timeMs;
        this.#endDamage(timeMs);
      }
    }
    this.minTimeMs = Math.min(this.minTimeMs, timeMs);
    this.maxTimeMs = Math.max(this.maxTimeMs, timeMs);
    this.#begin(kind + flag, ref).varint(timeMs);
    return this.#entry;
  }

  #endSample(ref: number, timeMs: number): void {
    const entry = this.#end();
    const partition = this.#partitionOf(ref);
    if (partition >= 0) {
      this.samples++;
      this.#spill.append(partition, entry);
      return;
    }
    if (this.damage) this.damage.maxTimeMs = Math.max(this.damage.maxTimeMs, timeMs);
    // No block has a sample of the out-of-order log. One that came late is in that log too, or in a block.
    let minute = this.#isOutOfOrder ? Infinity : Math.floor(timeMs / CUT_UNIT_MS);
    if ((entry.buffer[0] as number) >= BEHIND) minute = -Infinity;
    this.#countOrphans(minute, 1);
    if (this.#waitingCount++ === WAITING_SAMPLES_MAX) this.#forgetWaiting();
    this.#waiting.getOrInsert(ref, []).push({ minute, entry: entry.written.slice() });
  }

  #countOrphans(minute: number, added: number): void {
    this.#orphans.set(minute, (this.#orphans.get(minute) ?? 0) + added);
  }

  #forgetWaiting(): void {
    this.#waiting.clear();
    this.#waitingCount = 0;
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

  #end(): ByteWriter {
    const entry = this.#entry;
    const length = entry.length - this.#lengthAt - 1;
    if (length < 128) entry.buffer[this.#lengthAt] = length;
    else {
      const body = entry.written.slice(this.#lengthAt + 1);
      entry.length = this.#lengthAt;
      entry.uvarint(length);
      entry.append(body);
    }
    return entry;
  }
}
