/**
 * One series out of those that the replicas of a Prometheus pair scraped from the same target.
 *
 * The first replica is taken as it is. Where it has a hole, the samples of the next one that lie in it are taken, then those of the third.
 * What is chosen for a moment depends on the samples around it only, not on where the query begins and ends, and a replica that lost scrapes
 * is not worth less for it afterwards.
 *
 *     first    ●───●───●───────────●───●          ● taken
 *     second    ○───○───○───●───●───○───○         a hole: no sample for more than 1.5 intervals
 *                       │←─ hole ─→│
 */

import { CounterSplice } from "./counter-splice.ts";
import { HOLE_INTERVALS, ScrapeInterval } from "./scrape-interval.ts";
import {
  lastBefore,
  Picks,
  type ReplicaSamples,
  splitMarkers,
  type Track,
  writeMarker,
} from "./track.ts";
import type { WindowPicks } from "./window-picks.ts";

export interface MergeOptions {
  /**
   * Where the answer goes over from one replica to another its values go on from where they were, by what the counter of that replica gained;
   * so replicas that count from different beginnings make no false reset, and true ones stay.
   */
  readonly isCounter: boolean;
  /** How far away samples may be that have a say. */
  readonly nearMs: number;
  /** Of an instant selector, which must see the series while a replica scrapes it, and counts no samples. */
  readonly lookbackMs?: number | undefined;
  /** The samples to take, if they have been chosen together with those of the other type. */
  readonly picks?: Picks | undefined;
}

/** `replicas` in the order of preference, the same for each query. */
export function mergeReplicas(
  replicas: readonly ReplicaSamples[],
  options: MergeOptions,
  windows?: WindowPicks,
): ReplicaSamples {
  const { isCounter, nearMs } = options;
  const tracks = replicas.map(splitMarkers);
  const raw = options.picks ?? pickSamples(tracks, options);
  const picks = windows?.revise(raw, tracks) ?? raw;
  const times = picks.times.slice(0, picks.count);
  const values = isCounter
    ? new CounterSplice(tracks, nearMs, windows).values(picks)
    : rawValues(tracks, picks);
  return withMarkers({ times, values }, lastingMarkers(tracks, nearMs));
}

export function pickSamples(
  tracks: readonly Omit<Track, "values">[],
  { nearMs, lookbackMs }: Pick<MergeOptions, "nearMs" | "lookbackMs">,
): Picks {
  const interval = new ScrapeInterval(tracks, nearMs);
  const instant =
    lookbackMs === undefined ? undefined : { lookbackMs, ends: lastingMarkers(tracks, nearMs) };
  return tracks.reduce<Picks>(
    (merged, { times }, replica) => fillHoles(merged, times, replica, interval, instant),
    new Picks(0),
  );
}

function rawValues(tracks: readonly Track[], picks: Picks): Float64Array {
  const values = new Float64Array(picks.count);
  for (let i = 0; i < values.length; i++) {
    values[i] = tracks[picks.replicas[i]!]!.values[picks.places[i]!]!;
  }
  return values;
}

/** `times`: those of the replica. With `instant`, a sample is also taken if the series would be absent without it, or soon after. */
function fillHoles(
  base: Picks,
  times: Float64Array,
  replica: number,
  interval: ScrapeInterval,
  instant: { readonly lookbackMs: number; readonly ends: Float64Array } | undefined,
): Picks {
  const filled = new Picks(base.count + times.length);
  let at = 0;
  const takeUpTo = (timeMs: number): void => {
    for (; at < base.count && base.times[at]! <= timeMs; at++) {
      filled.add(base.times[at]!, base.replicas[at]!, base.places[at]!);
    }
  };
  for (let place = 0; place < times.length; place++) {
    const timeMs = times[place]!;
    takeUpTo(timeMs);
    const beforeMs = at === 0 ? -Infinity : base.times[at - 1]!;
    const afterMs = at === base.count ? Infinity : base.times[at]!;
    const nextMs = times[place + 1] ?? Infinity;
    // A sample stands for its replica until the next scrape, even if that never came.
    const dueMs = nextMs - timeMs <= interval.nearMs ? nextMs : timeMs + interval.at(timeMs);
    const untilMs = Math.min(afterMs, dueMs);
    const isAbsent =
      instant !== undefined &&
      timeMs > beforeMs &&
      (timeMs - beforeMs >= interval.nearMs / 2 ||
        untilMs - beforeMs > Math.min(instant.lookbackMs, interval.nearMs) ||
        lastBefore(instant.ends, timeMs) > beforeMs);
    if (isAbsent || isInHole(timeMs, [beforeMs, afterMs], interval)) {
      filled.add(timeMs, replica, place);
    }
  }
  takeUpTo(Infinity);
  return filled;
}

/** `neighbours`: of the samples that are taken already, the last one before and the first one after it. */
function isInHole(
  timeMs: number,
  [beforeMs, afterMs]: readonly [number, number],
  interval: ScrapeInterval,
): boolean {
  const { nearMs } = interval;
  const isNearBefore = timeMs - beforeMs < nearMs;
  const isNearAfter = afterMs - timeMs < nearMs;
  if (!isNearBefore && !isNearAfter) return true;
  const intervalMs = interval.at(timeMs);
  if (Math.min(timeMs - beforeMs, afterMs - timeMs) < intervalMs / 2) return false;
  if (!isNearBefore) return true;
  const dueMs = beforeMs + HOLE_INTERVALS * intervalMs;
  // At the end the next sample may be on its way, as long as no replica has a later one either.
  return isNearAfter ? afterMs > dueMs : interval.hasScrape(dueMs, timeMs + nearMs);
}

/**
 * When the last replica said that the series has ended: one that failed to scrape does not hide what another one sees. Staleness markers of
 * all of them that stay.
 */
export function lastingMarkers(
  tracks: readonly Omit<Track, "values">[],
  nearMs: number,
): Float64Array {
  const interval = new ScrapeInterval(tracks, nearMs);
  const ends = new Set(tracks.flatMap(({ markers }) => [...markers]));
  const lasting = [...ends].filter((timeMs) => {
    const sinceMs = timeMs - Math.min(interval.nearMs, HOLE_INTERVALS * interval.at(timeMs));
    return !tracks.some((track) => isAlive(track, timeMs, sinceMs));
  });
  return Float64Array.from(lasting).sort();
}

/** It has a sample since then, and has not ended after it. */
function isAlive(
  { times, markers }: Omit<Track, "values">,
  timeMs: number,
  sinceMs: number,
): boolean {
  const sampleMs = lastBefore(times, timeMs + 1);
  return sampleMs > sinceMs && sampleMs > lastBefore(markers, timeMs + 1);
}

function withMarkers(merged: ReplicaSamples, markers: Float64Array): ReplicaSamples {
  if (markers.length === 0) return merged;
  const times = new Float64Array(merged.times.length + markers.length);
  const values = new Float64Array(times.length);
  let at = 0;
  let marker = 0;
  for (let i = 0; i < times.length; i++) {
    const isMarker = !(merged.times[at]! < (markers[marker] ?? Infinity));
    times[i] = isMarker ? markers[marker++]! : merged.times[at]!;
    if (isMarker) writeMarker(values, i);
    else values[i] = merged.values[at++]!;
  }
  return { times, values };
}
