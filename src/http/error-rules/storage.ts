import { type ErrorRule, rule } from "./rule.ts";

/** Errors of object storage, series deletion and sidecars. */
export const STORAGE_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  "object-storage-unavailable": rule(
    503,
    "unavailable",
    "Object storage is unreachable or timed out, even after retries. The message names the bucket and the cause.",
  ),
  "object-storage-refused": rule(
    500,
    "internal",
    "Object storage rejected the operation: wrong credentials, missing permissions, no such bucket, or a read-only directory. The message names the configuration key to check.",
  ),
  "object-missing": rule(
    503,
    "unavailable",
    "An object was deleted while being read, because its block was compacted or expired. Retry.",
  ),
  "object-too-large": rule(
    500,
    "internal",
    "An object that should be small exceeds the size that is read into memory. The message names it: it is corrupt, or was not written by Muninn.",
  ),
  corruption: rule(
    500,
    "internal",
    "Stored data is corrupt. The message names the file and offset; docs/internals/formats says what to do.",
  ),

  "admin-api-disabled": rule(
    503,
    "unavailable",
    "Series deletion is disabled for the tenant. Enable it with the limit `admin_api_enabled`.",
    "debug",
  ),
  "clock-stepped-back": rule(
    503,
    "unavailable",
    "The deletion of a tenant, or of series up to now, is refused, because the tenant's bucket index is dated later. Correct the clock, or wait for the compactor's next cleanup.",
  ),
  "block-incomplete": rule(
    500,
    "internal",
    "A block's directory has no index, so it cannot be uploaded. The message names it; move it away if no process is writing it.",
  ),
  "prometheus-unavailable": rule(
    503,
    "unavailable",
    "The sidecar cannot fetch the external labels of its Prometheus, and uploads no blocks without them. The message has the address and the reason; the sidecar keeps retrying. A query that needs its samples fails with the same error, unless it has partial_response=true.",
  ),
  "sidecar-unavailable": rule(
    503,
    "unavailable",
    "A sidecar whose external labels may match the query is down or too slow; the message names it. Restart it, query with partial_response=true, or forget it on /sidecar/ring if it is permanently gone.",
  ),
  "sidecar-duplicate": rule(
    503,
    "unavailable",
    "Another Prometheus of the tenant has the same external labels, so this sidecar uploads nothing and is not queried. Give each Prometheus its own.",
  ),
};
