/** A query for any tenant ID creates a record of metric usage, so those of tenants without data expire. */
import { tenantOfUsageFile, USAGE_TENANTS, usageFile } from "../../blocks/layout.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { EXPIRY_MS, PRECISION_MS } from "../../usage/tenant-record.ts";
import type { Action } from "./actions.ts";
import type { ClockCheck } from "./clock-check.ts";

/** `isKept`: the tenant has objects in the bucket, is excluded, or is another compactor's. */
export async function* planUsageExpiry(
  bucket: Bucket,
  times: Pick<ClockCheck, "read">,
  isKept: (tenant: string) => boolean,
  signal: AbortSignal,
): AsyncGenerator<readonly [tenant: string, action: Action]> {
  for await (const { key, attributes } of bucket.list(USAGE_TENANTS, { signal })) {
    const tenant = tenantOfUsageFile(key) ?? "";
    if (attributes === undefined || key !== usageFile(tenant) || isKept(tenant)) continue;
    const { bucketNowMs, pauseReason } = await times.read(signal);
    if (bucketNowMs === undefined || pauseReason !== undefined) return;
    const beforeMs = bucketNowMs - EXPIRY_MS - PRECISION_MS;
    if (attributes.modifiedMs < beforeMs) yield [tenant, { kind: "expire-usage", beforeMs }];
  }
}
