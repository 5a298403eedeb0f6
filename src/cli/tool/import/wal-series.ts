/** Replays a partition (wal-partitions.ts) into series, by the rules that Prometheus follows when it starts. */

import { ByteWriter } from "../../../base/byte-writer.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { Samples } from "../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import type { Cut } from "./head-cut.ts";
import { BEHIND, ENTRY, OUT_OF_ORDER } from "./wal-partitions.ts";

export interface ReplayRules {
  readonly cut: Cut;
  /**
   * Which late samples count. "logged": those of the out-of-order log, as for a server. "all": also those of the WAL, as for an
   * agent. "none": only samples that the head certainly took in order.
   */
  readonly late: "logged" | "all" | "none";
}

/** Counts of samples, by the reason. */
export type LeftOut = Record<"moved" | "doubtful" | "deleted" | "repeated", number>;

export function noneLeftOut(): LeftOut {
  return { moved: 0, doubtful: 0, deleted: 0, repeated: 0 };
}

export interface ReplayedSeries {
  readonly labels: Uint8Array;
  readonly samples: Samples;
}

interface Series {
  readonly labels: Uint8Array;
  /** Where the entries of its samples begin. */
  entries: number[];
  deleted: TimeRange[];
  lastMs: number;
  isSorted: boolean;
}

export function* replayPartition(
  bytes: Uint8Array,
  rules: ReplayRules,
  left: LeftOut = noneLeftOut(),
): Generator<ReplayedSeries> {
  const reader = new EntryReader(bytes, "the import's temporary file", 0);
  for (const series of collect(reader, rules, left)) {
    const samples = samplesOf(series, reader, left);
    if (samples.times.length > 0) yield { labels: series.labels, samples };
  }
}

class EntryReader extends SectionReader {
  kind = 0;
  ref = 0;
  end = 0;

  /** Moves to the body of the entry. */
  enter(at: number): this {
    this.at = at;
    this.kind = this.byte();
    this.ref = this.uvarint();
    this.end = this.uvarint() + this.at;
    return this;
  }
}

function collect(reader: EntryReader, rules: ReplayRules, left: LeftOut): Iterable<Series> {
  const byLabels = new Map<string, Series>();
  const byRef = new Map<number, Series>();
  const { buffer, byteOffset, length } = reader.bytes;
  const text = Buffer.from(buffer, byteOffset, length);
  for (let at = 0; at < length; at = reader.end) {
    const { kind, ref, end } = reader.enter(at);
    if (kind === ENTRY.series) {
      const key = text.toString("latin1", reader.at, end);
      const labels = reader.take(end - reader.at);
      const series = byLabels.get(key) ?? {
        labels,
        entries: [],
        deleted: [],
        lastMs: -Infinity,
        isSorted: true,
      };
      byLabels.set(key, series);
      byRef.set(ref, series);
      continue;
    }
    const series = byRef.get(ref) as Series;
    const timeMs = reader.varint();
    if (kind !== ENTRY.tombstone) {
      const reason = addSample(series, { at, kind, timeMs }, rules);
      if (reason !== undefined) left[reason]++;
      continue;
    }
    const maxTimeMs = reader.varint();
    if (timeMs <= -(2 ** 63) && maxTimeMs >= 2 ** 63) {
      left.moved += evict(series, ref, reader);
      reader.enter(at);
    } else if (maxTimeMs >= rules.cut.timeMs) {
      // Prometheus forgets an older tombstone with the cut, so it does not hide samples that arrive late.
      series.deleted.push({ minTimeMs: timeMs, maxTimeMs });
    }
  }
  return byLabels.values();
}

/** Returns why the sample is left out, if it is. */
function addSample(
  series: Series,
  { at, kind, timeMs }: { at: number; kind: number; timeMs: number },
  { cut, late }: ReplayRules,
): keyof LeftOut | undefined {
  if (late === "none" && kind >= OUT_OF_ORDER) return "repeated";
  const isLogged = (kind & OUT_OF_ORDER) !== 0;
  if (!isLogged && timeMs < cut.timeMs) {
    return timeMs >= cut.doubtfulFromMs && kind < BEHIND ? "doubtful" : "moved";
  }
  if (!isLogged && timeMs > series.lastMs) series.lastMs = timeMs;
  else if (isLogged || late === "all") series.isSorted = false;
  // It was refused, or is in the out-of-order log or a block too.
  else return "repeated";
  series.entries.push(at);
  return undefined;
}

/** A tombstone of all time says that the series was moved to a block. It may be back already, with a higher ref. */
function evict(series: Series, ref: number, reader: EntryReader): number {
  const count = series.entries.length;
  series.entries = series.entries.filter((at) => reader.enter(at).ref > ref);
  if (series.entries.length === 0) {
    series.lastMs = -Infinity;
    series.deleted = [];
  }
  return count - series.entries.length;
}

function samplesOf(
  { entries, deleted, isSorted }: Series,
  reader: EntryReader,
  left: LeftOut,
): Samples {
  if (!isSorted) entries.sort((a, b) => reader.enter(a).varint() - reader.enter(b).varint());
  const times = new Float64Array(entries.length);
  const valueBytes = new Uint8Array(8 * entries.length);
  let histograms: { offsets: Uint32Array; messages: ByteWriter } | undefined;
  let count = 0;
  for (const at of entries) {
    const timeMs = reader.enter(at).varint();
    const isDeleted = deleted.some((it) => it.minTimeMs <= timeMs && timeMs <= it.maxTimeMs);
    if (isDeleted || (count > 0 && times[count - 1] === timeMs)) {
      left[isDeleted ? "deleted" : "repeated"]++;
      continue;
    }
    if (reader.kind % OUT_OF_ORDER === ENTRY.float) {
      for (let i = 0; i < 8; i++) valueBytes[8 * count + i] = reader.byte();
    } else {
      histograms ??= { offsets: new Uint32Array(entries.length + 1), messages: new ByteWriter() };
      histograms.messages.appendPart(reader.bytes, reader.at, reader.end);
    }
    times[count++] = timeMs;
    if (histograms) histograms.offsets[count] = histograms.messages.length;
  }
  return {
    times: times.subarray(0, count),
    values: new Float64Array(valueBytes.buffer, 0, count),
    histograms: histograms && {
      offsets: histograms.offsets.subarray(0, count + 1),
      bytes: histograms.messages.written,
    },
  };
}
