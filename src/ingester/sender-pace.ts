/** Learns how often a tenant's samples arrive, so that rulers can tell a sender that is cut off from one that sends rarely. */
import type { Clock } from "../base/clock.ts";
import { type SenderProgress, SILENT_PAUSES } from "../rpc/sender-progress.ts";

/** The longest pause of each such stretch is kept, so that a burst of pushes counts once. */
const STRETCH_MS = 10_000;
/** The median of this many ignores the pauses of outages. */
const STRETCHES = { least: 2, most: 7 };
/** Pushes count as the slowest for one to two such windows. */
const WINDOW_MS = 1_000;
/** After a silence, every queue of a Prometheus has retried within this time. */
const RETRY_MS = 6_000;
/** After a silence, old samples count as its backlog for this long. Later ones are from a sender that is always late. */
const BACKLOG_MS = 2 * 60_000;

export class SenderPace {
  readonly #clock: Clock;
  readonly #pausesMs: number[] = [];
  #sentMs = -Infinity;
  /** When `#sentMs` last rose, on the monotonic clock. */
  #arrivedMs: number | undefined;
  /** When the last silence ended, and how far the senders had come before it. */
  #resumed = { atMs: -Infinity, fromMs: Infinity };
  #stretch = { lengthMs: 0, pauseMs: 0 };
  #window = { index: -Infinity, slowestMs: Infinity, beforeMs: Infinity };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a sender's push by its newest accepted sample, which is -Infinity if there was none. */
  note(newestMs: number): void {
    if (newestMs === -Infinity) return;
    const [nowMs, wallMs] = [this.#clock.monotonicMs(), this.#clock.nowMs()];
    const sentMs = Math.min(newestMs, wallMs);
    const window = this.#windowAt(nowMs);
    window.slowestMs = Math.min(window.slowestMs, sentMs);
    // A time in the future is from before the clock was set back.
    if (sentMs <= this.#sentMs && this.#sentMs <= wallMs) return;
    const pauseMs = nowMs - (this.#arrivedMs ?? nowMs);
    if (pauseMs > STRETCH_MS && pauseMs > SILENT_PAUSES * (this.#usualPauseMs ?? Infinity))
      this.#resumed = { atMs: nowMs, fromMs: this.#sentMs };
    this.#sentMs = sentMs;
    this.#arrivedMs = nowMs;
    const stretch = this.#stretch;
    stretch.lengthMs += pauseMs;
    stretch.pauseMs = Math.max(stretch.pauseMs, pauseMs);
    if (stretch.lengthMs < STRETCH_MS) return;
    if (this.#pausesMs.push(stretch.pauseMs) > STRETCHES.most) this.#pausesMs.shift();
    this.#stretch = { lengthMs: 0, pauseMs: 0 };
  }

  /** Undefined until the senders have shown their pace. */
  get progress(): SenderProgress | undefined {
    const pauseMs = this.#usualPauseMs;
    if (pauseMs === undefined) return undefined;
    const nowMs = this.#clock.monotonicMs();
    const { slowestMs, beforeMs } = this.#windowAt(nowMs);
    const { atMs, fromMs } = this.#resumed;
    const backlogMs = Math.min(slowestMs, beforeMs, nowMs - atMs < RETRY_MS ? fromMs : Infinity);
    const hasBacklog = backlogMs < Infinity && nowMs - atMs < BACKLOG_MS;
    const idleMs = nowMs - (this.#arrivedMs ?? nowMs);
    return { sentMs: this.#sentMs, idleMs, pauseMs, ...(hasBacklog && { backlogMs }) };
  }

  get #usualPauseMs(): number | undefined {
    const pauses = this.#pausesMs.toSorted((a, b) => a - b);
    return pauses.length < STRETCHES.least ? undefined : pauses[pauses.length >> 1];
  }

  #windowAt(nowMs: number): { slowestMs: number; readonly beforeMs: number } {
    const [index, last] = [Math.floor(nowMs / WINDOW_MS), this.#window];
    if (index === last.index) return last;
    const beforeMs = index === last.index + 1 ? last.slowestMs : Infinity;
    this.#window = { index, slowestMs: Infinity, beforeMs };
    return this.#window;
  }
}
