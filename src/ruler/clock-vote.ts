/**
 * A ruler with a wrong clock evaluates times that have no samples yet, or that others have passed, and so resolves alerts. So it
 * compares its clock with other members', and leaves its groups to other rulers while it is outvoted.
 */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { ranked } from "./ruler-ring.ts";

/** Half the default query offset. */
const WRONG_MS = 30_000;
/** Less, so that groups do not move back and forth. */
const RIGHT_MS = 20_000;
/** A slower response says little, and a smaller jump of the clock is not urgent. */
const ERROR_MS_MAX = 5_000;
const VOTERS_MAX = 8;
const VOTE_PERIOD_MS = 30_000;
const CHECK_PERIOD_MS = 1_000;

const WRONG_CLOCK: string = `this ruler's clock is over ${WRONG_MS / 1000} s off that of most members, so it evaluates only groups that no other ruler can: check NTP`;

export interface ClockVoteDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The other processes, each with a call for its wall clock. */
  readonly voters: () => ReadonlyMap<string, () => Promise<number>>;
  /** The ring entry has the verdict, so that all rulers agree on the owners. */
  readonly member: {
    readonly instance: { readonly readOnly: boolean } | undefined;
    setReadOnly(readOnly: boolean): void;
  };
}

export class ClockVote {
  readonly #deps: ClockVoteDependencies;
  #last = { voters: "", atMs: -Infinity, epochMs: 0 };
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(deps: ClockVoteDependencies) {
    this.#deps = deps;
  }

  get notices(): string[] {
    return this.#deps.member.instance?.readOnly === true ? [WRONG_CLOCK] : [];
  }

  /** Call it before the ruler becomes ACTIVE. */
  async start(): Promise<void> {
    await this.#check();
    if (!this.#isStopped)
      this.#timer = every(this.#deps.clock, CHECK_PERIOD_MS, () => this.#check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { clock } = this.#deps;
    const all = this.#deps.voters();
    const names = new Set(ranked([...all.keys()], "").slice(0, VOTERS_MAX));
    const atMs = clock.monotonicMs();
    const [last, now] = [
      this.#last,
      { voters: [...names].join(), atMs, epochMs: clock.nowMs() - atMs },
    ];
    const hasJumped = Math.abs(now.epochMs - last.epochMs) > ERROR_MS_MAX;
    if (!hasJumped && now.voters === last.voters && atMs - last.atMs < VOTE_PERIOD_MS) return;
    this.#last = now;
    const asked = [...all].filter(([name]) => names.has(name));
    const offsetsMs = await Promise.all(asked.map(([, ask]) => this.#offsetMs(ask)));
    this.#publish(isOutvoted(offsetsMs.filter((one) => one !== undefined)));
  }

  async #offsetMs(ask: () => Promise<number>): Promise<number | undefined> {
    const { clock } = this.#deps;
    const askedMs = clock.nowMs();
    try {
      const theirsMs = await ask();
      return Math.abs(clock.nowMs() - askedMs) > ERROR_MS_MAX ? undefined : theirsMs - askedMs;
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      return undefined;
    }
  }

  #publish(isWrong: boolean | undefined): void {
    const { member, logger } = this.#deps;
    if (this.#isStopped || isWrong === undefined || isWrong === member.instance?.readOnly) return;
    if (isWrong) logger.warn({}, WRONG_CLOCK);
    else logger.info({}, "this ruler's clock agrees with that of most members again");
    member.setReadOnly(isWrong);
  }
}

/** Undefined without a majority. The last verdict then stands, so that the death of a member does not reverse it. */
function isOutvoted(othersMs: readonly number[]): boolean | undefined {
  const all = [0, ...othersMs];
  const most = (holds: (offsetMs: number) => boolean): boolean =>
    all.filter(holds).length > Math.max(1, all.length / 2);
  if (most((ms) => ms > WRONG_MS) || most((ms) => ms < -WRONG_MS)) return true;
  return most((ms) => Math.abs(ms) <= RIGHT_MS) ? false : undefined;
}
