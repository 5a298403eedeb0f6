/** Learns how often a tenant's samples arrive, so that rulers can tell a sender that is cut off from one that sends rarely. */
import type { Clock } from "../base/clock.ts";
import { type SenderProgress, SILENT_PAUSES } from "../rpc/sender-progress.ts";
import { OwedSamples, type WatchedHead } from "./owed-samples.ts";

/** The longest pause of each such stretch is kept, so that a burst of pushes counts once. */
const STRETCH_MS = 10_000;
/** The median of this many ignores the pauses of outages. */
const STRETCHES = 7;
/** Until a stretch is complete, shorter pauses may be those of a burst. Prometheus sends a small batch after 5 s. */
const FIRST_PAUSE_MS_MIN = 4_000;
/** Pushes count as the slowest for one to two such windows. */
const WINDOW_MS = 1_000;
/** After a silence, every queue of a Prometheus has retried within this time. */
const RETRY_MS = 6_000;
/** After a silence, old samples count as its backlog for this long. Later ones are from a sender that is always late. */
const BACKLOG_MS = 2 * 60_000;

/** Longer pauses are remembered, up to this many, to find those that recur. */
const GAPS = { leastMs: 2_000, most: 32 };
/** How far a recurring gap may be off its period. */
const JITTER_MS = 3_000;

/** A time without samples, after the one at `fromMs`. */
interface Gap {
  readonly fromMs: number;
  readonly lengthMs: number;
}

export class SenderPace {
  readonly owed: OwedSamples;
  readonly #clock: Clock;
  readonly #pausesMs: number[] = [];
  readonly #gaps: Gap[] = [];
  #sentMs = -Infinity;
  /** When `#sentMs` last rose, on the monotonic clock. */
  #arrivedMs: number | undefined;
  /** When the last silence ended, and how far the senders had come before it. */
  #resumed = { atMs: -Infinity, fromMs: Infinity };
  #stretch = { lengthMs: 0, pauseMs: 0 };
  #window = { index: -Infinity, slowestMs: Infinity, beforeMs: Infinity };

  constructor(clock: Clock, head: WatchedHead) {
    this.owed = new OwedSamples(clock, head);
    this.#clock = clock;
  }

  /** Continues from the `progress` of an earlier run. */
  resume({ sentMs, pauseMs }: Pick<SenderProgress, "sentMs" | "pauseMs">): void {
    this.#sentMs = sentMs;
    this.#arrivedMs = this.#clock.monotonicMs() - Math.max(0, this.#clock.nowMs() - sentMs);
    this.#pausesMs.push(pauseMs, pauseMs);
  }

  /** Records a sender's push by its newest accepted sample, or -Infinity. `oldestMs` is slow, and called only after a silence. */
  note(newestMs: number, oldestMs: () => number): void {
    if (newestMs === -Infinity) return;
    const [nowMs, wallMs] = [this.#clock.monotonicMs(), this.#clock.nowMs()];
    const sentMs = Math.min(newestMs, wallMs);
    const window = this.#windowAt(nowMs);
    window.slowestMs = Math.min(window.slowestMs, sentMs);
    // A time in the future is from before the clock was set back.
    if (sentMs <= this.#sentMs && this.#sentMs <= wallMs) return;
    const pauseMs = nowMs - (this.#arrivedMs ?? nowMs);
    if (pauseMs > GAPS.leastMs) {
      const fromMs = this.#sentMs;
      const wasSilent =
        pauseMs > STRETCH_MS && pauseMs > SILENT_PAUSES * (this.#nextPauseMs ?? Infinity);
      if (wasSilent) this.#resumed = { atMs: nowMs, fromMs };
      const isBacklog = wasSilent && oldestMs() - fromMs < pauseMs / 2;
      if (!isBacklog) this.#gaps.push({ fromMs, lengthMs: sentMs - fromMs });
      if (this.#gaps.length > GAPS.most) this.#gaps.shift();
    }
    this.#sentMs = sentMs;
    this.#arrivedMs = nowMs;
    const stretch = this.#stretch;
    stretch.lengthMs += pauseMs;
    stretch.pauseMs = Math.max(stretch.pauseMs, pauseMs);
    if (stretch.lengthMs < STRETCH_MS) return;
    if (this.#pausesMs.push(stretch.pauseMs) > STRETCHES) this.#pausesMs.shift();
    this.#stretch = { lengthMs: 0, pauseMs: 0 };
  }

  /** Undefined until the senders have shown their pace. */
  get progress(): SenderProgress | undefined {
    const pauseMs = this.#nextPauseMs;
    if (pauseMs === undefined) return undefined;
    const nowMs = this.#clock.monotonicMs();
    const { slowestMs, beforeMs } = this.#windowAt(nowMs);
    const { atMs, fromMs } = this.#resumed;
    const backlogMs = Math.min(slowestMs, beforeMs, nowMs - atMs < RETRY_MS ? fromMs : Infinity);
    const hasBacklog = backlogMs < Infinity && nowMs - atMs < BACKLOG_MS;
    const idleMs = nowMs - (this.#arrivedMs ?? nowMs);
    const owedMs = this.owed.oldestMs(this.#sentMs);
    return { sentMs: this.#sentMs, idleMs, pauseMs, owedMs, ...(hasBacklog && { backlogMs }) };
  }

  get #nextPauseMs(): number | undefined {
    const pauses = this.#pausesMs.toSorted((a, b) => a - b);
    const firstMs = this.#stretch.pauseMs;
    if (pauses.length === 0) return firstMs < FIRST_PAUSE_MS_MIN ? undefined : firstMs;
    return recurringGapMs(this.#gaps, this.#sentMs) ?? pauses[pauses.length >> 1];
  }

  #windowAt(nowMs: number): { slowestMs: number; readonly beforeMs: number } {
    const [index, last] = [Math.floor(nowMs / WINDOW_MS), this.#window];
    if (index === last.index) return last;
    const beforeMs = index === last.index + 1 ? last.slowestMs : Infinity;
    this.#window = { index, slowestMs: Infinity, beforeMs };
    return this.#window;
  }
}

/** Returns the gap that began one and two periods before `sentMs`, if any did. A few targets or jobs have unequal gaps. */
function recurringGapMs(gaps: readonly Gap[], sentMs: number): number | undefined {
  let longestMs = 0;
  for (const last of gaps) {
    const beforeMs = 2 * last.fromMs - sentMs;
    // A short gap can begin within the jitter of a long one, so every match counts.
    for (const before of gaps) {
      if (before === last || Math.abs(before.fromMs - beforeMs) > JITTER_MS) continue;
      longestMs = Math.max(longestMs, Math.min(last.lengthMs, before.lengthMs));
    }
  }
  return longestMs > 0 ? longestMs : undefined;
}
