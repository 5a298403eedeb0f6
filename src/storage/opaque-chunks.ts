/**
 * Opaque chunks are those of other programs that this version cannot decode: later encodings of Prometheus, and Thanos' aggregates
 * of native histograms. They may be copied or dropped whole. Code that needs their samples must say so instead of skipping them.
 */

import { OpError } from "../base/errors.ts";
import { decodeText } from "../base/short-text.ts";
import type { TimeRange } from "../base/time-range.ts";
import { timeText } from "../base/time-text.ts";
import { formatLabels, type Label } from "../model/labels.ts";
import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isSampleEncoding,
  type SeriesLabels,
} from "./encoded-series.ts";

const ENCODING_NAMES: Readonly<Record<number, string>> = {
  2: "downsampled native histogram of Thanos",
  3: "downsampled native histogram of Thanos",
};

/** The encoding that makes the chunk opaque; undefined if it can be decoded. */
export function opaqueEncoding(set: EncodedSeriesSet, chunk: number): number | undefined {
  const encoding = set.chunkEncodings[chunk] as number;
  if (isDecodable(encoding)) return undefined;
  return encoding === CHUNK_ENCODING.aggregates
    ? opaqueAggregate(chunkBytes(set, chunk))
    : encoding;
}

function isDecodable(encoding: number): boolean {
  const { raw, windows } = CHUNK_ENCODING;
  return isSampleEncoding(encoding) || encoding === raw || encoding === windows;
}

export function chunkBytes(set: EncodedSeriesSet, chunk: number): Uint8Array {
  const offset = set.chunkByteOffsets[chunk] as number;
  return set.data.subarray(offset, offset + (set.chunkByteLengths[chunk] as number));
}

/** Each of the five aggregates has its own encoding, and Thanos stores histograms in them. */
function opaqueAggregate(bytes: Uint8Array): number | undefined {
  let at = 0;
  for (let part = 0; part < 5; part++) {
    let length = 0;
    for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
      byte = bytes[at++] ?? 0;
      length += (byte & 127) * scale;
    }
    if (length === 0) continue;
    if (bytes[at] !== CHUNK_ENCODING.xor) return bytes[at];
    at += 1 + length;
  }
  return undefined;
}

/** The series' labels, for an error message. */
export function formatSeries(set: SeriesLabels, series: number): string {
  const text = (at: number): string => {
    const symbol = set.labels[at] as number;
    return decodeText(set.symbolBytes, set.symbolOffsets[symbol], set.symbolOffsets[symbol + 1]);
  };
  const labels: Label[] = [];
  const end = set.labelOffsets[series + 1] as number;
  for (let i = set.labelOffsets[series] as number; i < end; i++) {
    labels.push({ name: text(2 * i), value: text(2 * i + 1) });
  }
  return formatLabels(labels);
}

/** Names the chunk's series, time range and encoding, for an error message. */
export function describeOpaqueChunk(set: EncodedSeriesSet, chunk: number): string {
  const series = set.chunkOffsets.findIndex((offset) => offset > chunk) - 1;
  const encoding = opaqueEncoding(set, chunk) ?? (set.chunkEncodings[chunk] as number);
  // A query may have asked for none of the labels.
  const hasLabels = set.labelOffsets[series] !== set.labelOffsets[series + 1];
  const subject = hasLabels ? `series ${formatSeries(set, series)}` : "a selected series";
  const range = `${timeText(set.chunkMinTimesMs[chunk] as number)} to ${timeText(set.chunkMaxTimesMs[chunk] as number)}`;
  return `${subject} has a chunk from ${range} with unsupported encoding ${encoding} (${ENCODING_NAMES[encoding] ?? "unknown"})`;
}

/** The first chunk in the time range that the kernel cannot turn into samples. */
export function findOpaqueChunk(
  set: EncodedSeriesSet,
  { minTimeMs, maxTimeMs }: TimeRange,
): number | undefined {
  const count = set.chunkOffsets[set.seriesCount] as number;
  for (let chunk = 0; chunk < count; chunk++) {
    if (isDecodable(set.chunkEncodings[chunk] as number)) continue;
    const isOutside =
      (set.chunkMinTimesMs[chunk] as number) > maxTimeMs ||
      (set.chunkMaxTimesMs[chunk] as number) < minTimeMs;
    if (!isOutside) return chunk;
  }
  return undefined;
}

/** For PromQL, whose result would be wrong without the samples of such a chunk. Throws OpError "execution". */
export function refuseUnknownEncodings(set: EncodedSeriesSet, range: TimeRange): void {
  const chunk = findOpaqueChunk(set, range);
  if (chunk === undefined) return;
  throw new OpError(
    "execution",
    `${describeOpaqueChunk(set, chunk)}: this version stores such chunks but cannot query them`,
  );
}
