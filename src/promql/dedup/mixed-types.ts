/** Chooses among floats and histograms together, or a replica that has the other type would count beside the preferred one. */
import { histogramTrack, type LoadedReplica, timesOfBothTypes } from "./histogram-replicas.ts";
import { pickSamples } from "./merge-replicas.ts";
import { countBefore, Picks, type ReplicaSamples, splitMarkers } from "./track.ts";
import type { WindowPicks } from "./window-picks.ts";

export interface TypePicks {
  /** By replica, without the downsampled windows in which histograms were chosen. */
  readonly floats: readonly ReplicaSamples[];
  /** Places are those in a replica's samples of that type, without markers. */
  readonly floatPicks: Picks;
  readonly histogramPicks: Picks;
}

/** `floats`: those of `replicas`, as they will be merged. */
export function picksByType(
  replicas: readonly LoadedReplica[],
  floats: readonly ReplicaSamples[],
  nearMs: number,
  windows: WindowPicks | undefined,
): TypePicks {
  const scrapes = replicas.map((replica, i) => {
    const { times } = splitMarkers(replica);
    return windows?.scrapeTimes(i, times) ?? times;
  });
  const both = pickSamples(
    replicas.map((replica, i) => {
      const times = scrapes[i]!;
      return timesOfBothTypes({ ...replica, times, values: new Float64Array(times.length) });
    }),
    nearMs,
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
  const histogramPicks = among(replicas.map((replica) => histogramTrack(replica).times));
  const isHidden = windows?.hiddenBy(histogramPicks, among(scrapes));
  const shown = isHidden ? floats.map((one) => without(one, isHidden)) : floats;
  const floatPicks = among(shown.map((one) => splitMarkers(one).times));
  return { floats: shown, floatPicks, histogramPicks };
}

function without(
  { times, values }: ReplicaSamples,
  isHidden: (timeMs: number) => boolean,
): ReplicaSamples {
  const isShown = (_: unknown, i: number): boolean => !isHidden(times[i]!);
  // As integers, which keeps the bits of staleness markers.
  const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length).filter(isShown);
  return { times: times.filter(isShown), values: new Float64Array(bits.buffer) };
}
