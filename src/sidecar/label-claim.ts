/**
 * Which Prometheus has the right to a set of external labels: one object in the bucket (docs/formats/sidecar.md), because sidecars
 * need share nothing else. Blocks of two with one set would be compacted into the same series, which cannot be undone.
 */
import { z } from "zod";
import type { Clock } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import { bucketIndexFile } from "../blocks/layout.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { HAND_OVER_MS, type LabelRecord, labelSetId, labelsText } from "../rpc/sidecar.ts";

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
  index_ms: z.number().optional(),
  hand_over: z
    .object({ until_ms: z.number(), noted_at_ms: z.number(), index_ms: z.number().optional() })
    .optional(),
});

type Claim = z.infer<typeof claimFile>;

export interface Claimant {
  readonly tenant: string;
  readonly labels: LabelRecord;
  readonly sourceId: string;
  /** For messages. */
  readonly host: string;
  readonly leaseMs: number;
  /** End of the blocks that it has uploaded, under whatever labels; 0: none. */
  shippedUntilMs(): Promise<number>;
  hasSamplesBefore(timeMs: number): Promise<boolean>;
}

export type Standing =
  | { readonly kind: "held"; readonly claimedAtMs: number; readonly dataSinceMs: number }
  | { readonly kind: "refused"; readonly reason: string };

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
    const obstacle = found && !isOwn ? await obstacleOf(found, claimant, nowMs) : undefined;
    if (found !== undefined && obstacle !== undefined) {
      const reason = `another Prometheus (sidecar on ${JSON.stringify(found.host)}) has the external labels ${labelsText(labels)} in tenant ${tenant}, and ${obstacle}. Give each Prometheus its own global.external_labels; if this one replaces the other, stop that one's sidecar and delete ${key} in the bucket`;
      return { kind: "refused", reason };
    }
    const indexMs = await indexTimeMs(bucket, tenant);
    const { dataSinceMs, handOver } = await handedOver(isOwn ? found : undefined, claimant, {
      nowMs,
      indexMs,
    });
    const claim: Claim = {
      version: 1,
      source: sourceId,
      host,
      labels,
      claimed_at_ms: isOwn ? found.claimed_at_ms : Math.max(nowMs, (found?.claimed_at_ms ?? 0) + 1),
      expires_at_ms: nowMs + leaseMs,
      data_since_ms: dataSinceMs,
      uploaded_until_ms: Math.max(found?.uploaded_until_ms ?? 0, dataSinceMs, uploadsUntilMs),
      index_ms: indexMs,
      hand_over: handOver,
    };
    if (await bucket.putIf(key, new TextEncoder().encode(JSON.stringify(claim)), etag)) {
      return { kind: "held", claimedAtMs: claim.claimed_at_ms, dataSinceMs };
    }
  }
  throw new Error(`${key} in ${bucket.name} changed ${ATTEMPTS_MAX} times while it was written`);
}

/**
 * What has been in the bucket for a while is no longer read from Prometheus, so that deletion and retention hold for it. Our clock may
 * be wrong, so the bucket index must have moved on too. `indexMs`: its modification time; 0: there is none.
 */
async function handedOver(
  own: Claim | undefined,
  claimant: Claimant,
  { nowMs, indexMs }: { readonly nowMs: number; readonly indexMs: number },
): Promise<{ dataSinceMs: number; handOver: Claim["hand_over"] }> {
  const isLongAgo = (atMs: number, thenIndexMs = 0): boolean =>
    nowMs >= atMs + HAND_OVER_MS && indexMs >= thenIndexMs + HAND_OVER_MS / 2;
  const noted = own?.hand_over;
  if (own !== undefined && noted !== undefined && !isLongAgo(noted.noted_at_ms, noted.index_ms)) {
    // A time in the future is from a clock that was wrong.
    const handOver = {
      until_ms: noted.until_ms,
      noted_at_ms: Math.min(noted.noted_at_ms, nowMs),
      index_ms: indexMs === 0 ? noted.index_ms : Math.min(noted.index_ms ?? 0, indexMs),
    };
    return { dataSinceMs: own.data_since_ms, handOver };
  }
  const shippedMs = await claimant.shippedUntilMs();
  // Every upload renews the claim, so one that expired long ago dates them all.
  const areAllOld = own === undefined || isLongAgo(own.expires_at_ms, own.index_ms);
  const dataSinceMs = Math.max(
    own?.data_since_ms ?? 0,
    noted?.until_ms ?? 0,
    areAllOld ? shippedMs : 0,
  );
  return { dataSinceMs, handOver: { until_ms: shippedMs, noted_at_ms: nowMs, index_ms: indexMs } };
}

/** An index that cannot be read must not hold up uploads. */
async function indexTimeMs(bucket: Bucket, tenant: string): Promise<number> {
  const found = await bucket.attributes(bucketIndexFile(tenant)).catch(() => undefined);
  return Math.floor(found?.modifiedMs ?? 0);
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
