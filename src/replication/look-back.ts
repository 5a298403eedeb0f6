/**
 * Gaps and past quorums expire because old samples are in the bucket. That is not so after a long stop, on a dead ingester or
 * while uploads fail. So each ingester publishes how far it has uploaded, and the look-back reaches at least that far.
 */
import { minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { holdersOf, type Loss, localTimeMs, type RingView } from "../ring/ring-view.ts";
import { stateOf } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";

/** Until every bucket index in use lists an uploaded block. */
const INDEXED_MS = 3_600_000;

/** Samples that arrived before this time are in the bucket, or given up. `retainedSinceMs`: by the settings alone. */
export function lookBackStartMs(view: RingView, retainedSinceMs: number): number {
  // Nobody has given up an excluded ingester.
  const counts = ({ id, lostDataAtMs, goneBeforeMs = lostDataAtMs, isExcluded }: Loss): boolean =>
    localTimeMs(view, id, goneBeforeMs) > Math.max(0, isExcluded ? 0 : retainedSinceMs);
  const timesMs = [...holdersOf(view.ringMembers), ...view.losses.filter(counts)].map((one) =>
    localTimeMs(view, one.id, stateOf(one).uploadedUntilMs ?? Infinity),
  );
  return Math.min(retainedSinceMs, minOf(timesMs));
}

/** Advances this ingester's `uploadedUntilMs`. */
export class UploadProgress {
  readonly #clock: Clock;
  readonly #oldestUnuploadedMs: () => number;
  /** `atMs`: on the monotonic clock. */
  #measured: { readonly untilMs: number; readonly atMs: number } | undefined;

  /** `oldestUnuploadedMs`: the timestamp of the oldest sample that the bucket lacks; Infinity: none. */
  constructor(clock: Clock, oldestUnuploadedMs: () => number) {
    this.#clock = clock;
    this.#oldestUnuploadedMs = oldestUnuploadedMs;
  }

  /** What to publish in place of `publishedMs`. It is a time of arrival, so a late sample does not set it back. */
  next(publishedMs: number | undefined): number | undefined {
    const [nowMs, atMs] = [Math.floor(this.#clock.nowMs()), this.#clock.monotonicMs()];
    const before = this.#measured;
    if (before !== undefined && atMs - before.atMs < INDEXED_MS) return publishedMs;
    const untilMs = Math.max(1, Math.min(nowMs, this.#oldestUnuploadedMs()) - AHEAD_MS);
    this.#measured = { untilMs, atMs };
    // A clock that was ahead has proven nothing.
    if (publishedMs === undefined || publishedMs > nowMs) return untilMs;
    return Math.max(publishedMs, Math.min(before?.untilMs ?? 0, untilMs));
  }
}
