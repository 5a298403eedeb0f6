/**
 * Tries again after failures that may be over by themselves, later and later, each time after a random part of the delay, so that many
 * processes that failed together do not come back together: https://aws.amazon.com/builders-library/timeouts-retries-and-backoff-with-jitter/
 */
import { type Clock, sleep } from "../base/clock.ts";
import type { Random } from "../base/random.ts";

export interface RetryOptions {
  readonly attemptsMax: number;
  readonly delayMinMs: number;
  readonly delayMaxMs: number;
}

export interface Retrier {
  readonly options: RetryOptions;
  readonly clock: Clock;
  readonly random: Random;
}

/** The error of the last attempt is thrown, or at once one that is not `isTransient`. `attempt` counts from 1. */
export async function withRetries<T>(
  retrier: Retrier,
  isTransient: (error: unknown) => boolean,
  run: (attempt: number) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    signal?.throwIfAborted();
    try {
      return await run(attempt);
    } catch (error) {
      signal?.throwIfAborted();
      if (attempt >= retrier.options.attemptsMax || !isTransient(error)) throw error;
    }
    await pause(retrier, attempt, signal);
  }
}

/** After the failure number `failures`. Rejects with the signal's reason when it is aborted meanwhile. */
export async function pause(
  { options, clock, random }: Retrier,
  failures: number,
  signal?: AbortSignal,
): Promise<void> {
  const delayMs = Math.min(options.delayMinMs * 2 ** failures, options.delayMaxMs);
  await sleep(clock, delayMs * random.float(), signal);
}
