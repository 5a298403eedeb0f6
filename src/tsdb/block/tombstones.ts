/**
 * Samples of a block that were deleted and are still in it: https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/tombstones.md
 */

import { ByteWriter } from "../../base/byte-writer.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { TOMBSTONES_MAGIC, TOMBSTONES_VERSION } from "./block-files.ts";
import { MAP_ENTRIES_MAX } from "./block-limits.ts";
import { SectionReader, writeChecksum } from "./section-reader.ts";

/** By series ref; the ranges of a series ascend and neither overlap nor touch. */
export type Tombstones = ReadonlyMap<number, readonly TimeRange[]>;

/** Joins ranges in any order. */
export function joinedRanges(ranges: readonly TimeRange[]): TimeRange[] {
  const joined: { minTimeMs: number; maxTimeMs: number }[] = [];
  for (const { minTimeMs, maxTimeMs } of ranges.toSorted((a, b) => a.minTimeMs - b.minTimeMs)) {
    const last = joined.at(-1);
    if (last !== undefined && minTimeMs <= last.maxTimeMs + 1) {
      last.maxTimeMs = Math.max(last.maxTimeMs, maxTimeMs);
    } else {
      joined.push({ minTimeMs, maxTimeMs });
    }
  }
  return joined;
}

/** What of the times from `minTimeMs` to `maxTimeMs` is in none of the ranges. */
export function remainingRanges(
  { minTimeMs, maxTimeMs }: TimeRange,
  deleted: readonly TimeRange[],
): TimeRange[] {
  const remaining: TimeRange[] = [];
  let fromMs = minTimeMs;
  for (const range of deleted) {
    if (range.maxTimeMs < fromMs) continue;
    if (range.minTimeMs > maxTimeMs) break;
    if (range.minTimeMs > fromMs) {
      remaining.push({ minTimeMs: fromMs, maxTimeMs: range.minTimeMs - 1 });
    }
    fromMs = range.maxTimeMs + 1;
  }
  if (fromMs <= maxTimeMs) remaining.push({ minTimeMs: fromMs, maxTimeMs });
  return remaining;
}

/** Throws a CorruptionError that names `file`. */
export function parseTombstones(
  bytes: Uint8Array,
  file: string,
  rangesMax: number = MAP_ENTRIES_MAX,
): Tombstones {
  const reader = new SectionReader(bytes, file, 0);
  if (reader.uint32() !== TOMBSTONES_MAGIC) reader.fail("not a tombstones file", 0);
  const version = reader.byte();
  if (version !== TOMBSTONES_VERSION) {
    reader.fail(`tombstones version ${version} is not supported, only ${TOMBSTONES_VERSION} is`, 4);
  }
  const begin = reader.at;
  const ranges = new Map<number, TimeRange[]>();
  // Each range has three varints, whose last bytes are below 128.
  let ends = 0;
  for (let at = begin; at < bytes.length - 4; at++) if ((bytes[at] as number) < 128) ends++;
  if (ends > 3 * rangesMax) {
    const cure =
      rangesMax < MAP_ENTRIES_MAX
        ? "apply them with muninn tool block rewrite"
        : "run Prometheus' clean_tombstones on the block";
    reader.fail(`tombstones for over ${rangesMax} ranges are not supported: ${cure}`);
  }
  while (reader.left > 4) {
    const ref = reader.uvarint();
    const range = { minTimeMs: reader.varint(), maxTimeMs: reader.varint() };
    const known = ranges.get(ref);
    if (known !== undefined) known.push(range);
    else ranges.set(ref, [range]);
  }
  reader.checksum(begin, "the tombstones");
  for (const [ref, all] of ranges) if (all.length > 1) ranges.set(ref, joinedRanges(all));
  return ranges;
}

export function formatTombstones(tombstones: Tombstones): Uint8Array {
  const writer = new ByteWriter();
  writer.uint32(TOMBSTONES_MAGIC);
  writer.byte(TOMBSTONES_VERSION);
  const begin = writer.length;
  for (const [ref, ranges] of tombstones) {
    for (const { minTimeMs, maxTimeMs } of ranges) {
      writer.uvarint(ref);
      writer.varint(minTimeMs);
      writer.varint(maxTimeMs);
    }
  }
  writeChecksum(writer, begin);
  return writer.written.slice();
}
