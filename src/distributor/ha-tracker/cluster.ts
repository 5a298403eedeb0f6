/**
 * One pair (Mimir: one cluster) as one distributor sees it, and what it makes of a request from one of the two:
 *
 *     from the elected replica   accept; "refresh" if nobody has written down for the update timeout that it lives
 *     from another               drop; "fail-over" if there was no sign of the elected one for the failover timeout
 *
 * Signs of life are what comes here and what others write down, both by our own monotonic clock: distributors whose clocks
 * disagree do not take the elected replica for dead, and a clock that is set does not either.
 */
import type { ElectedReplica } from "./replica-value.ts";

export interface HaTimeouts {
  readonly updateTimeoutMs: number;
  readonly failoverTimeoutMs: number;
}

export type Judgement = "accept" | "refresh" | "drop" | "fail-over";

/** Replicas that are not elected; of more the one that is silent for the longest time is forgotten. */
const OTHERS_MAX = 16;

/** Other distributors may have accepted slightly newer samples, and the new replica scrapes at other moments. */
const OVERLAP_MARGIN_MS = 10_000;

/** The shards of a sender do not drift this far apart, so older samples that come later are a backfill. */
const CATCH_UP_GRACE_MS = 10 * 60_000;

export class Cluster {
  #elected: ElectedReplica;
  /** When the elected replica was last written down, by whomever. */
  #writtenMs: number;
  #aliveMs: number;
  #seenHereMs = Number.NEGATIVE_INFINITY;
  /** When each of the others last sent here; the one that was noted last is last. */
  readonly #others = new Map<string, number>();
  #changes = 1;
  /** Newest sample time that was accepted here, from any replica. */
  #latestSampleMs = Number.NEGATIVE_INFINITY;
  #overlapEndMs: number | undefined;
  /** When the elected replica first sent a sample from after the overlap. */
  #caughtUpMs: number | undefined;
  /** Up to which sample time the elected replica has delivered, and when that was seen here. */
  #reached: { readonly sampleMs: number; readonly seenMs: number } | undefined;

  /** All times of a cluster but those of `elected` are monotonic. */
  constructor(elected: ElectedReplica, nowMs: number) {
    this.#elected = elected;
    this.#writtenMs = nowMs;
    this.#aliveMs = nowMs;
    if (elected.electedChanges > 0) this.#overlapEndMs = elected.electedAtMs + OVERLAP_MARGIN_MS;
  }

  /**
   * Notes samples of the elected replica. Returns the time up to which they may overlap those of another, if they may.
   * `restartedAtMs`: the start of this process, if an election from before it may have been forgotten.
   */
  accepted(
    latestSampleMs: number,
    restartedAtMs: number | undefined,
    nowMs: number,
  ): number | undefined {
    this.#latestSampleMs = Math.max(this.#latestSampleMs, latestSampleMs);
    let endMs = this.#overlapEndMs;
    if (endMs === undefined && restartedAtMs !== undefined) {
      endMs = Math.min(this.#elected.electedAtMs, restartedAtMs) + OVERLAP_MARGIN_MS;
      // No failover was seen, and a backfill never catches up.
      this.#caughtUpMs ??= nowMs;
    }
    if (endMs === undefined) return undefined;
    if (latestSampleMs > endMs) this.#caughtUpMs ??= nowMs;
    return nowMs - (this.#caughtUpMs ?? nowMs) > CATCH_UP_GRACE_MS ? undefined : endMs;
  }

  reached(sampleMs: number, nowMs: number): void {
    this.#reached = { sampleMs, seenMs: nowMs };
  }

  /** Undefined if the elected replica has sent nothing here since then: it may have gone on through another distributor. */
  reachedSince(sinceMs: number): number | undefined {
    return this.#reached && this.#reached.seenMs >= sinceMs ? this.#reached.sampleMs : undefined;
  }

  /** Up to this time, stored samples may be of a replica that was elected before. Undefined if no other is known to have been. */
  get overlapEndMs(): number | undefined {
    return this.#overlapEndMs;
  }

  get elected(): ElectedReplica {
    return this.#elected;
  }

  /** The last sign of life of the elected replica. */
  get aliveMs(): number {
    return this.#aliveMs;
  }

  /** When an elected replica last sent to this distributor. */
  get seenHereMs(): number {
    return this.#seenHereMs;
  }

  get others(): ReadonlyMap<string, number> {
    return this.#others;
  }

  /** Elections that this distributor has heard of, the first one included. */
  get changes(): number {
    return this.#changes;
  }

  /** Takes over what was written down. */
  learn(elected: ElectedReplica, nowMs: number): void {
    if (elected === this.#elected) return;
    const before = this.#elected;
    this.#elected = elected;
    if (elected.replica !== before.replica) {
      this.#changes++;
      // The clock of the old replica may have been ahead of ours.
      this.#overlapEndMs = Math.max(elected.electedAtMs, this.#latestSampleMs) + OVERLAP_MARGIN_MS;
      this.#caughtUpMs = undefined;
      this.#reached = undefined;
      this.#others.delete(elected.replica);
      this.#note(before.replica, this.#aliveMs);
    }
    this.#writtenMs = nowMs;
    this.#aliveMs = nowMs;
  }

  judge(replica: string, timeouts: HaTimeouts, nowMs: number): Judgement {
    if (replica === this.#elected.replica) {
      this.#aliveMs = nowMs;
      this.#seenHereMs = nowMs;
      return nowMs - this.#writtenMs >= timeouts.updateTimeoutMs ? "refresh" : "accept";
    }
    this.#note(replica, nowMs);
    return this.overdueMs(replica, timeouts.failoverTimeoutMs, nowMs) === undefined
      ? "drop"
      : "fail-over";
  }

  /** Returns how long the elected replica has been silent, if `replica` could take its place. */
  overdueMs(replica: string, failoverTimeoutMs: number, nowMs: number): number | undefined {
    const silentMs = nowMs - this.#aliveMs;
    return replica !== this.#elected.replica && silentMs >= failoverTimeoutMs
      ? silentMs
      : undefined;
  }

  #note(replica: string, seenMs: number): void {
    this.#others.delete(replica);
    this.#others.set(replica, seenMs);
    if (this.#others.size <= OTHERS_MAX) return;
    const [longestSilent = ""] = this.#others.keys();
    this.#others.delete(longestSilent);
  }
}
