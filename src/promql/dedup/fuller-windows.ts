import type { ReplicaSamples } from "./track.ts";

/** What a replica has of downsampled data, and of how many samples each value was made. */
export interface CountedSamples extends ReplicaSamples {
  readonly counts: Float64Array;
}

/**
 * Windows of all replicas begin at the same times, so where one was away for a part of a window, another one has the same window with more
 * samples in it: that one is taken. Changes `merged`, which is made of these replicas.
 */
export function takeFullerWindows(
  merged: ReplicaSamples,
  replicas: readonly CountedSamples[],
): void {
  const places = replicas.map(() => 0);
  merged.times.forEach((timeMs, i) => {
    let most = 0;
    replicas.forEach(({ times, values, counts }, replica) => {
      let at = places[replica]!;
      while (at < times.length && times[at]! < timeMs) at++;
      places[replica] = at;
      if (times[at] !== timeMs || counts[at]! <= most) return;
      most = counts[at]!;
      merged.values[i] = values[at]!;
    });
  });
}
