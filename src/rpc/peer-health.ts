import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";

const AVOIDED_MS = 10_000;

export function isUnreachable(error: unknown): error is OpError {
  return (
    error instanceof OpError &&
    (error.code === "ingester-unreachable" || error.code === "ingester-timeout")
  );
}

/** A peer that could not be reached is tried last for a while, since the ring takes longer to notice. */
export class PeerHealth {
  readonly #clock: Clock;
  #failedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isAvoided(): boolean {
    return this.#clock.monotonicMs() - this.#failedAtMs < AVOIDED_MS;
  }

  failed(): void {
    this.#failedAtMs = this.#clock.monotonicMs();
  }

  responded(): void {
    this.#failedAtMs = Number.NEGATIVE_INFINITY;
  }
}
