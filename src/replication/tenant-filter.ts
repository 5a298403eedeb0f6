/**
 * The tenants of an ingester as a Bloom filter in base64url, small enough for a heartbeat. A false positive costs one more
 * request; there are no false negatives.
 */
import { hashText } from "../ring/hash-text.ts";

const HASHES = 3;
const BYTES_PER_TENANT = 2;
const BYTES_MIN = 8;
/** A heartbeat must fit into one packet. */
const BYTES_MAX = 512;

export const ANY_TENANT = Buffer.of(0xff).toString("base64url");

export function tenantFilter(
  tenants: ReadonlySet<string>,
  bytesMax = BYTES_MAX,
  bytesMin = BYTES_MIN,
): string {
  const wanted = Math.max(bytesMin, BYTES_PER_TENANT * tenants.size);
  const bytes = Buffer.alloc(Math.min(bytesMax, wanted));
  for (const tenant of tenants) {
    for (const bit of bitsOf(tenant, bytes.length)) {
      bytes[bit >>> 3] = (bytes[bit >>> 3] ?? 0) | (1 << (bit & 7));
    }
  }
  return bytes.toString("base64url");
}

export function mayHoldTenant(filter: string | undefined, tenant: string): boolean {
  const bytes = Buffer.from(filter ?? "", "base64url");
  if (bytes.length === 0) return false;
  return bitsOf(tenant, bytes.length).every(
    (bit) => ((bytes[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0,
  );
}

/** False without a filter: release 0.1.0 publishes none. */
export function isEmptyFilter(filter: string | undefined): boolean {
  return filter !== undefined && Buffer.from(filter, "base64url").every((byte) => byte === 0);
}

function bitsOf(tenant: string, sizeBytes: number): number[] {
  return Array.from({ length: HASHES }, (_, seed) => hashText(tenant, seed) % (8 * sizeBytes));
}
