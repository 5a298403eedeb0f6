import { countBefore, lastBefore, type Track } from "./track.ts";

/** Without a sample for so many intervals a replica has a hole. */
export const HOLE_INTERVALS = 1.5;

/** Samples whose spaces are looked at. */
const SAMPLES_MAX = 7;

/**
 * How often the replicas are scraped. It is decided anew at multiples of `nearMs`, by the last samples before the next one: the median of
 * their spaces, of that replica where it is least. So neither a hole nor a replica that misses every second scrape makes it longer.
 */
export class ScrapeInterval {
  readonly #tracks: readonly Pick<Track, "times">[];
  /** Samples that are further away have no say. */
  readonly nearMs: number;
  /** By period. Each replica asks for all of them, and there may be thousands of replicas. */
  readonly #intervalsMs = new Map<number, number>();

  constructor(tracks: readonly Pick<Track, "times">[], nearMs: number) {
    this.#tracks = tracks;
    this.nearMs = nearMs;
  }

  at(timeMs: number): number {
    const period = Math.floor(timeMs / this.nearMs);
    const known = this.#intervalsMs.get(period);
    if (known !== undefined) return known;
    const intervalMs = this.#inPeriod(period);
    this.#intervalsMs.set(period, intervalMs);
    return intervalMs;
  }

  /** Whether any replica has a sample strictly between the two times. */
  hasScrape(afterMs: number, beforeMs: number): boolean {
    return this.#tracks.some(({ times }) => lastBefore(times, beforeMs) > afterMs);
  }

  #inPeriod(period: number): number {
    const { nearMs } = this;
    // Where no replica has two samples, whatever is near a sample stands for the same scrape.
    let intervalMs = 2 * nearMs;
    for (const { times } of this.#tracks) {
      const medianMs = medianSpace(times, (period - 1) * nearMs, (period + 1) * nearMs);
      intervalMs = Math.min(intervalMs, medianMs);
    }
    return intervalMs;
  }
}

/** Of the last samples in [fromMs, toMs); of two in the middle the smaller one. */
function medianSpace(times: Float64Array, fromMs: number, toMs: number): number {
  const end = countBefore(times, toMs);
  let first = end;
  while (first > 0 && end - first < SAMPLES_MAX && times[first - 1]! >= fromMs) first--;
  if (end - first < 2) return Infinity;
  const spaces = new Float64Array(end - first - 1);
  for (let i = 0; i < spaces.length; i++) spaces[i] = times[first + i + 1]! - times[first + i]!;
  return spaces.sort()[(spaces.length - 1) >> 1]!;
}
