/** Replays a partition (wal-partitions.ts) into series, by the rules that Prometheus follows when it starts. */

import { ByteWriter } from "../../../base/byte-writer.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { Samples } from "../../../tsdb/block/sample-codec.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import { ENTRY, OUT_OF_ORDER } from "./wal-partitions.ts";

interface Series {
  readonly labels: Uint8Array;
  /** Where the entries of its samples begin. */
  entries: number[];
  readonly deleted: TimeRange[];
  lastMs: number;
  isSorted: boolean;
}

export function* replayPartition(
  bytes: Uint8Array,
): Generator<{ readonly labels: Uint8Array; readonly samples: Samples }> {
  const reader = new EntryReader(bytes, "the import's temporary file", 0);
  for (const series of collect(reader)) {
    const samples = samplesOf(series, reader);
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

function collect(reader: EntryReader): Iterable<Series> {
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
    if (kind === ENTRY.tombstone) {
      const maxTimeMs = reader.varint();
      // The whole range says that the series was moved to a block. It may come back later.
      if (timeMs <= -(2 ** 63) && maxTimeMs >= 2 ** 63) series.entries = [];
      else series.deleted.push({ minTimeMs: timeMs, maxTimeMs });
    } else if (kind >= OUT_OF_ORDER) {
      series.entries.push(at);
      series.isSorted = false;
    } else if (timeMs > series.lastMs) {
      // Others were refused, or are in the out-of-order log too.
      series.entries.push(at);
      series.lastMs = timeMs;
    }
  }
  return byLabels.values();
}

function samplesOf({ entries, deleted, isSorted }: Series, reader: EntryReader): Samples {
  if (!isSorted) entries.sort((a, b) => reader.enter(a).varint() - reader.enter(b).varint());
  const times = new Float64Array(entries.length);
  const valueBytes = new Uint8Array(8 * entries.length);
  let histograms: { offsets: Uint32Array; messages: ByteWriter } | undefined;
  let count = 0;
  for (const at of entries) {
    const timeMs = reader.enter(at).varint();
    if (count > 0 && times[count - 1] === timeMs) continue;
    if (deleted.some((range) => range.minTimeMs <= timeMs && timeMs <= range.maxTimeMs)) continue;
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
