/**
 * A disk that comes back under another name, as in a recreated container. The token file identifies it: the entry with its
 * tokens and the start of its life is the one that it had before. Files of release 06bb0de have both.
 */
import { type RingDescriptor, tombstone } from "../ring/descriptor.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import {
  DISPLACED_FACT,
  LEFT_GONE_FACT,
  PROGRESS_FACT,
  REPLACED_BY_FACT,
  withFacts,
} from "./state.ts";
import type { KeptTokens } from "./token-file.ts";

/** Each rename moves the start of the life by a millisecond (`renamed`). */
const RENAMES_MAX = 1000;

export function predecessorOf(
  ring: RingDescriptor,
  id: string,
  { tokens, registeredAtMs = Number.NaN }: KeptTokens,
): Instance | undefined {
  const own = new Set(tokens);
  return ring
    .values()
    .find(
      (other) =>
        other.id !== id &&
        (isMember(other) || other.versions[LEFT_GONE_FACT] === undefined) &&
        Math.abs(other.registeredAtMs - registeredAtMs) <= RENAMES_MAX &&
        other.tokens.some((token) => own.has(token)),
    );
}

/** False if it may still be running, on the disk that ours is a copy of. */
export function hasEnded(predecessor: Instance, ownAddress: string): boolean {
  const { state, serving, address } = predecessor;
  return state === "LEFT" || (state === "LEAVING" && !serving) || address === ownAddress;
}

/** Calls for the old name are refused from then on, so that one disk never counts as two replicas. */
export function renamed(kept: KeptTokens, predecessor: Instance): KeptTokens {
  const lifeMs = Math.max(kept.registeredAtMs ?? 0, predecessor.registeredAtMs);
  return { ...kept, registeredAtMs: lifeMs + 1 };
}

/** The value of DISPLACED_FACT for the entry that is overwritten. */
export function displacedFact({ tokens, versions }: Instance): string {
  return `${tokens[0]} ${versions[PROGRESS_FACT] ?? 0}`;
}

/** Whether the disk whose name this instance took serves queries under another. It counts its own loss, if it has one. */
export function isDisplacedDiskBack({ id, versions }: Instance, ring: RingDescriptor): boolean {
  const token = Number.parseInt(versions[DISPLACED_FACT] ?? "", 10);
  if (Number.isNaN(token)) return false;
  return ring
    .values()
    .some((other) => other.id !== id && other.serving && other.tokens.includes(token));
}

/** How far this disk had come when its entry was overwritten; undefined if it never was. */
export function displacedProgressMs(
  kept: KeptTokens | undefined,
  ring: RingDescriptor,
): number | undefined {
  let latestMs: number | undefined;
  for (const { versions } of ring.values()) {
    const [token = -1, progressMs = 0] = versions[DISPLACED_FACT]?.split(" ").map(Number) ?? [];
    if (kept?.tokens.includes(token)) latestMs = Math.max(latestMs ?? 0, progressMs);
  }
  return latestMs;
}

/** The tombstone of the old name. It shows no loss, also to release 06bb0de: the successor carries any. */
export function replacedBy(successorId: string, predecessor: Instance, nowMs: number): Instance {
  const facts = { [REPLACED_BY_FACT]: successorId, [LEFT_GONE_FACT]: "0" };
  return {
    ...tombstone(predecessor, nowMs),
    registeredAtMs: predecessor.firstDataAtMs || predecessor.registeredAtMs,
    lostDataAtMs: 0,
    versions: withFacts(predecessor.versions, facts),
  };
}

/**
 * The tombstone may arrive before the successor's entry. Until then the old name counts as stopped: otherwise its zone could
 * vanish for a moment, and a write put both copies in another one.
 */
export function untilReplaced(instance: Instance, ring: RingDescriptor): Instance {
  const successorId = isMember(instance) ? undefined : instance.versions[REPLACED_BY_FACT];
  if (successorId === undefined || ring.has(successorId)) return instance;
  return { ...instance, state: "LEAVING", serving: false, hasData: true };
}
