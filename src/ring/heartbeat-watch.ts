/**
 * The age of each instance's last heartbeat, corrected for clock skew.
 *
 * Heartbeats carry the sender's time, so skew would make a live instance look dead, or a dead one alive. On arrival,
 * `now - heartbeat` is the skew plus the transit time, and the minimum of the last few estimates the skew. A heartbeat that a
 * partition has delayed therefore does not revive a dead instance.
 *
 * The first heartbeat of an instance is measured by our clock, unless it is in the future.
 *
 * `nowMs` must not jump: take the wall clock at the start plus the monotonic time since.
 */
import { minOf } from "../base/arrays.ts";
import type { RingDescriptor } from "./descriptor.ts";

/** Times the heartbeat period, this must stay below the timeout: an instance whose clock jumps back looks that much older. */
const DELAYS_KEPT = 3;

interface Watched {
  readonly heartbeatMs: number;
  /** now − heartbeat at the last arrivals, newest last. */
  readonly delaysMs: readonly number[];
  /** The delays are of heartbeats that arrived while we watched. */
  readonly isLearned: boolean;
  /** When we saw it for the first time, or a new heartbeat of it. */
  readonly arrivedAtMs: number;
}

export class HeartbeatWatch {
  #watched = new Map<string, Watched>();

  observe(ring: RingDescriptor, nowMs: number): void {
    const watched = new Map<string, Watched>();
    for (const { id, heartbeatMs } of ring.values()) {
      watched.set(id, next(this.#watched.get(id), heartbeatMs, nowMs));
    }
    this.#watched = watched;
  }

  /** Since its last heartbeat, in our time; infinite for an unknown instance. */
  silenceMs(id: string, nowMs: number): number {
    const watched = this.#watched.get(id);
    if (watched === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(0, nowMs - watched.heartbeatMs - minOf(watched.delaysMs));
  }

  /**
   * How far its clock is behind `nowMs`; undefined if that is unknown. One late heartbeat looks the same, so few count only for
   * `timeoutMs`.
   */
  behindMs(id: string, nowMs: number, timeoutMs: number): number | undefined {
    const watched = this.#watched.get(id);
    if (watched?.isLearned !== true) return undefined;
    const isSure = watched.delaysMs.length === DELAYS_KEPT || this.quietMs(id, nowMs) <= timeoutMs;
    return isSure ? minOf(watched.delaysMs) : undefined;
  }

  /** Since a new heartbeat last arrived here; 0 at first sight, whatever the heartbeat's time. */
  quietMs(id: string, nowMs: number): number {
    const watched = this.#watched.get(id);
    return watched === undefined ? 0 : Math.max(0, nowMs - watched.arrivedAtMs);
  }
}

function next(before: Watched | undefined, heartbeatMs: number, nowMs: number): Watched {
  const delayMs = nowMs - heartbeatMs;
  if (before === undefined) {
    const delaysMs = [Math.min(0, delayMs)];
    return { heartbeatMs, delaysMs, isLearned: false, arrivedAtMs: nowMs };
  }
  if (heartbeatMs <= before.heartbeatMs) return before;
  const learned = before.isLearned ? before.delaysMs : [];
  return {
    heartbeatMs,
    delaysMs: [...learned, delayMs].slice(-DELAYS_KEPT),
    isLearned: true,
    arrivedAtMs: nowMs,
  };
}
