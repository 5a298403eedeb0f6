/** Deduplicates replicas for remote read and `/federate`, by the same choice of samples as in queries. Runs on a worker thread. */
import { Buffer } from "node:buffer";
import type { Labels } from "../../model/labels.ts";
import { dedupMarginMs } from "../../promql/dedup/margin.ts";
import { lastingMarkers, pickSamples } from "../../promql/dedup/merge-replicas.ts";
import { ReplicaReader } from "../../promql/dedup/replica-reader.ts";
import { countBefore, splitMarkers } from "../../promql/dedup/track.ts";
import { SetReader } from "../../promql/engine/set-reader.ts";
import type { EncodedSeriesSet, SeriesLabels } from "../../storage/encoded-series.ts";
import { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";

export interface Part {
  readonly set: EncodedSeriesSet;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly replicaLabels?: readonly string[];
  readonly showsParts?: boolean | undefined;
}

/** All samples of a series of the set between two times, inclusive. */
interface Run {
  readonly series: number;
  readonly fromMs: number;
  toMs: number;
}

export const NEAR_MS = dedupMarginMs({ resolutionMaxMs: 0 });

/**
 * The result shares its data with the part's set: a merged series consists of its replicas' chunks, clipped to the times that each
 * supplies. `isInstant`: the newest sample is wanted. `onDecode` is told each series before it is decoded, and may throw.
 */
export function withMergedReplicas(
  part: Part,
  isInstant: boolean,
  onDecode: (series: number) => void,
): EncodedSeriesSet {
  const { set, replicaLabels = [] } = part;
  if (replicaLabels.length === 0) return set;
  const plain = new SetReader(set, undefined, part);
  const reader = new ReplicaReader(plain, replicaLabels, NEAR_MS);
  const codec = new SampleCodec();
  const chunkOffsets = [0];
  const [chunks, minTimesMs, maxTimesMs] = [[] as number[], [] as number[], [] as number[]];
  for (let merged = 0; merged < reader.seriesCount; merged++) {
    const members = reader.members(merged);
    if (members.length > 1) members.forEach(onDecode);
    for (const { series, fromMs, toMs } of runsOf(codec, part, members, isInstant)) {
      const end = set.chunkOffsets[series + 1] as number;
      for (let chunk = set.chunkOffsets[series] as number; chunk < end; chunk++) {
        const minMs = Math.max(fromMs, set.chunkMinTimesMs[chunk] as number);
        const maxMs = Math.min(toMs, set.chunkMaxTimesMs[chunk] as number);
        if (minMs > toMs) break;
        if (minMs > maxMs) continue;
        chunks.push(chunk);
        minTimesMs.push(minMs);
        maxTimesMs.push(maxMs);
      }
    }
    chunkOffsets.push(chunks.length);
  }
  return {
    seriesCount: reader.seriesCount,
    ...labelColumns(reader.seriesCount, (merged) => plain.table.toLabels(reader.labels(merged))),
    chunkOffsets: Uint32Array.from(chunkOffsets),
    chunkMinTimesMs: Float64Array.from(minTimesMs),
    chunkMaxTimesMs: Float64Array.from(maxTimesMs),
    chunkEncodings: Uint8Array.from(chunks, (chunk) => set.chunkEncodings[chunk] as number),
    chunkByteOffsets: Uint32Array.from(chunks, (chunk) => set.chunkByteOffsets[chunk] as number),
    chunkByteLengths: Uint32Array.from(chunks, (chunk) => set.chunkByteLengths[chunk] as number),
    data: set.data,
  };
}

export function labelColumns(count: number, labelsOf: (series: number) => Labels): SeriesLabels {
  const symbols = new Map<string, number>();
  const [labels, labelOffsets] = [[] as number[], [0]];
  for (let series = 0; series < count; series++) {
    for (const { name, value } of labelsOf(series)) {
      labels.push(symbols.getOrInsert(name, symbols.size));
      labels.push(symbols.getOrInsert(value, symbols.size));
    }
    labelOffsets.push(labels.length / 2);
  }
  const texts = Array.from(symbols.keys(), (text) => Buffer.from(text));
  let end = 0;
  return {
    symbolBytes: Buffer.concat(texts),
    symbolOffsets: Uint32Array.from([0, ...texts.map(({ length }) => (end += length))]),
    labelOffsets: Uint32Array.from(labelOffsets),
    labels: Uint32Array.from(labels),
  };
}

/** By ascending time. */
function runsOf(
  codec: SampleCodec,
  part: Part,
  members: readonly number[],
  isInstant: boolean,
): Run[] {
  if (members.length === 1)
    return [{ series: members[0] as number, fromMs: -Infinity, toMs: Infinity }];
  const decoded = members.map((series) => {
    const { times, values } = codec.decode(chunksOf(part.set, series, part));
    return { times: times.slice(), values: values.slice() };
  });
  const tracks = decoded.map(splitMarkers);
  const lookbackMs = isInstant ? part.maxTimeMs - part.minTimeMs : undefined;
  const picks = pickSamples(tracks, { nearMs: NEAR_MS, lookbackMs });
  const markers = lastingMarkers(tracks, NEAR_MS);
  const runs: Run[] = [];
  const take = (timeMs: number, replica: number): void => {
    const [last, series] = [runs.at(-1), members[replica] as number];
    const { times } = decoded[replica] as (typeof decoded)[number];
    // A run must not span a sample or marker that is left out.
    if (last?.series === series && times[countBefore(times, timeMs) - 1] === last.toMs)
      last.toMs = timeMs;
    else runs.push({ series, fromMs: timeMs, toMs: timeMs });
  };
  for (let pick = 0, marker = 0; pick < picks.count || marker < markers.length;) {
    const markerMs = markers[marker] ?? Infinity;
    if (pick < picks.count && (picks.times[pick] as number) < markerMs) {
      take(picks.times[pick] as number, picks.replicas[pick++] as number);
    } else {
      take(
        markerMs,
        tracks.findIndex((track) => track.markers.includes(markerMs)),
      );
      marker++;
    }
  }
  return runs;
}
