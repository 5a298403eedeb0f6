import {
  CHUNK_ENCODING,
  type EncodedSeriesSet,
  isHistogramEncoding,
} from "../../src/storage/encoded-series.ts";
import { decodeWholeChunk } from "../../src/tsdb/block/sample-counts.ts";
import { samplesOfChunk } from "./mixed-series.ts";
import { bitsOf, decodeXor, STALE_NAN_BITS } from "./xor.ts";

const decoder = new TextDecoder();

/**
 * What a set holds: per series (labels as text) its samples in time order, the earlier chunk winning at equal
 * times unless it has a float stale marker; what is outside of the times of its chunk does not count. Values as text, so that NaN and -0 compare;
 * a histogram stands for its sum.
 */
export function readSeriesSet(set: EncodedSeriesSet): Record<string, [number, string][]> {
  const read: Record<string, [number, string][]> = {};
  for (let series = 0; series < set.seriesCount; series++) {
    const samples = new Map<number, string>();
    const markers = new Set<number>();
    for (
      let c = set.chunkOffsets[series] as number;
      c < (set.chunkOffsets[series + 1] as number);
      c++
    ) {
      for (const [timeMs, value, bits] of readChunk(set, c)) {
        const isOutside =
          timeMs < (set.chunkMinTimesMs[c] as number) ||
          timeMs > (set.chunkMaxTimesMs[c] as number);
        if (isOutside) continue;
        if (samples.has(timeMs) && !markers.delete(timeMs)) continue;
        samples.set(timeMs, valueText(value));
        if (bits === STALE_NAN_BITS) markers.add(timeMs);
      }
    }
    read[labelText(set, series)] = [...samples].sort(([a], [b]) => a - b);
  }
  return read;
}

export function valueText(value: number): string {
  return Object.is(value, -0) ? "-0" : String(value);
}

function readChunk(
  set: EncodedSeriesSet,
  chunk: number,
): [number, number, (bigint | undefined)?][] {
  const begin = set.chunkByteOffsets[chunk] as number;
  const bytes = set.data.slice(begin, begin + (set.chunkByteLengths[chunk] as number));
  if (set.chunkEncodings[chunk] === CHUNK_ENCODING.xor) {
    const { timestampsMs, values } = decodeXor(bytes);
    const bits = bitsOf(values);
    return Array.from(values, (value, i) => [Number(timestampsMs[i]), value, bits[i]]);
  }
  const encoding = set.chunkEncodings[chunk] as number;
  if (encoding === CHUNK_ENCODING.packed) {
    const { times, values } = decodeWholeChunk(set, chunk);
    const bits = bitsOf(values);
    return Array.from(values, (value, i) => [times[i] as number, value, bits[i]]);
  }
  if (isHistogramEncoding(encoding)) {
    return samplesOfChunk(encoding, bytes).map(([timeMs, value]) => [
      timeMs,
      typeof value === "number" ? value : value.sum,
    ]);
  }
  const view = new DataView(bytes.buffer);
  return Array.from({ length: bytes.length / 16 }, (_, i) => [
    Number(view.getBigInt64(i * 16, true)),
    view.getFloat64(i * 16 + 8, true),
    view.getBigUint64(i * 16 + 8, true),
  ]);
}

function labelText(set: EncodedSeriesSet, series: number): string {
  const symbol = (index: number): string =>
    decoder.decode(
      set.symbolBytes.subarray(set.symbolOffsets[index], set.symbolOffsets[index + 1]),
    );
  const parts: string[] = [];
  for (
    let i = set.labelOffsets[series] as number;
    i < (set.labelOffsets[series + 1] as number);
    i++
  ) {
    parts.push(`${symbol(set.labels[2 * i] as number)}=${symbol(set.labels[2 * i + 1] as number)}`);
  }
  return parts.join(",");
}
