/**
 * Merges downsampled replicas for an instant selector. Their samples are not scrapes, but each replica's are already trimmed to its
 * lifetimes, so the selector sees the first replica that would give a value alone.
 */
import { lastBefore, type ReplicaSamples, splitMarkers, type Track, writeMarker } from "./track.ts";
import type { WindowPicks } from "./window-picks.ts";

/** `raw`: the replicas merged as raw samples, which stands wherever the latest sample is one. `histogramTimes`: by replica. */
export function mergeInstants(
  replicas: readonly ReplicaSamples[],
  raw: ReplicaSamples,
  windows: WindowPicks,
  lookbackMs: number,
  histogramTimes: readonly Float64Array[],
): ReplicaSamples {
  const cursors = replicas.map((replica) => new Cursor(splitMarkers(replica), lookbackMs));
  const merged = new Cursor(splitMarkers(raw), lookbackMs);
  const changes = new Set<number>();
  for (const { times } of replicas) {
    for (const [i, timeMs] of times.entries()) {
      changes.add(timeMs);
      if (!(times[i + 1]! <= timeMs + lookbackMs)) changes.add(timeMs + lookbackMs);
    }
  }
  const times = new Float64Array(changes.size);
  const values = new Float64Array(changes.size);
  // The floats may end only because the series changes its type.
  const hasHistogramNear = (timeMs: number): boolean =>
    histogramTimes.some((own) => lastBefore(own, timeMs + lookbackMs) > timeMs - lookbackMs);
  let count = 0;
  for (const timeMs of Float64Array.from(changes).sort()) {
    let latestMs = -Infinity;
    for (const cursor of cursors) latestMs = Math.max(latestMs, cursor.moveTo(timeMs).sampleMs);
    // A marker or a repeated value would hide a histogram that follows the last float.
    if (histogramTimes.some((own) => lastBefore(own, timeMs + 1) > latestMs)) continue;
    const isRaw = !windows.isDownsampled(latestMs);
    const shown = isRaw ? merged.moveTo(timeMs) : cursors.find(({ isAlive }) => isAlive);
    if (isRaw && merged.sampleMs !== timeMs && merged.markerMs !== timeMs) continue;
    if (shown?.isAlive === true) values[count] = shown.value;
    else if (hasHistogramNear(timeMs)) continue;
    else writeMarker(values, count);
    times[count++] = timeMs;
  }
  return { times: times.subarray(0, count), values: values.subarray(0, count) };
}

/** What an instant selector sees of a track, at times that move forward. */
class Cursor {
  readonly #track: Track;
  readonly #lookbackMs: number;
  #samples = 0;
  #markers = 0;
  sampleMs = -Infinity;
  markerMs = -Infinity;
  value = NaN;
  isAlive = false;

  constructor(track: Track, lookbackMs: number) {
    this.#track = track;
    this.#lookbackMs = lookbackMs;
  }

  moveTo(timeMs: number): this {
    const { times, values, markers } = this.#track;
    for (; times[this.#samples]! <= timeMs; this.#samples++) {
      this.sampleMs = times[this.#samples]!;
      this.value = values[this.#samples]!;
    }
    while (markers[this.#markers]! <= timeMs) this.markerMs = markers[this.#markers++]!;
    this.isAlive = this.sampleMs > Math.max(this.markerMs, timeMs - this.#lookbackMs);
    return this;
  }
}
