import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { missing } from "../objstore/errors.ts";
import { bucketIndexFile } from "./layout.ts";

const KEY = "__mimir_cluster/muninn-clock";
/** S3 gives times in whole seconds. */
const CLOCK_TOLERANCE_MS = 2_000;

/** A time that the bucket gave, and that is further ahead of its clock than this, shows that the clock has stepped back. */
export const STEP_BACK_MS = 60_000;

/** The time on the bucket's own clock: the modification time that it gives to an empty object. Rejects with what the bucket threw. */
export async function readBucketTimeMs(bucket: Bucket, signal?: AbortSignal): Promise<number> {
  await bucket.put(KEY, new Uint8Array(0), signal);
  const attributes = await bucket.attributes(KEY, signal);
  if (attributes === undefined) throw missing(bucket.name, KEY);
  return attributes.modifiedMs;
}

/** The bucket's time, which all processes share. Ours is used if it agrees, since it has milliseconds. */
export async function checkedNowMs({
  bucket,
  clock,
  logger,
}: {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
}): Promise<number> {
  const nowMs = clock.nowMs();
  const startMs = clock.monotonicMs();
  const bucketMs = Math.floor(await readBucketTimeMs(bucket));
  const aheadMs = nowMs - bucketMs;
  const tookMs = clock.monotonicMs() - startMs;
  if (aheadMs <= CLOCK_TOLERANCE_MS && -aheadMs <= CLOCK_TOLERANCE_MS + tookMs) return nowMs;
  logger.warn({ aheadMs }, "the clock differs from the bucket's; deleting by the bucket's time");
  return bucketMs;
}

/** Throws if the tenant's bucket index was written after `nowMs`. */
export async function checkNotBehind(
  bucket: Bucket,
  tenant: string,
  nowMs: number,
  advice = "",
): Promise<void> {
  const key = bucketIndexFile(tenant);
  const writtenMs = (await bucket.attributes(key))?.modifiedMs ?? 0;
  if (writtenMs <= nowMs + STEP_BACK_MS) return;
  const [written, now] = [writtenMs, nowMs].map((ms) => new Date(ms).toJSON());
  throw new OpError(
    "clock-stepped-back",
    `the bucket's clock has stepped back: ${key} was written at ${written}, and it is now ${now}. Nothing was deleted. Correct the clock, or if it is right, wait for the compactor's next cleanup${advice}`,
  );
}
