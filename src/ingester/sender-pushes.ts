/** Remembers when a tenant's senders last stored a sample, which rulers ask while writes fail. */
import type { Clock } from "../base/clock.ts";
import type { SenderProgress } from "../rpc/sender-progress.ts";
import type { Head } from "../tsdb/head/head.ts";

export class SenderPushes {
  readonly #clock: Clock;
  readonly #head: Pick<Head, "newestSentMs">;
  /** When the head was opened, or when a push was last stored, on the monotonic clock. */
  #lastMs: number;
  #hasStored = false;

  constructor(clock: Clock, head: Pick<Head, "newestSentMs">) {
    this.#clock = clock;
    this.#head = head;
    this.#lastMs = clock.monotonicMs();
  }

  /** Records a sender's push by its newest stored sample, which is -Infinity if it has none. */
  note(newestMs: number): void {
    if (newestMs === -Infinity) return;
    this.#lastMs = this.#clock.monotonicMs();
    this.#hasStored = true;
  }

  /** Is undefined if the head has no sample of a sender. */
  get progress(): SenderProgress | undefined {
    const nowMs = this.#clock.nowMs();
    const agoMs = this.#clock.monotonicMs() - this.#lastMs;
    const sentMs = Math.min(this.#head.newestSentMs, nowMs - agoMs);
    if (sentMs === -Infinity) return undefined;
    // After a restart, only the replayed samples tell when the last push came.
    return { sentMs, idleMs: this.#hasStored ? agoMs : nowMs - sentMs };
  }
}
