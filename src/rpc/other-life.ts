import { OpError } from "../base/errors.ts";

/**
 * Why an ingester refuses a call that was meant for another life of it, or for another instance that had its address. A caller that
 * has not heard yet that an ingester came back with an empty disk would take its empty answer for that of a replica, and what it
 * stores for stored where queries look. Lives are told apart by when they began (`Instance.registeredAtMs`).
 */
export function otherLife(meantMs: number, ownMs: number | undefined): OpError | undefined {
  if (meantMs === ownMs) return undefined;
  const own =
    ownMs === undefined
      ? "this process has not joined the ring yet"
      : `this one registered at ${timeText(ownMs)}`;
  return new OpError(
    "rpc-other-life",
    `registration epoch mismatch: the call is for an ingester registered at ${timeText(meantMs)}, but ${own}; gossip will update the caller's ring`,
  );
}

/** Numbers from outside may be no time. */
function timeText(atMs: number): string {
  return Math.abs(atMs) <= 8.64e15 ? new Date(atMs).toISOString() : String(atMs);
}
