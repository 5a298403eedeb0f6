import { CHUNK_ENCODING, type EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import { chunkBytes } from "../../../src/storage/opaque-chunks.ts";
import { AGGREGATES, type Aggregate } from "../../../src/storage/queryable.ts";
import { readAggregates } from "../../../src/tsdb/downsample/aggregate-chunk.ts";
import { type DownsampleOptions, downsample } from "../../../src/tsdb/downsample/downsample.ts";
import { cutChunks, seriesSet } from "../../testkit/series-set.ts";
import { columnsOf, decodeXor } from "../../testkit/xor.ts";

export type Sample = readonly [timeMs: number, value: number | "stale"];
export type Point = readonly [timeMs: number, value: number];

export function setOf(
  all: readonly (readonly Sample[])[],
  samplesPerChunk = 120,
): EncodedSeriesSet {
  return seriesSet(
    all.map((samples, i) => ({
      labels: { __name__: "m", i: `${i}` },
      chunks: samples.length === 0 ? [] : cutChunks(columnsOf(samples), samplesPerChunk),
    })),
  );
}

export async function downsampled(
  set: EncodedSeriesSet,
  options: DownsampleOptions,
  windowsPerChunk?: number,
): Promise<EncodedSeriesSet> {
  const source = {
    async *symbols() {},
    async *batches() {
      yield set;
    },
  };
  for await (const batch of downsample(source, options, windowsPerChunk).batches()) return batch;
  throw new Error("one batch gives one batch");
}

export type OtherWriter = "earlier version" | "Thanos";

/** Neither stores spans, and Thanos indexes a chunk by its first point. */
export function asWrittenBy(writer: OtherWriter, set: EncodedSeriesSet): EncodedSeriesSet {
  const chunkByteLengths = set.chunkByteLengths.slice();
  const chunkMinTimesMs = set.chunkMinTimesMs.slice();
  for (const [chunk, encoding] of set.chunkEncodings.entries()) {
    if (encoding !== CHUNK_ENCODING.aggregates) continue;
    const bytes = chunkBytes(set, chunk);
    const { count, counter } = readAggregates(bytes);
    chunkByteLengths[chunk] = counter!.byteOffset + counter!.length - bytes.byteOffset;
    if (writer === "Thanos") chunkMinTimesMs[chunk] = Number(decodeXor(count!).timestampsMs[0]);
  }
  return { ...set, chunkByteLengths, chunkMinTimesMs };
}

/** What the chunks of a series say, aggregate by aggregate, as they are encoded. */
export function pointsOf(
  set: EncodedSeriesSet,
  series = 0,
): { minTimeMs: number; maxTimeMs: number; parts: Partial<Record<Aggregate, Point[]>> }[] {
  const chunks = [];
  for (let at = set.chunkOffsets[series]!; at < set.chunkOffsets[series + 1]!; at++) {
    if (set.chunkEncodings[at] !== CHUNK_ENCODING.aggregates) throw new Error("no aggregates");
    const offset = set.chunkByteOffsets[at]!;
    const read = readAggregates(set.data.slice(offset, offset + set.chunkByteLengths[at]!));
    const parts: Partial<Record<Aggregate, Point[]>> = {};
    for (const name of AGGREGATES) {
      const part = read[name];
      if (part === undefined) continue;
      const { timestampsMs, values } = decodeXor(part);
      parts[name] = Array.from(values, (value, i) => [Number(timestampsMs[i]), value]);
    }
    chunks.push({
      minTimeMs: set.chunkMinTimesMs[at]!,
      maxTimeMs: set.chunkMaxTimesMs[at]!,
      parts,
    });
  }
  return chunks;
}
