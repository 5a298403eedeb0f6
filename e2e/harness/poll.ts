/** Waiting for other processes: the one place of the end-to-end tests where time passes by itself. */
import { setTimeout as delay } from "node:timers/promises";

export { delay };

const POLL_MS = 25;
/** A long wait polls less often: the requests take CPU from the processes that it waits for. */
const SLOW_POLL_MS = 100;

/** Runs `probe` until it gives something other than undefined; a probe that throws counts as "not yet". */
export async function pollUntil<T>(
  what: string,
  timeoutMs: number,
  probe: () => Promise<T | undefined> | T | undefined,
  periodMs = POLL_MS,
): Promise<T> {
  const startMs = performance.now();
  const deadline = startMs + timeoutMs;
  let last: unknown;
  for (;;) {
    try {
      const result = await probe();
      if (result !== undefined) return result;
      last = undefined;
    } catch (error) {
      last = error;
    }
    if (performance.now() > deadline) {
      throw new Error(`waited ${timeoutMs} ms in vain for ${what}`, { cause: last });
    }
    await delay(Math.max(periodMs, Math.min(SLOW_POLL_MS, (performance.now() - startMs) / 20)));
  }
}
