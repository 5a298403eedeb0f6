/** Each disk that ever wrote to the bucket leaves a record, so closed ones expire. */
import type { Bucket } from "../../objstore/bucket.ts";
import type { Action } from "./actions.ts";
import type { ClockCheck } from "./clock-check.ts";
import { afterGaps } from "./clock-gaps.ts";

export const DISK_RECORDS = "__mimir_cluster/muninn-writers/disk-";
/** A closed record is empty, or `{}`. */
export const CLOSED_BYTES_MAX = 2;
const EXPIRY_MS = 30 * 24 * 3_600_000;

export async function* planDiskRecordExpiry(
  bucket: Bucket,
  times: Pick<ClockCheck, "read">,
  signal: AbortSignal,
): AsyncGenerator<Action> {
  for await (const { key, attributes } of bucket.list(DISK_RECORDS, { signal })) {
    const isRecord = /^[^/]*\.json$/.test(key.slice(DISK_RECORDS.length));
    if (!isRecord || attributes === undefined || attributes.sizeBytes > CLOSED_BYTES_MAX) continue;
    const { bucketNowMs, pauseReason, gaps } = await times.read(signal);
    if (bucketNowMs === undefined || pauseReason !== undefined) return;
    const { modifiedMs } = attributes;
    if (bucketNowMs - afterGaps(modifiedMs, gaps) > EXPIRY_MS) {
      yield { kind: "expire-disk-record", key, modifiedMs };
    }
  }
}
