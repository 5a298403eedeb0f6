/** Chooses among floats and histograms together, or a replica that has the other type would count beside the preferred one. */
import { histogramTrack, type LoadedReplica, timesOfBothTypes } from "./histogram-replicas.ts";
import { pickSamples } from "./merge-replicas.ts";
import { countBefore, Picks, splitMarkers } from "./track.ts";

/** Places are those in a replica's samples of that type, without markers. */
export function picksByType(
  replicas: readonly LoadedReplica[],
  nearMs: number,
): { readonly floats: Picks; readonly histograms: Picks } {
  const both = pickSamples(replicas.map(timesOfBothTypes), nearMs);
  const ofType = (tracks: readonly { readonly times: Float64Array }[]): Picks => {
    const picks = new Picks(both.count);
    for (let i = 0; i < both.count; i++) {
      const [timeMs, replica] = [both.times[i]!, both.replicas[i]!];
      const { times } = tracks[replica]!;
      const place = countBefore(times, timeMs);
      if (times[place] === timeMs) picks.add(timeMs, replica, place);
    }
    return picks;
  };
  return {
    floats: ofType(replicas.map(splitMarkers)),
    histograms: ofType(replicas.map(histogramTrack)),
  };
}
