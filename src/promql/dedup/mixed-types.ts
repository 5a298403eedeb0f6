/** Floats and histograms are merged separately, so a replica that has the other type would count beside the preferred one. */
import type { LoadedReplica } from "./histogram-replicas.ts";
import { pickSamples } from "./merge-replicas.ts";
import { countBefore, splitMarkers } from "./track.ts";

/** Chooses among the samples of both types, and drops each one whose nearest chosen sample has the other type. */
export function withoutOtherTypes<Replica extends LoadedReplica>(
  replicas: readonly Replica[],
  nearMs: number,
): readonly Replica[] {
  const floats = replicas.map((replica) => splitMarkers(replica).times);
  if (floats.every((times) => times.length === 0)) return replicas;
  const tracks = replicas.map(({ histograms }, i) => {
    const times = histograms?.times.filter((_, at) => histograms.offsets[at] !== 0) ?? [];
    return { times: Float64Array.from([...floats[i]!, ...times]).sort() };
  });
  const picks = pickSamples(tracks, nearMs);
  const chosen = picks.times.subarray(0, picks.count);
  const isFloatNear = (timeMs: number): boolean => {
    const after = countBefore(chosen, timeMs);
    const isBefore =
      timeMs - (chosen[after - 1] ?? -Infinity) < (chosen[after] ?? Infinity) - timeMs;
    const at = isBefore ? after - 1 : after;
    return has(floats[picks.replicas[at]!]!, chosen[at]!);
  };
  return replicas.map((replica, i) => {
    const { times, values, histograms } = replica;
    const keepsFloat = (_: unknown, at: number): boolean =>
      !has(floats[i]!, times[at]!) || isFloatNear(times[at]!);
    // As integers, so that staleness markers keep their bits.
    const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length);
    const kept = {
      ...replica,
      times: times.filter(keepsFloat),
      values: new Float64Array(bits.filter(keepsFloat).buffer),
    };
    if (histograms === undefined) return kept;
    const keeps = (_: unknown, at: number): boolean =>
      histograms.offsets[at] === 0 || !isFloatNear(histograms.times[at]!);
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

function has(times: Float64Array, timeMs: number): boolean {
  return times[countBefore(times, timeMs)] === timeMs;
}
