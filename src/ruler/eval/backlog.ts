/**
 * What one rule still has to evaluate because storage failed it, and when it may go on. The other
 * rules of its group do not wait for it, unless they read its series.
 */
import type { Clock } from "../../base/clock.ts";
import { isDeletionWarning } from "../../blocks/deletions/known-deletions.ts";
import type { VectorResult } from "../../query/vector-service.ts";
import type { RuleProgress } from "../../rpc/ruler.ts";
import { isAboutStoredData } from "../../storage/warnings.ts";

const ENGINE_NOTE = /^PromQL |^\d+ more \w+ annotations omitted$/;

/** The warning of storage by which the result may lack samples, if there is one. */
export function doubtOf({ mayLackSamples, warnings }: VectorResult): string | undefined {
  const isDoubt = (text: string): boolean => !ENGINE_NOTE.test(text) && !isAboutStoredData(text);
  return mayLackSamples === true ? warnings.find(isDoubt) : undefined;
}

/** Deletions are of past samples, so waiting for the bucket would only delay alerts. */
export function liveDoubtOf(result: VectorResult): string | undefined {
  return doubtOf({ ...result, warnings: result.warnings.filter((one) => !isDeletionWarning(one)) });
}

/** After an outage, senders get this long to deliver the samples that they still hold. */
export function senderWaitMs(outageMs: number, forGracePeriodMs: number): number {
  return Math.min(forGracePeriodMs, outageMs / 4);
}

/** Of a time in which nothing has shown storage to work, this much counts towards an outage. The query offset covers a minute. */
export function unseenMs(silentMs: number): number {
  return Math.max(0, Math.min(silentMs, 3 * 60_000) - 60_000);
}

/** Twice the time that a group may take to catch up. A rule that is stuck must not stop other groups. */
const OTHER_GROUP_WAIT_MS_MAX = 2 * 60_000;
export const OTHER_GROUP_POLL_MS = 250;
const OTHER_GROUP_POLL_MS_MAX = 4_000;
const PROBE_MS = 30_000;
/** Further than a takeover or a slow group gets behind. */
const FAR_BEHIND_MS = 2 * 60_000;
/** Storage that fails now and then can keep a rule from ever catching up. */
const PAST_MS_MAX = 5 * 60_000;
/** Rules that the same outage has failed notice its end within this time of each other. */
const RECOVERY_SPREAD_MS = 15_000;

/** An eighth of the wait. Doubling would slow down groups that catch up in step, each waiting for the other's poll. */
function pollDelayMs(waitedMs: number): number {
  const polls = Math.max(1, Math.floor(waitedMs / 8 / OTHER_GROUP_POLL_MS));
  return Math.min(polls * OTHER_GROUP_POLL_MS, OTHER_GROUP_POLL_MS_MAX);
}

export interface SenderWait {
  readonly waitMs: number;
  /** The start of an outage that a next owner can learn of only from the group's state. */
  readonly sinceMs?: number;
}

interface Outage {
  /** Since which evaluation time storage has failed the rule, or no ruler has run it. */
  readonly sinceMs: number;
  /** How it last failed. */
  readonly kind: "unreadable" | "unwritable";
  /** After this time, readers no longer wait for the rule. */
  readonly stuckAtMs: number;
  /** It is known only from the last owner. */
  readonly isInherited?: true;
}

export class Backlog {
  /** The first evaluation time that is not done. Undefined: the rule is in step with its group. */
  owedMs: number | undefined;
  /** As in `RuleProgress`. */
  isDelayed = true;
  /** How many of its last queries in a row took longer than the interval. One alone may be a stall. */
  slowQueries = 0;
  /** It has given up an unreadable time since its last success. */
  isSkipping = false;
  /** On this ruler. */
  #hasSucceeded = false;
  outage: Outage | undefined;
  /** The same for writes alone. Reads may fail and recover meanwhile. */
  unwritableSinceMs: number | undefined;
  /** The outage may have begun so long before its `sinceMs`. */
  unseenMs = 0;
  /** Storage has recovered from it, but no evaluation has succeeded after the wait for senders. */
  #recovering: Outage | undefined;
  /** On the monotonic clock. */
  resumeAtMs = -Infinity;
  /** When its last outage ended, on the monotonic clock. */
  #recoveredAtMs = -Infinity;
  /** Since when results may have lacked samples, on the monotonic clock. */
  #doubtSinceMs: number | undefined;
  /** The same of the rule that this one has waited for. */
  #inputDoubtSinceMs: number | undefined;
  /** Until when it, or a rule that it waits for, waits for senders, on the monotonic clock. */
  sendersUntilMs = -Infinity;
  /** Since when it has waited for other groups to catch up, on the monotonic clock. */
  #otherGroupSinceMs: number | undefined;
  /** The same for the present evaluation time alone. */
  #pollingSinceMs: number | undefined;
  /** When it last tested storage in such a wait, on the monotonic clock. */
  #probedAtMs = -Infinity;
  /** It is in a long catch-up, whose end will show which of its alerts still fire. */
  isInPast = false;
  /** The time spent in that catch-up, and its last result on the monotonic clock. */
  #catchUp: { readonly spentMs: number; readonly atMs: number } | undefined;

