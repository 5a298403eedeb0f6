/**
 * What counter-splice.ts is for floats: decides how each histogram follows the one before it, so that a switch of replica is no reset
 * and no jump. The kernel does the arithmetic (`spliceSamples` in src/kernel/assembly/query/float-histogram-samples.ts).
 */
import type { HistogramEntries } from "../../kernel/host/query-histograms.ts";
import { type Counter, judgeSwitch } from "./replica-switch.ts";
import type { Picks } from "./track.ts";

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
  const { kind, side, from, to, share } = judgeSwitch(
    { counter: counterOf(last), place: lastPlace },
    { counter: counterOf(next), place: nextPlace },
    nearMs,
  );
  const { offsets } = side === "last" ? last : next;
  return [STEP[kind], offsets[from]!, offsets[to]!, share];
}

function counterOf({ times, counts, resets }: CounterTrack): Counter {
  return { times, values: counts, hasReset: (from, to) => resets[to] !== resets[from] };
}
