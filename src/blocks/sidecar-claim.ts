/** The object by which a sidecar holds a set of external labels (docs/formats/sidecar.md). */
import { z } from "zod";
import { errorMessage, OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";

const CLAIM_BYTES_MAX = 1 << 20;
const ATTEMPTS_MAX = 5;

const claimFile = z.object({
  version: z.literal(1),
  source: z.string(),
  host: z.string(),
  labels: z.record(z.string(), z.string()),
  claimed_at_ms: z.number(),
  expires_at_ms: z.number(),
  data_since_ms: z.number(),
  uploaded_until_ms: z.number(),
  shipped_until_ms: z.number().optional(),
  deleted_until_ms: z.number().optional(),
});

export type Claim = z.infer<typeof claimFile>;

export class CorruptClaimError extends Error {}

export function claimKey(tenant: string, labelSet: string): string {
  return `${tenant}/sidecar-${labelSet}.json`;
}

/** Stores what `change` returns, if anything, and returns it. `change` runs again if another writer came in between. */
export async function changeClaim(
  bucket: Bucket,
  key: string,
  change: (found: Claim | undefined) => Promise<Claim | undefined> | Claim | undefined,
): Promise<Claim | undefined> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const etag = (await bucket.attributes(key))?.etag;
    const claim = await change(etag === undefined ? undefined : await readClaim(bucket, key));
    if (claim === undefined) return undefined;
    if (await bucket.putIf(key, new TextEncoder().encode(JSON.stringify(claim)), etag))
      return claim;
  }
  throw new Error(`${key} in ${bucket.name} changed ${ATTEMPTS_MAX} times while it was written`);
}

/** A claim that is absent, or corrupt and so has to be deleted, is followed by one that starts after all uploads. */
export async function recordDeletedUploads(
  bucket: Bucket,
  key: string,
  untilMs: number,
): Promise<void> {
  try {
    await changeClaim(bucket, key, (found) =>
      found && (found.deleted_until_ms ?? 0) < untilMs
        ? { ...found, deleted_until_ms: untilMs }
        : undefined,
    );
  } catch (error) {
    const isTooLarge = error instanceof OpError && error.code === "object-too-large";
    if (!isTooLarge && !(error instanceof CorruptClaimError)) throw error;
  }
}

async function readClaim(bucket: Bucket, key: string): Promise<Claim | undefined> {
  const bytes = await bucket.get(key, CLAIM_BYTES_MAX);
  if (bytes === undefined) return undefined;
  try {
    return claimFile.parse(JSON.parse(new TextDecoder().decode(bytes)));
  } catch (cause) {
    const message = `${key} in ${bucket.name} cannot be read; delete it if no other sidecar has these labels`;
    throw new CorruptClaimError(`${message}: ${errorMessage(cause)}`, { cause });
  }
}
