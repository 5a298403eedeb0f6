/** Floats and histograms are merged separately, so a replica that has the other type would count beside the preferred one. */
import { type LoadedReplica, timesOfBothTypes } from "./histogram-replicas.ts";
import { pickSamples } from "./merge-replicas.ts";
import { countBefore, splitMarkers } from "./track.ts";

/** Chooses among the samples of both types, and drops each one whose nearest chosen sample has the other type. It may drop any marker. */
export function withoutOtherTypes<Replica extends LoadedReplica>(
  replicas: readonly Replica[],
  nearMs: number,
): readonly Replica[] {
  const floats = replicas.map(splitMarkers);
  if (floats.every(({ times }) => times.length === 0)) return replicas;
  const picks = pickSamples(replicas.map(timesOfBothTypes), nearMs);
  const chosen = picks.times.subarray(0, picks.count);
  const isFloatNear = (timeMs: number): boolean => {
    const after = countBefore(chosen, timeMs);
    const isBefore =
      timeMs - (chosen[after - 1] ?? -Infinity) < (chosen[after] ?? Infinity) - timeMs;
    const at = isBefore ? after - 1 : after;
    const { times } = floats[picks.replicas[at]!]!;
    return times[countBefore(times, chosen[at]!)] === chosen[at];
  };
  return replicas.map((replica, i) => {
    const { times, values } = floats[i]!;
    const keepsFloat = (_: number, at: number): boolean => isFloatNear(times[at]!);
    const kept = { ...replica, times: times.filter(keepsFloat), values: values.filter(keepsFloat) };
    const { histograms } = replica;
    if (histograms === undefined) return kept;
    const keeps = (_: number, at: number): boolean => !isFloatNear(histograms.times[at]!);
    const counters = histograms.counters && {
      counts: histograms.counters.counts.filter(keeps),
      resets: histograms.counters.resets.filter(keeps),
    };
    const entries = {
      times: histograms.times.filter(keeps),
      offsets: histograms.offsets.filter(keeps),
    };
    return { ...kept, histograms: { ...entries, counters } };
  });
}
