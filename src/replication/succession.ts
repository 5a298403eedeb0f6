/**
 * A disk that comes back under another name, as in a recreated container. The token file identifies it: the entry with its
 * tokens and its registration epoch is the one that it had before. Files of release 06bb0de have both.
 */

import { type RingDescriptor, tombstone } from "../ring/descriptor.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import { stateOf, withState } from "./state.ts";
import type { PersistedTokens } from "./token-file.ts";

/** Each rename moves the epoch by a millisecond (`renamed`). */
const RENAMES_MAX = 1000;

export function predecessorOf(
  ring: RingDescriptor,
  id: string,
  { tokens, registeredAtMs = Number.NaN }: PersistedTokens,
): Instance | undefined {
  const own = new Set(tokens);
  return ring
    .values()
    .find(
      (other) =>
        other.id !== id &&
        (isMember(other) || stateOf(other).flushedGoneBeforeMs === undefined) &&
        Math.abs(other.registeredAtMs - registeredAtMs) <= RENAMES_MAX &&
        other.tokens.some((token) => own.has(token)),
    );
}

/** False if it may still be running, on the disk that ours is a copy of. */
export function hasEnded(predecessor: Instance, ownAddress: string): boolean {
  return !isMember(predecessor) || isStopped(predecessor) || predecessor.address === ownAddress;
}

/** Its final heartbeat says that it stopped cleanly and will be back. */
export function isStopped({
  state,
  serving,
}: {
  readonly state: string;
  readonly serving: boolean;
}): boolean {
  return state === "LEAVING" && !serving;
}

/** Calls for the old name are refused from then on, so that one disk never counts as two replicas. */
export function renamed(persisted: PersistedTokens, predecessor: Instance): PersistedTokens {
  const epochMs = Math.max(persisted.registeredAtMs ?? 0, predecessor.registeredAtMs);
  return { ...persisted, registeredAtMs: epochMs + 1 };
}

/** Whether the disk whose name this instance took serves queries under another. It counts its own loss, if it has one. */
export function isDisplacedDiskBack(instance: Instance, ring: RingDescriptor): boolean {
  const token = stateOf(instance).displaced?.token;
  if (token === undefined) return false;
  return ring
    .values()
    .some((other) => other.id !== instance.id && other.serving && other.tokens.includes(token));
}

/** How far this disk had come when its entry was overwritten; undefined if it never was. */
export function displacedProgressMs(
  persisted: PersistedTokens | undefined,
  ring: RingDescriptor,
): number | undefined {
  let latestMs: number | undefined;
  for (const instance of ring.values()) {
    const { token = -1, progressMs = 0 } = stateOf(instance).displaced ?? {};
    if (persisted?.tokens.includes(token)) latestMs = Math.max(latestMs ?? 0, progressMs);
  }
  return latestMs;
}

/** The tombstone of the old name. It shows no loss, also to release 06bb0de: the successor carries any. */
export function replacedBy(successorId: string, predecessor: Instance, nowMs: number): Instance {
  return {
    ...tombstone(predecessor, nowMs),
    registeredAtMs: predecessor.firstDataAtMs || predecessor.registeredAtMs,
    lostDataAtMs: 0,
    metadata: withState(predecessor.metadata, { replacedBy: successorId, flushedGoneBeforeMs: 0 }),
  };
}

/**
 * The tombstone may arrive before the successor's entry. Until then the old name counts as stopped: otherwise its zone could
 * vanish for a moment, and a write put both copies in another one.
 */
export function untilReplaced(instance: Instance, ring: RingDescriptor): Instance {
  const successorId = isMember(instance) ? undefined : stateOf(instance).replacedBy;
  if (successorId === undefined || ring.has(successorId)) return instance;
  return { ...instance, state: "LEAVING", serving: false, hasData: true };
}
