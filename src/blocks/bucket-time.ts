import type { Bucket } from "../objstore/bucket.ts";
import { missing } from "../objstore/errors.ts";

const KEY = "__mimir_cluster/muninn-clock";

/** The time on the bucket's own clock: the modification time that it gives to an empty object. Rejects with what the bucket threw. */
export async function readBucketTimeMs(bucket: Bucket, signal?: AbortSignal): Promise<number> {
  await bucket.put(KEY, new Uint8Array(0), signal);
  const attributes = await bucket.attributes(KEY, signal);
  if (attributes === undefined) throw missing(bucket.name, KEY);
  return attributes.modifiedMs;
}
