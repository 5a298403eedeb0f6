/**
 * Senders hold samples after ingesters were away, and evaluations that would read those wait. Ingesters may have been away
 * whenever no ruler was running, as when a process with both restarts or is paused. Times are on the wall clock.
 */
import type { Clock } from "../base/clock.ts";
import { senderWaitMs } from "./eval/backlog.ts";
import { PAUSE_MS } from "./pause-watch.ts";
import { CLOCK_BEHIND_MS_MAX } from "./store/progress-order.ts";
import type { Presence, Progress } from "./store/state-format.ts";
import { HEARTBEAT_MS, OUTAGE_MS, type StateStore } from "./store/state-store.ts";
import type { WriteOutages } from "./write-outages.ts";

/** A running ruler's stored presence is no older. */
const ALIVE_MS = HEARTBEAT_MS + 10_000;
const READ_AGAIN_MS = 15_000;
/** Every rule asks, and a check goes through all tenants. */
const RECHECK_MS = 50;

export interface SenderBacklogDependencies {
  readonly clock: Clock;
  readonly state: StateStore;
  readonly writeOutages: WriteOutages;
  /** Those with rules, on any ruler. */
  readonly tenants: () => Iterable<string>;
  /** Those whose pushes fail, by the ring and gossip. */
  readonly refusedAmong: (tenants: readonly string[]) => readonly string[];
}

export class SenderBacklog {
  readonly #deps: SenderBacklogDependencies;
  readonly #graceMs: number;
  #held: Presence["held"];
  /** The end of the last absence, on the monotonic clock: the other may have been corrected since. */
  #backAtMs: number;
  #wasPause = false;
  /** Until the stored presences show whether another ruler ran meanwhile: when this one last did. */
  #uncheckedSinceMs: number | undefined = -Infinity;
  /** All on the monotonic clock. A process is not writable while it starts. */
  #unwritableSinceMs: number | undefined;
  #readAtMs: number;
  #checkedMs = -Infinity;

  constructor(deps: SenderBacklogDependencies, forGracePeriodMs: number) {
    this.#deps = deps;
    this.#graceMs = forGracePeriodMs;
    this.#backAtMs = deps.clock.monotonicMs();
    this.#unwritableSinceMs = deps.clock.monotonicMs();
    this.#readAtMs = this.#unwritableSinceMs + READ_AGAIN_MS;
    deps.state.onProgress = (progress) => this.#noteProgress(progress);
  }

  get #backMs(): number {
    const { clock } = this.#deps;
    return clock.nowMs() - Math.round(clock.monotonicMs() - this.#backAtMs);
  }

  /** To be called at least every second. The stored presence must not hide an absence that is not measured yet. */
  check(hasGroups: boolean, signal: AbortSignal): void {
    const { clock, state } = this.#deps;
    if (!this.#checkWritable() || !hasGroups) return;
    if (this.#uncheckedSinceMs === undefined) {
      const { held, isFailing } = this.#deps.writeOutages;
      // The next process then counts the outage as an absence.
      if (isFailing) return;
      const isLater = (held?.untilMs ?? 0) > (this.#held?.untilMs ?? 0);
      state.setPresence({ aliveMs: clock.nowMs(), held: isLater ? held : this.#held });
    } else if (clock.monotonicMs() >= this.#readAtMs) {
      this.#readAtMs = Infinity;
      void state.readProgress(signal);
    }
  }

  notePause(lengthMs: number): void {
    this.#noteAbsence(lengthMs, true);
  }

  /**
   * How long the evaluation at this time waits. Its sample time does not count, since senders may use up the whole query offset.
   * A group does not wait for an absence before `createdMs`.
   */
  waitMs(timeMs: number, createdMs: number): number {
    const isStale = this.#deps.clock.monotonicMs() - this.#checkedMs > RECHECK_MS;
    if (this.#unwritableSinceMs !== undefined && isStale) this.#checkWritable();
    const held = this.#held;
    if (held === undefined || timeMs < held.sinceMs || createdMs > this.#backMs) return 0;
    // Or every takeover by a new process would wait.
    if (!this.#wasPause && this.#backMs - held.sinceMs <= OUTAGE_MS) return 0;
    const waitMs = held.untilMs - this.#deps.clock.nowMs();
    // The clock has been set back.
    return waitMs > this.#graceMs ? 0 : Math.max(0, waitMs);
  }

  #checkWritable(): boolean {
    const monotonicMs = this.#deps.clock.monotonicMs();
    this.#checkedMs = monotonicMs;
    const tenants = [...this.#deps.tenants()];
    // No tenant has this name, so it has the default shard size.
    if (tenants.length === 0) tenants.push("");
    const refused = this.#deps.refusedAmong(tenants);
    this.#deps.writeOutages.noteRefused(refused);
    if (refused.length === tenants.length) {
      this.#unwritableSinceMs ??= monotonicMs;
      return false;
    }
    const unwritableMs = monotonicMs - (this.#unwritableSinceMs ?? monotonicMs);
    this.#unwritableSinceMs = undefined;
    if (unwritableMs >= PAUSE_MS) this.#noteAbsence(unwritableMs, false);
    return true;
  }

  #noteAbsence(lengthMs: number, isPause: boolean): void {
    const { clock } = this.#deps;
    this.#backAtMs = clock.monotonicMs();
    this.#wasPause = isPause;
    const aliveMs = this.#backMs - Math.ceil(lengthMs);
    this.#held = this.#after({ aliveMs, held: this.#held });
    this.#uncheckedSinceMs ??= aliveMs;
    this.#readAtMs = clock.monotonicMs() + READ_AGAIN_MS;
  }

  #noteProgress({ presences = [], hasFailed }: Progress): void {
    const { clock } = this.#deps;
    this.#readAtMs = clock.monotonicMs() + READ_AGAIN_MS;
    const sinceMs = this.#uncheckedSinceMs;
    if (sinceMs === undefined || hasFailed === true) return;
    this.#uncheckedSinceMs = undefined;
    const latestMs = clock.nowMs() + CLOCK_BEHIND_MS_MAX;
    const [last] = presences
      .filter(({ aliveMs }) => aliveMs > sinceMs && aliveMs <= latestMs)
      .sort((left, right) => right.aliveMs - left.aliveMs);
    if (last === undefined) return;
    const isRunning = last.isOwn !== true && this.#backMs - last.aliveMs <= ALIVE_MS;
    this.#held = isRunning ? last.held : this.#after(last);
  }

  /** An absence adds to what is left of the wait, and only running uses it up. */
  #after({ aliveMs, held }: Presence): Presence["held"] {
    const leftMs = Math.max(0, (held?.untilMs ?? 0) - aliveMs);
    const addedMs = senderWaitMs(Math.max(0, this.#backMs - aliveMs), this.#graceMs);
    return {
      sinceMs: held !== undefined && leftMs > 0 ? held.sinceMs : aliveMs,
      untilMs: Math.ceil(this.#backMs + Math.min(this.#graceMs, leftMs + addedMs)),
    };
  }
}
