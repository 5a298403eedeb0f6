/**
 * A catch-up does not record a time that an input has missed. The result would be a default, a partial sum or an old value, and a
 * backfill can fill a missing sample but not correct a wrong one.
 */
import type { Clock } from "../../base/clock.ts";
import { BRIDGED_MS, LOOKBACK_MS } from "./gaps.ts";
import type { Input } from "./rule-inputs.ts";
import type { RuleState } from "./rule-state.ts";

/** Further than waiting for a slow input leaves a rule behind. */
const FAR_BEHIND_MS = 3 * 60_000;
/** Rules that read each other would pass a missed time back and forth for ever. */
const DEPTH_MAX = 8;
/** A long range that lacks less than this is as good as it will be after the catch-up. */
const RANGE_PART = 0.1;

/** Whether the time belongs to the catch-up after a long outage, including its last few minutes. Call it for every evaluation. */
export function noteCatchUp(state: RuleState, timeMs: number, clock: Clock): boolean {
  const { gaps, backlog, repeatsUntilMs } = state;
  // A slow group is far behind without any outage.
  const wasOut =
    timeMs <= repeatsUntilMs || clock.monotonicMs() < backlog.sendersUntilMs + LOOKBACK_MS;
  if (wasOut && clock.nowMs() - timeMs > FAR_BEHIND_MS) gaps.farBehindAtMs = clock.nowMs();
  return timeMs <= gaps.farBehindAtMs + LOOKBACK_MS;
}

/** As in `MissedSpan`, if an input has missed what the rule reads at this time of a catch-up. */
export function missedDepth(
  { gaps }: RuleState,
  inputs: readonly Input[],
  timeMs: number,
): number | undefined {
  let least = DEPTH_MAX;
  for (const { missed = [], windows, nextMs, dueMs, slowMs } of inputs) {
    for (const { offsetMs, rangeMs } of windows) {
      // The minutes after a catch-up are only for inputs that have yet to resume.
      if (offsetMs > 0 && timeMs > gaps.farBehindAtMs) continue;
      const endMs = timeMs - offsetMs;
      const neededMs = endMs - rangeMs * RANGE_PART;
      // The rule has stopped waiting for an input that works.
      if (slowMs !== undefined && dueMs + BRIDGED_MS < neededMs) least = 0;
      for (const { fromMs, toMs, depth } of missed) {
        // The gap lasts until the input's next result.
        if (fromMs <= neededMs && (endMs < toMs || nextMs <= toMs)) least = Math.min(least, depth);
      }
    }
  }
  return least < DEPTH_MAX ? least + 1 : undefined;
}
