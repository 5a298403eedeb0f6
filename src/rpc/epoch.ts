import { OpError } from "../base/errors.ts";
import { timeText } from "../base/time-text.ts";

/**
 * Rejects a call meant for another registration epoch (`Instance.registeredAtMs`) of this ingester,
 * or for another instance that had its address. Otherwise a caller with a stale ring would count an
 * ingester that returned with an empty disk as a full replica.
 */
export function epochMismatch(expectedMs: number, ownMs: number | undefined): OpError | undefined {
  if (expectedMs === ownMs) return undefined;
  const own =
    ownMs === undefined
      ? "this process has not joined the ring yet"
      : `this one registered at ${timeText(ownMs, String(ownMs))}`;
  return new OpError(
    "rpc-other-life",
    `registration epoch mismatch: the call is for an ingester registered at ${timeText(expectedMs, String(expectedMs))}, but ${own}; gossip will update the caller's ring`,
  );
}
