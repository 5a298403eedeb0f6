import { OpError } from "../base/errors.ts";
import { MemoryExhausted } from "../base/memory-budget.ts";
import { answerFor } from "../http/errors.ts";

/** Not 401, 404, 421 or 429, which concern the call to one instance. */
const REQUEST_FAULTS: ReadonlySet<number> = new Set([400, 413, 422]);

/** The request itself is at fault (a limit, a bad matcher, no memory left here), so another instance would not help. */
export function isClientError(error: unknown): boolean {
  if (error instanceof MemoryExhausted) return true;
  return error instanceof OpError && REQUEST_FAULTS.has(answerFor(error).status);
}

/** The request was canceled or timed out, so a retry is pointless. */
export function isAborted(error: unknown): boolean {
  return error instanceof OpError && (error.code === "canceled" || error.code === "timeout");
}
