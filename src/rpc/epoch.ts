import { OpError } from "../base/errors.ts";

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
      : `this one registered at ${timeText(ownMs)}`;
  return new OpError(
    "rpc-other-life",
    `registration epoch mismatch: the call is for an ingester registered at ${timeText(expectedMs)}, but ${own}; gossip will update the caller's ring`,
  );
}

/** A peer's number may be out of Date's range. */
function timeText(atMs: number): string {
  return Math.abs(atMs) <= 8.64e15 ? new Date(atMs).toISOString() : String(atMs);
}
