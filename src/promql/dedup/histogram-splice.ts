/**
 * What counter-splice.ts is for floats: decides how each histogram follows the one before it, so that a switch of replica is no reset
 * and no jump. The kernel does the arithmetic (`spliceSamples` in src/kernel/assembly/query/float-histogram-samples.ts).
 */
import type { HistogramEntries } from "../../kernel/host/query-histograms.ts";
import { countBefore, type Picks } from "./track.ts";

export interface CounterTrack extends HistogramEntries {
  readonly counts: Float64Array;
  /** The number of resets up to each sample. */
  readonly resets: Uint32Array;
}

const STEP = {
  reset: 0,
  continues: 1,
  /** As sampled, unless a bucket fell: then by the estimate. */
  sameCounter: 2,
  /** By the estimate. */
  otherCounter: 3,
  /** A replica saw a reset near the switch: it is one here if a bucket fell. */
  mayReset: 4,
} as const;

/** Four numbers for each pick: its STEP, and the estimate of growth as two offsets and a share of their difference. */
export function spliceSteps(
  tracks: readonly CounterTrack[],
  { count, replicas, places }: Picks,
  nearMs: number,
): Float64Array {
  const steps = new Float64Array(4 * count);
  for (let i = 1; i < count; i++) {
    const last = tracks[replicas[i - 1]!]!;
    const next = tracks[replicas[i]!]!;
    const lastPlace = places[i - 1]!;
    const nextPlace = places[i]!;
    if (last !== next) steps.set(switchStep(last, lastPlace, next, nextPlace, nearMs), 4 * i);
    else if (next.resets[nextPlace] === next.resets[lastPlace]) steps[4 * i] = STEP.continues;
    else steps[4 * i] = STEP.reset;
  }
  return steps;
}

function switchStep(
  last: CounterTrack,
  lastPlace: number,
  next: CounterTrack,
  nextPlace: number,
  nearMs: number,
): number[] {
  const lastMs = last.times[lastPlace]!;
  const nextMs = next.times[nextPlace]!;
  /** By two samples of one replica that enclose the switch. `count` is that of the other replica's sample. */
  const seenBy = (track: CounterTrack, from: number, to: number, count: number) => {
    const { times, offsets, counts, resets } = track;
    const spanMs = times[to]! - times[from]!;
    if (!(spanMs <= nearMs + nextMs - lastMs)) return undefined;
    // Replicas look at a counter a little earlier or later than they say.
    const isSame =
      count >= (counts[from - 1] ?? counts[from]!) && count <= (counts[to + 1] ?? counts[to]!);
    const step = isSame ? STEP.sameCounter : STEP.otherCounter;
    const hasReset = resets[to] !== resets[from];
    return [
      hasReset ? STEP.mayReset : step,
      offsets[from]!,
      offsets[to]!,
      (nextMs - lastMs) / spanMs,
    ];
  };
  const before = countBefore(next.times, lastMs + 1) - 1;
  const byNext = seenBy(next, before, nextPlace, last.counts[lastPlace]!);
  const byLast = seenBy(last, lastPlace, countBefore(last.times, nextMs), next.counts[nextPlace]!);
  // The larger share belongs to the closer samples.
  const closer = (byLast?.[3] ?? 0) > (byNext?.[3] ?? 0) ? byLast : byNext;
  const offset = next.offsets[nextPlace]!;
  // Without either, no replica has seen it grow.
  return closer ?? [STEP.otherCounter, offset, offset, 0];
}
