/**
 * The ring as a value: each instance by id. Merging is commutative, associative and idempotent, so members that have
 * received the same updates, in any order and any number of times, hold the same ring.
 *
 *     head of an instance   the newest heartbeat wins, then the later state, then the greater content
 *     its tokens            the newest stamp wins, then the greater tokens
 *     its first data        the minimum wins
 *
 * Token conflicts are resolved on lookup (token-table.ts). Resolving them here would make the result depend on the order.
 */
import { compareText, INSTANCE_STATES, type Instance, NO_TOKENS } from "./instance.ts";

export type RingDescriptor = ReadonlyMap<string, Instance>;

export const EMPTY_RING: RingDescriptor = new Map();

export interface Merged {
  /** `mine` itself if nothing is new. */
  readonly result: RingDescriptor;
  /** The delta: merging it elsewhere has the same effect as merging `incoming`. */
  readonly change: RingDescriptor;
}

export function merge(mine: RingDescriptor, incoming: RingDescriptor): Merged {
  const change = new Map<string, Instance>();
  let result: Map<string, Instance> | undefined;
  for (const [id, theirs] of incoming) {
    const ours = mine.get(id);
    const merged = ours === undefined ? theirs : mergeInstance(ours, theirs);
    if (merged === ours) continue;
    result ??= new Map(mine);
    result.set(id, merged);
    change.set(
      id,
      ours !== undefined && hasSameTokens(ours, merged) ? withoutTokens(merged) : merged,
    );
  }
  return { result: result ?? mine, change };
}

/** The head alone, as it travels with each heartbeat. */
export function withoutTokens(instance: Instance): Instance {
  return { ...instance, tokens: NO_TOKENS, tokensUpdatedAtMs: 0 };
}

/** A ring of these instances; of two with the same id the newer. */
export function ringOf(instances: Iterable<Instance>): RingDescriptor {
  let ring = EMPTY_RING;
  for (const instance of instances) ring = merge(ring, new Map([[instance.id, instance]])).result;
  return ring;
}

/**
 * The tombstone that removes an instance. It is newer than the entry even if that instance's clock is ahead of ours. A live
 * instance registers again with its next heartbeat. The tokens are retained, in case a newer heartbeat is in flight.
 * `isEmpty`: it has published that it holds no tenant.
 */
export function tombstone(instance: Instance, nowMs: number, isEmpty = false): Instance {
  const atMs = Math.max(nowMs, instance.heartbeatMs + 1);
  // A long time in read-only mode proves nothing by itself: uploads may have failed, or the clock may have been wrong.
  const { readOnly, readOnlyUpdatedAtMs, lostDataAtMs } = instance;
  const lastWriteMs = readOnly && isEmpty ? Math.max(readOnlyUpdatedAtMs, lostDataAtMs) : atMs;
  return {
    ...instance,
    state: "LEFT",
    heartbeatMs: atMs,
    serving: false,
    hasData: false,
    lostDataAtMs: instance.hasData ? lastWriteMs : lostDataAtMs,
  };
}

/**
 * Drops tombstones from before `beforeMs`. Applied to incoming state too, so that a member with a slow clock does not restore
 * them. Retain them for a day: a longer partition may bring a forgotten instance back, as unhealthy.
 */
export function withoutOldTombstones(ring: RingDescriptor, beforeMs: number): RingDescriptor {
  const isOld = ({ state, heartbeatMs }: Instance): boolean =>
    state === "LEFT" && heartbeatMs < beforeMs;
  if (![...ring.values()].some(isOld)) return ring;
  return new Map([...ring].filter(([, instance]) => !isOld(instance)));
}

function mergeInstance(ours: Instance, theirs: Instance): Instance {
  const head = compareHeads(ours, theirs) >= 0 ? ours : theirs;
  const tokens = compareTokens(ours, theirs) >= 0 ? ours : theirs;
  const firstDataAtMs = leastKnown(ours.firstDataAtMs, theirs.firstDataAtMs);
  if (head === tokens && head.firstDataAtMs === firstDataAtMs) return head;
  const { tokensUpdatedAtMs } = tokens;
  return { ...head, tokens: tokens.tokens, tokensUpdatedAtMs, firstDataAtMs };
}

/** 0 is unknown. */
function leastKnown(left: number, right: number): number {
  if (left === 0 || right === 0) return left + right;
  return Math.min(left, right);
}

function compareHeads(left: Instance, right: Instance): number {
  if (left === right) return 0;
  return (
    left.heartbeatMs - right.heartbeatMs ||
    INSTANCE_STATES.indexOf(left.state) - INSTANCE_STATES.indexOf(right.state) ||
    (isSameHead(left, right) ? 0 : compareText(headText(left), headText(right)))
  );
}

/** Fast path for a repeated update: builds no string. */
function isSameHead(left: Instance, right: Instance): boolean {
  return (
    left.id === right.id &&
    left.address === right.address &&
    left.zone === right.zone &&
    left.registeredAtMs === right.registeredAtMs &&
    left.readOnly === right.readOnly &&
    left.readOnlyUpdatedAtMs === right.readOnlyUpdatedAtMs &&
    left.serving === right.serving &&
    left.hasData === right.hasData &&
    left.lostDataAtMs === right.lostDataAtMs &&
    isSameMetadata(left.metadata, right.metadata)
  );
}

/** The value of `ignored` may differ. */
export function isSameMetadata(
  left: Instance["metadata"],
  right: Instance["metadata"],
  ignored?: string,
): boolean {
  if (left === right) return true;
  const names = Object.keys(left);
  return (
    names.length === Object.keys(right).length &&
    names.every(
      (name) => Object.hasOwn(right, name) && (left[name] === right[name] || name === ignored),
    )
  );
}

/** The head without heartbeat and state, in canonical order. */
function headText(instance: Instance): string {
  const { id, address, zone, registeredAtMs, readOnly, readOnlyUpdatedAtMs } = instance;
  const { serving, hasData, lostDataAtMs } = instance;
  const metadata = Object.entries(instance.metadata).sort(([left], [right]) =>
    compareText(left, right),
  );
  return JSON.stringify([
    id,
    address,
    zone,
    registeredAtMs,
    readOnly,
    readOnlyUpdatedAtMs,
    serving,
    hasData,
    lostDataAtMs,
    metadata,
  ]);
}

function hasSameTokens(left: Instance, right: Instance): boolean {
  return left.tokens === right.tokens && left.tokensUpdatedAtMs === right.tokensUpdatedAtMs;
}

function compareTokens(left: Instance, right: Instance): number {
  if (hasSameTokens(left, right)) return 0;
  const byStamp = left.tokensUpdatedAtMs - right.tokensUpdatedAtMs;
  if (byStamp !== 0) return byStamp;
  const shared = Math.min(left.tokens.length, right.tokens.length);
  for (let i = 0; i < shared; i++) {
    const difference = (left.tokens[i] ?? 0) - (right.tokens[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return left.tokens.length - right.tokens.length;
}
