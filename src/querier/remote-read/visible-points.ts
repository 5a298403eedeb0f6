/** Turns the stored parts of OTLP points into the series that a range selector over the same time gives. Runs on a worker thread. */
import { ByteWriter } from "../../base/byte-writer.ts";
import { finish } from "../../base/work.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { OTLP_LABEL } from "../../model/hidden-labels.ts";
import { RESET_HINT } from "../../model/histogram.ts";
import { ReplicaReader } from "../../promql/dedup/replica-reader.ts";
import { writeMarker } from "../../promql/dedup/track.ts";
import type { LabelSet } from "../../promql/engine/label-table.ts";
import { SetReader } from "../../promql/engine/set-reader.ts";
import {
  comparePoints,
  POINT_BYTES,
  type Point,
  sampleAt,
  withDistinctEnds,
} from "../../promql/points/point.ts";
import { PointGroups } from "../../promql/points/point-groups.ts";
import { type GroupPoints, readGroup, type SampleSource } from "../../promql/points/read-points.ts";
import { Writers } from "../../promql/points/writers.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { hasLabelOf } from "../../storage/hidden-parts.ts";
import { withChunks } from "../../storage/reconcile.ts";
import { withSeries } from "../../storage/series-shard.ts";
import { histogramAt, rankAt, SampleCodec, type Samples } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { decodeHistogram, encodeHistogram } from "../../wire/histogram.ts";
import { labelColumns, NEAR_MS, type Part, withMergedReplicas } from "./merged-replicas.ts";

/** Appended to a histogram's message with a hint after it, this overrides the hint in the message. */
const HINT_FIELD = 14 << 3;

/** The name is the value of `otel_start_time`. */
type Lane = [name: string, points: readonly Point[]];

/**
 * Returns the part's series with merged replicas and without hidden labels. `onDecode` is told the series of the part's set that are
 * about to be in memory together, and the bytes of objects for each of their samples. It may throw. `pointsOfLane`
 * chooses the samples of each series that is made of points.
 */
export function visibleSeries(
  part: Part,
  isInstant: boolean,
  onDecode: (series: readonly number[], objectBytes: number) => void,
  pointsOfLane: (lane: Lane, group: GroupPoints) => readonly Point[] = ([, points]) => points,
): EncodedSeriesSet {
  const { set, replicaLabels = [], minTimeMs } = part;
  const merged = withMergedReplicas(part, isInstant, (series) => onDecode([series], 0));
  if (part.showsParts || !hasLabelOf(set, [OTLP_LABEL])) return merged;
  const plain = new SetReader(set, undefined, part);
  // Its series have the same numbers as those of `merged`.
  const all = replicaLabels.length === 0 ? plain : new ReplicaReader(plain, replicaLabels, NEAR_MS);
  const groups = new PointGroups(all, plain.table);
  const codec = new SampleCodec();
  const source = sampleSource(codec, set, merged);
  const kept = [...groups.others];
  const labels = kept.map((series) => all.labels(series));
  const replaced = new Map<number, readonly EncodedChunk[]>();
  for (const group of groups.groups) {
    const started = group.started.map(({ series }) => series);
    const ordinary = group.plain === undefined ? started : [group.plain, ...started];
    onDecode(
      [
        ...[...group.deltas, ...group.shared].map(({ values }) => values),
        ...ordinary.flatMap((series) => all.members(series)),
      ],
      POINT_BYTES,
    );
    const points = readGroup(group, source, part);
    for (const lane of lanesOf(points, part)) {
      const shown = withDistinctEnds(pointsOfLane(lane, points), minTimeMs);
      replaced.set(kept.length, codec.encodeCopies(samplesOf(shown)));
      kept.push(group.labelled);
      labels.push(groups.labels(group, lane[0]));
    }
    for (const series of points.shared.length === 0 ? started : []) {
      kept.push(series);
      labels.push(all.labels(series));
    }
  }
  const chosen = finish(withSeries(merged, Uint32Array.from(kept)));
  return {
    ...chosen,
    ...finish(withChunks(chosen, replaced)),
    ...labelColumns(labels.length, (series) => plain.table.toLabels(labels[series] as LabelSet)),
  };
}

/** `merged` is the set with merged replicas. */
export function sampleSource(
  codec: SampleCodec,
  set: EncodedSeriesSet,
  merged = set,
): SampleSource {
  return {
    values: (member, range, isDelta) =>
      pointsOf(codec.decode(chunksOf(set, member, range)), isDelta),
    starts: (member, range) => {
      const { times, values } = codec.decode(chunksOf(set, member, range));
      return { times: times.slice(), values: values.slice() };
    },
    ordinary: (series, range) => pointsOf(codec.decode(chunksOf(merged, series, range)), false),
    scaled: (message, times, per) => {
      const { histogram } = decodeHistogram(message);
      const part = (count: number): number => (count * times) / per;
      return encodeHistogram({
        ...histogram,
        isFloat: true,
        count: part(histogram.count),
        sum: part(histogram.sum),
        zeroCount: part(histogram.zeroCount),
        positiveBuckets: histogram.positiveBuckets.map(part),
        negativeBuckets: histogram.negativeBuckets.map(part),
      });
    },
  };
}

/** The whole time of the read is one window. */
function lanesOf(
  { deltas, shared, started, plain }: GroupPoints,
  { minTimeMs, maxTimeMs }: Part,
): Lane[] {
  const runs = new Writers([...started, ...shared], plain).runs({
    windows: { firstEndMs: maxTimeMs, endStepMs: 0, rangeMs: maxTimeMs - minTimeMs + 1 },
    isRead: Uint8Array.of(Number(shared.length > 0)),
    hasDeltas: Uint8Array.of(Number(deltas.length > 0)),
    checkStop: () => {},
  });
  const lanes = [...runs].flatMap((run) => [...run.lanes]);
  const hasPlain = deltas.length > 0 || (shared.length === 0 && plain.length > 0);
  return hasPlain ? [["", [...plain, ...deltas].sort(comparePoints)], ...lanes] : lanes;
}

/** A stored hint compares a histogram with its neighbour, which may be another writer's. */
function pointsOf(samples: Samples, isDelta: boolean): Point[] {
  const hint = isDelta ? RESET_HINT.gauge : RESET_HINT.unknown;
  return Array.from(samples.times, (timeMs, i) => {
    if (rankAt(samples, i) === 0) return { ...sampleAt(timeMs, Number.NaN), isStale: true };
    const message = histogramAt(samples, i);
    if (message === undefined) return sampleAt(timeMs, samples.values[i] as number);
    const hinted = new Uint8Array(message.length + 2);
    hinted.set(message);
    hinted.set([HINT_FIELD, hint], message.length);
    return sampleAt(timeMs, decodeHistogram(message).histogram.count, hinted);
  });
}

export function samplesOf(points: readonly Point[]): Samples {
  const times = Float64Array.from(points, ({ endMs }) => endMs);
  const values = Float64Array.from(points, ({ value }) => value);
  const offsets = new Uint32Array(points.length + 1);
  const messages = new ByteWriter();
  for (const [i, { isStale, histogram }] of points.entries()) {
    if (isStale) writeMarker(values, i);
    if (histogram !== undefined) messages.append(histogram);
    offsets[i + 1] = messages.length;
  }
  const histograms = messages.length === 0 ? undefined : { offsets, bytes: messages.written };
  return { times, values, histograms };
}
