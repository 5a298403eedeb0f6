import { OpError } from "../../base/errors.ts";
import { answerFor } from "../../http/errors.ts";

/** Not 401, 404, 421 or 429, which are between us and the member that was asked. */
const REQUEST_FAULTS: ReadonlySet<number> = new Set([400, 413, 422]);

/** It is the request that is wrong (a limit, a bad matcher): every member would say the same. */
export function isClientError(error: unknown): boolean {
  return error instanceof OpError && REQUEST_FAULTS.has(answerFor(error).status);
}

/** Nobody waits for the answer any more: asking elsewhere is of no use. */
export function isAborted(error: unknown): boolean {
  return error instanceof OpError && (error.code === "canceled" || error.code === "timeout");
}