  get isInOutage(): boolean {
    return this.outage !== undefined || this.unseenMs > 0;
  }

  /** `nextMs`: the next evaluation time of its group. */
  progress(nextMs: number, clock: Clock): Omit<RuleProgress, "name" | "missedMs"> {
    return {
      owedMs: this.owedMs ?? nextMs,
      pauseMs: Math.max(0, this.sendersUntilMs - clock.monotonicMs()),
      isStuck: clock.nowMs() > (this.outage?.stuckAtMs ?? Infinity),
      isDelayed: this.isDelayed,
    };
  }

  /** Which of the inputs that are behind it waits for, if any. */
  awaitedOf(
    behind: readonly RuleProgress[],
    clock: Clock,
    forGracePeriodMs: number,
  ): RuleProgress | undefined {
    const nowMs = clock.monotonicMs();
    const mayRecover = nowMs < this.#recoveredAtMs + RECOVERY_SPREAD_MS;
    const awaited = behind.filter(({ isStuck }) => mayRecover || !isStuck);
    if (awaited.length > 0) {
      this.#otherGroupSinceMs ??= nowMs;
      for (const { pauseMs } of awaited) {
        const untilMs = Math.min(nowMs + pauseMs, this.#otherGroupSinceMs + forGracePeriodMs);
        if (pauseMs > 0) this.sendersUntilMs = Math.max(this.sendersUntilMs, untilMs);
      }
      const endMs =
        Math.max(this.#otherGroupSinceMs, this.sendersUntilMs) + OTHER_GROUP_WAIT_MS_MAX;
      if (nowMs < endMs) {
        this.#pollingSinceMs ??= nowMs;
        this.resumeAtMs = Math.min(nowMs + pollDelayMs(nowMs - this.#pollingSinceMs), endMs);
        return awaited[0];
      }
    }
    this.#pollingSinceMs = undefined;
    return undefined;
  }

  /** Whether a rule that waits for another group should test storage now. */
  isProbeDue(clock: Clock): boolean {
    const sinceMs = Math.max(this.#pollingSinceMs ?? Infinity, this.#probedAtMs);
    if (this.outage !== undefined || clock.monotonicMs() - sinceMs < PROBE_MS) return false;
    this.#probedAtMs = clock.monotonicMs();
    return true;
  }

  /** Its own outage has just ended, so its inputs may still be waiting for senders after the same one. */
  hasJustRecovered(clock: Clock, forGracePeriodMs: number): boolean {
    return clock.monotonicMs() < this.#recoveredAtMs + RECOVERY_SPREAD_MS + forGracePeriodMs;
  }

  /** With each result of an alerting rule: how far its time is before the latest. */
  noteLateness(lateMs: number, clock: Clock): void {
    const nowMs = clock.monotonicMs();
    const before = this.#catchUp;
    // One further outage does not use up the limit.
    const spentMs = before ? before.spentMs + Math.min(nowMs - before.atMs, FAR_BEHIND_MS) : 0;
    const isBehind = lateMs > (before ? 0 : FAR_BEHIND_MS);
    this.#catchUp = isBehind ? { spentMs, atMs: nowMs } : undefined;
    this.isInPast = isBehind && spentMs < PAST_MS_MAX;
  }

  /** The rule has reached the latest evaluation time. */
  endCatchUp(): void {
    this.#otherGroupSinceMs = undefined;
  }

  /** The wait counts towards the grace period, or each rule of a chain would add its own. */
  waitFor(input: Backlog): void {
    this.resumeAtMs = input.resumeAtMs;
    this.sendersUntilMs = input.sendersUntilMs;
    this.#inputDoubtSinceMs = input.#doubtSinceMs ?? input.#inputDoubtSinceMs;
  }

  /** Samples are often missing only while ingesters restart. Lost ones must not stop a rule for hours. */
  accepts(mayLackSamples: boolean, clock: Clock, forGracePeriodMs: number): boolean {
    const nowMs = clock.monotonicMs();
    const sinceMs = this.#doubtSinceMs ?? this.#inputDoubtSinceMs ?? nowMs;
    this.#doubtSinceMs = mayLackSamples ? sinceMs : undefined;
    this.#inputDoubtSinceMs = undefined;
    return this.#doubtSinceMs === undefined || nowMs - this.#doubtSinceMs >= forGracePeriodMs;
  }

  /** Storage has failed the evaluation at `timeMs`. */
  fail(kind: Outage["kind"], timeMs: number, latestMs: number): void {
    // A new owner cannot tell since when: storage may have gone with the last one.
    const startMs = this.#hasSucceeded ? latestMs : timeMs;
    const sinceMs = (this.outage ?? this.#recovering)?.sinceMs ?? startMs;
    const stuckAtMs =
      this.outage?.stuckAtMs ?? (this.unwritableSinceMs ?? latestMs) + OTHER_GROUP_WAIT_MS_MAX;
    this.outage = { sinceMs, kind, stuckAtMs };
    // If the evaluation is late, writes may have been failing ever since its time.
    if (kind === "unwritable") this.unwritableSinceMs ??= Math.min(sinceMs, timeMs);
  }

  /** Continues an outage of the last owner. Storage has until `dueMs` to start, as after a restart of everything. */
  inherit(kind: Outage["kind"], sinceMs: number, dueMs: number): void {
    this.outage = { sinceMs, kind, stuckAtMs: dueMs + OTHER_GROUP_WAIT_MS_MAX, isInherited: true };
    if (kind === "unwritable") this.unwritableSinceMs = sinceMs;
  }

  /** Nothing was written from `sinceMs` on. If storage fails the rule's first evaluation, it may have since then. */
  suspectOutage(sinceMs: number): void {
    this.#recovering ??= { sinceMs, kind: "unwritable", stuckAtMs: Infinity };
  }

  /** For an outage that the rule has not met itself. Returns whether it waits. */
  waitForSenders({ waitMs, sinceMs }: SenderWait, clock: Clock): boolean {
    if (waitMs <= 0 || this.outage !== undefined) return false;
    if (sinceMs !== undefined) this.suspectOutage(sinceMs);
    this.resumeAtMs = this.sendersUntilMs = Math.max(this.resumeAtMs, clock.monotonicMs() + waitMs);
    return true;
  }

  /** An evaluation has been read and written. */
  succeed(): void {
    this.#hasSucceeded = true;
    this.isSkipping = false;
    if (this.outage === undefined) this.unseenMs = 0;
    this.unwritableSinceMs = this.#recovering = undefined;
  }

  /** What a next owner must know: an outage lasts until senders have delivered its backlog. */
  get undeliveredSinceMs(): number | undefined {
    return this.unwritableSinceMs ?? this.#recovering?.sinceMs;
  }

  /**
   * The wait for senders counts from the end of the outage, not from when the rule learns of it, so
   * waits do not add up. `writableSinceMs`: that of its group.
   */
  endOutage(clock: Clock, writableSinceMs: number, forGracePeriodMs: number): void {
    if (this.outage === undefined) return;
    const nowMs = clock.monotonicMs();
    const endsWithWrite = this.outage.kind === "unwritable" || this.outage.isInherited === true;
    const endMs = endsWithWrite ? Math.min(nowMs, writableSinceMs) : nowMs;
    const outageMs = clock.nowMs() - (nowMs - endMs) - this.outage.sinceMs + this.unseenMs;
    this.#recovering = this.outage;
    this.#recoveredAtMs = nowMs;
    this.outage = undefined;
    // Its inputs can only catch up from now on, however long it has waited for them.
    this.#otherGroupSinceMs = undefined;
    this.resumeAtMs = endMs + senderWaitMs(outageMs, forGracePeriodMs);
    this.sendersUntilMs = this.resumeAtMs;
  }
}
