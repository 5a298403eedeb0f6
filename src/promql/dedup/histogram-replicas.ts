/** Merges the replicas of a series that has native histograms. */
import type { HistogramEntries, QueryHistograms } from "../../kernel/host/query-histograms.ts";
import { spliceSteps } from "./histogram-splice.ts";
import { lastingMarkers, type MergeOptions, pickSamples } from "./merge-replicas.ts";
import { type ReplicaSamples, splitMarkers, type Track } from "./track.ts";

/** What one replica has loaded. Its records are still in the kernel. */
export interface LoadedReplica extends ReplicaSamples {
  readonly histograms?: HistogramEntries & {
    /** For functions of counters. */
    readonly counters?: ReturnType<QueryHistograms["counters"]> | undefined;
  };
}

const NONE = { times: new Float64Array(0), offsets: new Uint32Array(0), counters: undefined };

/** Makes the merged histograms the kernel's histogram samples, with the staleness markers of both types. */
export function setMergedHistograms(
  kernel: QueryHistograms,
  replicas: readonly LoadedReplica[],
  options: MergeOptions,
): void {
  const tracks = replicas.map(histogramTrack);
  const { isCounter, nearMs } = options;
  const both = replicas.map(timesOfBothTypes);
  // Without picks there are no floats, but their markers still count.
  const picks = options.picks ?? pickSamples(both, options);
  const times = picks.times.subarray(0, picks.count);
  const offsets = Uint32Array.from(
    times,
    (_, i) => tracks[picks.replicas[i]!]!.offsets[picks.places[i]!]!,
  );
  const markers = lastingMarkers(both, nearMs);
  kernel.setEntries(withMarkers({ times, offsets }, markers));
  // Functions of counters load no markers.
  if (!isCounter) return;
  const counters = replicas.map(({ histograms = NONE }) => ({
    ...histograms,
    ...(histograms.counters ?? { counts: NONE.times, resets: NONE.offsets }),
  }));
  kernel.splice(spliceSteps(counters, picks, nearMs));
}

type Times = Pick<Track, "times" | "markers">;

export function histogramTrack({
  histograms: { times, offsets } = NONE,
}: LoadedReplica): Times & HistogramEntries {
  return {
    times: times.filter((_, i) => offsets[i] !== 0),
    offsets: offsets.filter((offset) => offset !== 0),
    markers: times.filter((_, i) => offsets[i] === 0),
  };
}

/** A marker of either type ends a series of either type. */
export function timesOfBothTypes(replica: LoadedReplica): Times {
  const [floats, histograms] = [splitMarkers(replica), histogramTrack(replica)];
  const union = (left: Float64Array, right: Float64Array): Float64Array => {
    if (left.length === 0) return right;
    const all = new Float64Array(left.length + right.length);
    all.set(left);
    all.set(right, left.length);
    return all.sort();
  };
  return {
    times: union(floats.times, histograms.times),
    markers: union(floats.markers, histograms.markers),
  };
}

function withMarkers(samples: HistogramEntries, markers: Float64Array): HistogramEntries {
  if (markers.length === 0) return samples;
  const times = new Float64Array(samples.times.length + markers.length);
  const offsets = new Uint32Array(times.length);
  for (let i = 0, at = 0, marker = 0; i < times.length; i++) {
    const isSample = samples.times[at]! < (markers[marker] ?? Infinity);
    times[i] = isSample ? samples.times[at]! : markers[marker++]!;
    if (isSample) offsets[i] = samples.offsets[at++]!;
  }
  return { times, offsets };
}
