/** Which requests end so that another tenant's can have their memory (memory-budget.ts). */

/** How often a budget with waiting requests asks. */
export const EVICTION_CHECK_MS = 250;
/** What a response has had to be read, or a query to run, before it ends for a small request and for any other. */
const GRACE_MS = {
  small: { unsent: 500, running: 1000 },
  other: { unsent: 2000, running: Infinity },
};

export interface Evictable {
  readonly tenant: string;
  readonly bytes: number;
  /** Since it has held memory. */
  readonly sinceMs: number;
  readonly isUnsent: boolean;
}

export interface Claim {
  readonly tenant: string;
  readonly sinceMs: number;
  readonly wantedBytes: number;
  /** A running query ends for it only if its tenant holds more than this. Infinity: the claim is not small. */
  readonly outrankedBytes: number;
}

/** The first holders of the largest tenants that together have `claim.wantedBytes`. A tenant never evicts itself. */
export function victimsFor<Holder extends Evictable>(
  claim: Claim,
  holders: Iterable<Holder>,
  bytesOf: (tenant: string) => number,
  nowMs: number,
): Holder[] {
  const grace = claim.outrankedBytes < Infinity ? GRACE_MS.small : GRACE_MS.other;
  const isDue = ({ tenant, isUnsent, sinceMs }: Holder): boolean =>
    isUnsent
      ? nowMs - sinceMs >= grace.unsent
      : nowMs - Math.max(sinceMs, claim.sinceMs) >= grace.running &&
        bytesOf(tenant) > claim.outrankedBytes;
  const due = [...holders].filter((holder) => holder.tenant !== claim.tenant && isDue(holder));
  return largestFirst(due, bytesOf, claim.wantedBytes);
}

/** Unsent responses go before queries, and within a tenant the larger before the smaller. */
export function largestFirst<Holder extends Evictable>(
  holders: readonly Holder[],
  bytesOf: (tenant: string) => number,
  wantedBytes: number,
): Holder[] {
  const inOrder = holders.toSorted(
    (a, b) =>
      Number(b.isUnsent) - Number(a.isUnsent) ||
      bytesOf(b.tenant) - bytesOf(a.tenant) ||
      b.bytes - a.bytes,
  );
  let freedBytes = 0;
  return inOrder.filter(({ bytes }) => {
    freedBytes += bytes;
    return freedBytes - bytes < wantedBytes;
  });
}
