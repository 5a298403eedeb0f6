/**
 * For work that learns its size while it holds something that others need: a thread, or a response and with it another process's
 * memory. Waiting for the budget there could deadlock. So the work gives up, waits with nothing in hand, and runs again.
 */
import { UNCOUNTED_BYTES } from "./memory-budget.ts";
import type { RequestBudget } from "./work.ts";

/** Whether this attempt may have so many bytes in all. After false it must end; its result or error is discarded. */
export type Admit = (totalBytes: number) => boolean;

/** A response may have grown since the last attempt. */
const GROWTH_TOLERATED = 1 / 16;

/** What is admitted stays reserved until the request ends. */
export async function retryForMemory<Result>(
  memory: Pick<RequestBudget, "reserve"> | undefined,
  attempt: (admit: Admit) => Promise<Result>,
): Promise<Result> {
  let reservedBytes = 0;
  let isRefused = false;
  let waiting: Promise<unknown> | undefined;
  const admit: Admit = (totalBytes) => {
    const moreBytes = totalBytes - reservedBytes;
    if (moreBytes <= 0) return true;
    const isLittle = moreBytes <= Math.max(UNCOUNTED_BYTES, reservedBytes * GROWTH_TOLERATED);
    reservedBytes = totalBytes;
    const granted = memory?.reserve(moreBytes);
    if (granted === undefined) return true;
    waiting = Promise.all([waiting, granted]);
    // It is awaited once the attempt has ended.
    waiting.catch(() => {});
    isRefused ||= !isLittle;
    return isLittle;
  };
  for (;;) {
    let result: Result | undefined;
    try {
      result = await attempt(admit);
    } catch (error) {
      if (!isRefused) throw error;
    }
    if (isRefused) result = undefined;
    if (waiting !== undefined) await waiting;
    if (!isRefused) return result as Result;
    isRefused = false;
  }
}
