/**
 * Ingesters may have been away whenever no ruler was running, as when a process with both restarts or is paused. Senders then
 * hold samples, and evaluations that would read them wait. All times are on the wall clock.
 */
import type { Clock } from "../base/clock.ts";
import { senderWaitMs } from "./eval/backlog.ts";
import type { Presence, Progress } from "./store/state-format.ts";
import { CLOCK_BEHIND_MS_MAX, type StateStore } from "./store/state-store.ts";
import { OUTAGE_MS } from "./takeover.ts";

export class SenderBacklog {
  readonly #clock: Clock;
  readonly #state: StateStore;
  readonly #graceMs: number;
  #held: Presence["held"];
  /** The end of this process's last absence. */
  #backMs: number;
  /** Until the stored presences show whether another ruler ran meanwhile. `before`: its own. */
  #unchecked: { readonly before?: Presence } | undefined = {};

  constructor({ clock, state }: { clock: Clock; state: StateStore }, forGracePeriodMs: number) {
    this.#state = state;
    state.onProgress = (progress) => this.#noteProgress(progress);
    this.#clock = clock;
    this.#graceMs = forGracePeriodMs;
    this.#backMs = clock.nowMs();
  }

  /** For other rulers and its next start. It must not hide an absence that it has not measured yet. */
  notePresence(): void {
    if (this.#unchecked !== undefined) return;
    this.#state.setPresence({ aliveMs: this.#clock.nowMs(), held: this.#held });
  }

  notePause(lengthMs: number): void {
    this.#backMs = this.#clock.nowMs();
    const before = { aliveMs: this.#backMs - Math.ceil(lengthMs), held: this.#held };
    this.#held = this.#after(before);
    this.#unchecked = { before };
  }

  #noteProgress({ presences = [], hasFailed }: Progress): void {
    if (this.#unchecked === undefined || hasFailed === true) return;
    const { before } = this.#unchecked;
    this.#unchecked = undefined;
    const latestMs = this.#clock.nowMs() + CLOCK_BEHIND_MS_MAX;
    const [last] = presences
      .filter(({ aliveMs }) => aliveMs <= latestMs && aliveMs > (before?.aliveMs ?? -Infinity))
      .sort((left, right) => right.aliveMs - left.aliveMs);
    if (last === undefined) return;
    const isBrief = this.#backMs - last.aliveMs <= OUTAGE_MS;
    // Its own earlier run has ended for certain, and senders have not used that time.
    const isCutShort = last.isOwn === true && (last.held?.untilMs ?? 0) > last.aliveMs;
    this.#held = isBrief && !isCutShort ? last.held : this.#after(last);
  }

  /** How long an evaluation with this sample time waits. A group does not wait for an absence before `createdMs`. */
  waitMs(sampleMs: number, createdMs: number): number {
    const held = this.#held;
    if (held === undefined || sampleMs < held.sinceMs || createdMs > this.#backMs) return 0;
    const waitMs = held.untilMs - this.#clock.nowMs();
    // The clock has been set back.
    return waitMs > this.#graceMs ? 0 : Math.max(0, waitMs);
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
