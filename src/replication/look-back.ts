/**
 * Gaps and past quorums expire because old samples are in the bucket. That is not so after a long stop, on a dead ingester or
 * while uploads fail. So each ingester publishes how far it has uploaded, and the look-back reaches at least that far.
 */
import { minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { type RingDescriptor, withoutOldTombstones } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { holdersOf, type Loss, localTimeMs, type RingView } from "../ring/ring-view.ts";
import { withUnknownHistory } from "./history.ts";
import { lossesOf } from "./losses.ts";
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

/** As `withoutOldTombstones`, but an unrepaired loss stays while the look-back reaches it. */
export function withoutExpiredDepartures(ring: RingDescriptor, beforeMs: number): RingDescriptor {
  const kept = withoutOldTombstones(ring, beforeMs);
  if (kept === ring) return ring;
  const goneMs = new Map(
    lossesOf(ring).map((one) => [one.id, one.goneBeforeMs ?? one.lostDataAtMs]),
  );
  const isLost = ({ id }: Instance): boolean => (goneMs.get(id) ?? 0) > beforeMs;
  const holders = ring.values().filter((one) => one.hasData || isLost(one));
  const sinceMs = minOf(
    holders.map(
      (one) => stateOf(isLost(one) ? withUnknownHistory(one) : one).uploadedUntilMs ?? Infinity,
    ),
  );
  const entries = [...ring].filter(
    ([id]) => kept.has(id) || (goneMs.get(id) ?? 0) > Math.min(sinceMs, beforeMs),
  );
  return entries.length === ring.size ? ring : new Map(entries);
}

/** The median time of the running members' clocks, as of their last heartbeats. */
export function ringTimeMs({ members }: RingView, ring: RingDescriptor | undefined): number {
  const timesMs = members.flatMap(
    ({ instance, isAlive }) => (isAlive && ring?.get(instance.id)?.heartbeatMs) || [],
  );
  return timesMs.sort((left, right) => left - right)[(timesMs.length - 1) >> 1] ?? Infinity;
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
  next(publishedMs: number | undefined, ringMs = Infinity): number {
    // With a clock that is ahead, an empty ingester would vouch for samples that have yet to come.
    const nowMs = Math.floor(Math.min(this.#clock.nowMs(), ringMs));
    const validMs = (publishedMs ?? Infinity) <= nowMs ? publishedMs : undefined;
    const [before, atMs] = [this.#measured, this.#clock.monotonicMs()];
    if (validMs !== undefined && before && atMs - before.atMs < INDEXED_MS) return validMs;
    const untilMs = Math.max(1, Math.min(nowMs, this.#oldestUnuploadedMs()) - AHEAD_MS);
    this.#measured = { untilMs, atMs };
    return Math.max(validMs ?? untilMs, Math.min(before?.untilMs ?? 0, untilMs));
  }
}
