/**
 * Which Prometheus has the right to a set of external labels: one object in the bucket (docs/internals/formats/sidecar.md), because sidecars
 * need share nothing else. Blocks of two with one set would be compacted into the same series, which cannot be undone.
 */
import * as z from "zod";
import type { Clock } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type LabelRecord, labelSetId, labelsText } from "../rpc/sidecar.ts";

const CLAIM_BYTES_MAX = 1 << 20;
const ATTEMPTS_MAX = 5;

const claimFile = z.object({
  version: z.literal(1),
  source: z.string(),
  host: z.string(),
  run: z.string().optional(),
  labels: z.record(z.string(), z.string()),
  claimed_at_ms: z.number(),
  expires_at_ms: z.number(),
  data_since_ms: z.number(),
  uploaded_until_ms: z.number(),
  shipped_until_ms: z.number().optional(),
});

type Claim = z.infer<typeof claimFile>;

export interface Claimant {
  readonly tenant: string;
  readonly labels: LabelRecord;
  readonly sourceId: string;
  /** A random ID of this process. */
  readonly run: string;
  /** Whether this process has written the claim before. */
  readonly hasHeld: boolean;
  /** For messages. */
  readonly host: string;
  readonly leaseMs: number;
  /** End of the blocks that it has uploaded, under whatever labels; 0: none. */
  shippedUntilMs(): Promise<number>;
  hasSamplesBefore(timeMs: number): Promise<boolean>;
}

export type Standing =
  | {
      readonly kind: "held";
      readonly claimedAtMs: number;
      readonly dataSinceMs: number;
      readonly shippedUntilMs: number;
    }
  | { readonly kind: "refused"; readonly reason: string; readonly isCopy?: boolean };

interface ClaimDependencies {
  readonly bucket: Bucket;
  readonly clock: Clock;
}

/**
 * Takes or renews the claim. `uploadsUntilMs`: the end of a block that is about to be uploaded. Another source takes over only when
 * the holder has been silent for its lease and none of its own samples fall into what the holder has uploaded.
 */
export async function claimLabels(
  claimant: Claimant,
  uploadsUntilMs: number,
  { bucket, clock }: ClaimDependencies,
): Promise<Standing> {
  const { tenant, labels, sourceId, host, leaseMs } = claimant;
  const key = `${tenant}/sidecar-${labelSetId(labels)}.json`;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const etag = (await bucket.attributes(key))?.etag;
    const found = etag === undefined ? undefined : await readClaim(bucket, key);
    const nowMs = clock.nowMs();
    const isOwn = found?.source === sourceId;
    if (isOwn && claimant.hasHeld && found.run !== claimant.run && nowMs < found.expires_at_ms) {
      const reason = `another sidecar, on ${JSON.stringify(found.host)}, runs on this Prometheus' data directory or a copy of it, with the external labels ${labelsText(labels)}. Stop one and restart the other, or remove muninn.sidecar.json from the copy and give it its own global.external_labels`;
      return { kind: "refused", reason, isCopy: true };
    }
    const obstacle = found && !isOwn ? await obstacleOf(found, claimant, nowMs) : undefined;
    if (found !== undefined && obstacle !== undefined) {
      const reason = `another Prometheus (sidecar on ${JSON.stringify(found.host)}) has the external labels ${labelsText(labels)} in tenant ${tenant}, and ${obstacle}. Give each Prometheus its own global.external_labels; if this one replaces the other, stop that one's sidecar and delete ${key} in the bucket`;
      return { kind: "refused", reason };
    }
    const own = isOwn ? found : undefined;
    // This reads every meta.json, which is too slow to repeat for each upload.
    const readMs = own !== undefined && uploadsUntilMs > 0 ? 0 : await claimant.shippedUntilMs();
    // It never goes back: our clock may be behind, or Prometheus may just have replaced its newest block.
    const shippedUntilMs = Math.max(own?.shipped_until_ms ?? 0, readMs);
    const dataSinceMs = own?.data_since_ms ?? shippedUntilMs;
    const claim: Claim = {
      version: 1,
      source: sourceId,
      host,
      run: claimant.run,
      labels,
      claimed_at_ms: isOwn ? found.claimed_at_ms : Math.max(nowMs, (found?.claimed_at_ms ?? 0) + 1),
      expires_at_ms: nowMs + leaseMs,
      data_since_ms: dataSinceMs,
      uploaded_until_ms: Math.max(found?.uploaded_until_ms ?? 0, dataSinceMs, uploadsUntilMs),
      shipped_until_ms: shippedUntilMs,
    };
    if (await bucket.putIf(key, new TextEncoder().encode(JSON.stringify(claim)), etag)) {
      return { kind: "held", claimedAtMs: claim.claimed_at_ms, dataSinceMs, shippedUntilMs };
    }
  }
  throw new Error(`${key} in ${bucket.name} changed ${ATTEMPTS_MAX} times while it was written`);
}

async function obstacleOf(
  { expires_at_ms: expiresAtMs, uploaded_until_ms: untilMs }: Claim,
  claimant: Claimant,
  nowMs: number,
): Promise<string | undefined> {
  if (nowMs < expiresAtMs) return "its claim has not expired";
  if (untilMs === 0 || !(await claimant.hasSamplesBefore(untilMs))) return undefined;
  return `has uploaded samples until ${new Date(untilMs).toISOString()}, which overlap with this one's`;
}

async function readClaim(bucket: Bucket, key: string): Promise<Claim | undefined> {
  const bytes = await bucket.get(key, CLAIM_BYTES_MAX);
  if (bytes === undefined) return undefined;
  try {
    return claimFile.parse(JSON.parse(new TextDecoder().decode(bytes)));
  } catch (cause) {
    const message = `${key} in ${bucket.name} cannot be read; delete it if no other sidecar has these labels`;
    throw new Error(`${message}: ${errorMessage(cause)}`, { cause });
  }
}
