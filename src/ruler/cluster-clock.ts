/**
 * A ruler with a wrong clock would evaluate times that have no samples yet, or that others have passed, and so resolve alerts.
 * So it reads this clock: that of its machine, unless most members have another time. A jump shows only after a vote on it.
 */
import { afterIo, type Clock, every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";

/** Half the default query offset. */
const WRONG_MS = 30_000;
/** Less, so that the time does not move back and forth. */
const RIGHT_MS = 20_000;
/** A slower response says little, and a smaller jump or drift does no harm. */
const ERROR_MS_MAX = 5_000;
const VOTERS_MAX = 8;
const VOTE_PERIOD_MS = 30_000;
const CHECK_PERIOD_MS = 1_000;
/** For the other members after a stop of all. Alerts are not sent meanwhile. */
const START_WAIT_MS = 15_000;

export interface ClusterClockDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The other processes, live ones first, each with a call for the time of its machine. */
  readonly voters: () => ReadonlyMap<string, () => Promise<number>>;
}

export class ClusterClock implements Clock {
  /** Resolves when a jump has been voted on. It may be the end of a suspension, so evaluations wait. */
  pendingVote: Promise<void> | undefined;
  readonly #deps: ClusterClockDependencies;
  readonly #decided = Promise.withResolvers<void>();
  #correctionMs = 0;
  /** The machine's time less the monotonic one, as last read. */
  #epochMs = Number.NaN;
  /** Only the latest vote counts. */
  #vote = { voters: "", dueMs: -Infinity };
  #timer: Timer | undefined;
  #notices: readonly string[] = [];

  constructor(deps: ClusterClockDependencies) {
    this.#deps = deps;
  }

  get notices(): readonly string[] {
    return this.#notices;
  }

  nowMs(): number {
    const nowMs = this.#deps.clock.nowMs();
    const beforeMs = this.#epochMs;
    this.#epochMs = nowMs - this.monotonicMs();
    const jumpMs = Math.round(this.#epochMs - beforeMs);
    if (Math.abs(jumpMs) > ERROR_MS_MAX && this.#timer !== undefined) {
      this.#correctionMs -= jumpMs;
      this.pendingVote = this.#holdVote(this.#voters());
    }
    return nowMs + this.#correctionMs;
  }

  monotonicMs(): number {
    return this.#deps.clock.monotonicMs();
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#deps.clock.after(delayMs, run);
  }

  afterIo(run: () => void): void {
    afterIo(this.#deps.clock, run);
  }

  /** Resolves when the ruler may take groups. */
  async start(): Promise<void> {
    this.#timer = every(this, CHECK_PERIOD_MS, () => this.#check());
    const late = this.after(START_WAIT_MS, this.#decided.resolve);
    await Promise.all([this.#check(), this.#decided.promise]);
    late.cancel();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#decided.resolve();
  }

  #voters(): Map<string, () => Promise<number>> {
    return new Map(this.#deps.voters().entries().take(VOTERS_MAX));
  }

  async #check(): Promise<void> {
    this.nowMs();
    if (this.pendingVote !== undefined) return;
    const voters = this.#voters();
    const isSame = [...voters.keys()].join() === this.#vote.voters;
    if (!isSame || this.monotonicMs() >= this.#vote.dueMs) await this.#holdVote(voters);
  }

  async #holdVote(voters: ReadonlyMap<string, () => Promise<number>>): Promise<void> {
    const vote = { voters: [...voters.keys()].join(), dueMs: this.monotonicMs() + VOTE_PERIOD_MS };
    this.#vote = vote;
    const responses = await Promise.all(voters.values().map((ask) => this.#offsetMs(ask)));
    // A jump since the responses starts another vote.
    this.nowMs();
    if (this.#vote !== vote) return;
    const offsetsMs = responses.filter((one) => typeof one === "number");
    const votedMs = majorityOffsetMs(offsetsMs);
    // The death of a member must not undo a correction.
    const stands =
      offsetsMs.length === 0
        ? this.pendingVote === undefined
        : offsetsMs.some((ms) => Math.abs(ms - this.#correctionMs) <= RIGHT_MS);
    this.#correct(votedMs ?? (stands ? this.#correctionMs : 0));
    this.pendingVote = undefined;
    const mayChange = votedMs === undefined && voters.size > 1 && responses.includes("down");
    if (mayChange) vote.dueMs = -Infinity;
    else this.#decided.resolve();
  }

  /** "old": its release lacks the call. */
  async #offsetMs(ask: () => Promise<number>): Promise<number | "down" | "old"> {
    const { clock } = this.#deps;
    const askedMs = clock.nowMs();
    try {
      const theirsMs = await ask();
      return Math.abs(clock.nowMs() - askedMs) > ERROR_MS_MAX ? "down" : theirsMs - askedMs;
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      return error.code === "not-found" ? "old" : "down";
    }
  }

  #correct(byMs: number): void {
    if (byMs === 0 || Math.abs(byMs - this.#correctionMs) > ERROR_MS_MAX) this.#correctionMs = byMs;
    const seconds = Math.round(Math.abs(this.#correctionMs) / 1000);
    const text = `this machine's clock is ${seconds} s ${byMs > 0 ? "behind" : "ahead of"} other members', so the ruler uses their time: check NTP`;
    if (seconds > 0 && text !== this.#notices[0]) this.#deps.logger.warn({}, text);
    this.#notices = seconds > 0 ? [text] : [];
  }
}

/** How far most clocks, including ours, are ahead of ours. Undefined without a majority. */
function majorityOffsetMs(othersMs: readonly number[]): number | undefined {
  const all = [0, ...othersMs].sort((left, right) => left - right);
  const hasMajority = (offsetMs: number): boolean =>
    all.filter((ms) => Math.abs(ms - offsetMs) <= RIGHT_MS).length > Math.max(1, all.length / 2);
  if (hasMajority(0)) return 0;
  const medianMs = all[all.length >> 1] ?? 0;
  return Math.abs(medianMs) > WRONG_MS && hasMajority(medianMs) ? Math.round(medianMs) : undefined;
}
