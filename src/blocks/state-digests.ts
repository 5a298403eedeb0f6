/**
 * A state digest is a short text that identifies a tenant's blocks or deletions as one process knows them. Queriers report the digests
 * that a result was computed from, and a frontend caches the result only if it has the same ones (docs/internals/read-path.md). In RPC
 * messages, and in the types that they are made from, the key is `views`.
 */

import { hash } from "node:crypto";
import { overlaps, type TimeRange } from "../base/time-range.ts";
import { blockFacts } from "./block-facts.ts";
import type { BucketIndex } from "./bucket-index.ts";

export interface DigestedState {
  readonly index: BucketIndex;
  /** KnownState.version */
  readonly deletionsVersion: string;
}

const DIGESTS = new WeakMap<BucketIndex, Map<string, string>>();
/** For each index. */
const DIGESTS_MAX = 1024;

/** Of the blocks that overlap the range. */
export function blocksDigest(index: BucketIndex, range: TimeRange): string {
  const { facts } = blockFacts(index);
  // Two ranges overlap the same blocks if as many lie before them, and as many after them.
  let [before, after] = [0, 0];
  for (const { minTimeMs, maxTimeMs } of facts) {
    if (maxTimeMs < range.minTimeMs) before++;
    if (minTimeMs > range.maxTimeMs) after++;
  }
  const key = `${before} ${after}`;
  const digests = DIGESTS.get(index) ?? new Map<string, string>();
  DIGESTS.set(index, digests);
  let digest = digests.get(key);
  if (digest === undefined) {
    const overlapping = facts.filter((fact) => overlaps(fact, range));
    digest = digestOf(overlapping.map(({ text }) => text).join());
    if (digests.size === DIGESTS_MAX) digests.clear();
    digests.set(key, digest);
  }
  return digest;
}

export function blocksStateDigest(tenant: string, index: BucketIndex, range: TimeRange): string {
  return `${tenant} ${blocksDigest(index, range)} ${range.minTimeMs} ${range.maxTimeMs}`;
}

export function deletionsStateDigest(tenant: string, version: string): string {
  // The prefix keeps results of 0.5.0's queriers out of the cache, since they may count an HA pair twice.
  return `${tenant} ${digestOf(`pairs ${version}`)}`;
}

/** Whether this process has the state that another one reported. */
export function isOwnState(digest: string, tenants: ReadonlyMap<string, DigestedState>): boolean {
  const [tenant = "", , from, to] = digest.split(" ");
  const own = tenants.get(tenant);
  if (own === undefined) return false;
  if (from === undefined) return digest === deletionsStateDigest(tenant, own.deletionsVersion);
  return (
    digest ===
    blocksStateDigest(tenant, own.index, { minTimeMs: Number(from), maxTimeMs: Number(to) })
  );
}

function digestOf(text: string): string {
  return text === "" ? "-" : hash("sha256", text, "base64url").slice(0, 22);
}
