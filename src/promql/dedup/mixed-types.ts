/** Chooses among floats and histograms together, or a replica that has the other type would count beside the preferred one. */
import { histogramTrack, type LoadedReplica, timesOfBothTypes } from "./histogram-replicas.ts";
import { type MergeOptions, pickSamples } from "./merge-replicas.ts";
import { countBefore, lastBefore, Picks, type ReplicaSamples, splitMarkers } from "./track.ts";
import type { WindowPicks } from "./window-picks.ts";

export interface TypePicks {
  /** By replica, less what histograms replace of their downsampled windows. */
  readonly floats: readonly ReplicaSamples[];
  /** Places are those in a replica's samples of that type, without markers. */
  readonly floatPicks: Picks;
  readonly histogramPicks: Picks;
}

/** `floats`: those of `replicas`, as they will be merged. */
export function picksByType(
  replicas: readonly LoadedReplica[],
  floats: readonly ReplicaSamples[],
  options: MergeOptions,
  windows: WindowPicks | undefined,
): TypePicks {
  const { nearMs } = options;
  const histograms = replicas.map((replica) => histogramTrack(replica).times);
  // Further away they have no say, and spreading all windows would undo the gain of downsampling.
  const isNearHistogram = (ms: number): boolean =>
    histograms.some((times) => lastBefore(times, ms + 4 * nearMs) > ms - 4 * nearMs);
  const scrapes = replicas.map((replica, i) => {
    const { times } = splitMarkers(replica);
    return windows?.scrapeTimes(i, times, isNearHistogram) ?? times;
  });
  const both = pickSamples(
    replicas.map((replica, i) => {
      const times = scrapes[i]!;
      const spread = { ...replica, times, values: new Float64Array(times.length) };
      return { times: timesOfBothTypes(spread).times, markers: timesOfBothTypes(replica).markers };
    }),
    options,
  );
  const among = (tracks: readonly Float64Array[]): Picks => {
    const picks = new Picks(both.count);
    for (let i = 0; i < both.count; i++) {
      const [timeMs, replica] = [both.times[i]!, both.replicas[i]!];
      const place = countBefore(tracks[replica]!, timeMs);
      if (tracks[replica]![place] === timeMs) picks.add(timeMs, replica, place);
    }
    return picks;
  };
  const histogramPicks = among(histograms);
  const weightAt = windows?.weights(histogramPicks, among(scrapes));
  const shown = weightAt ? floats.map((one) => weighted(one, weightAt)) : floats;
  const floatPicks = among(shown.map((one) => splitMarkers(one).times));
  return { floats: shown, floatPicks, histogramPicks };
}

/** Leaves out the samples with the weight 0. */
function weighted(
  { times, values }: ReplicaSamples,
  weightAt: (timeMs: number) => number,
): ReplicaSamples {
  const weights = times.map(weightAt);
  const isShown = (_: unknown, i: number): boolean => weights[i] !== 0;
  // As integers, which keeps the bits of staleness markers.
  const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length).filter(isShown);
  const shown = new Float64Array(bits.buffer);
  for (const [i, weight] of weights.filter(isShown).entries()) if (weight < 1) shown[i]! *= weight;
  return { times: times.filter(isShown), values: shown };
}
