import { type ErrorRule, rule } from "./rule.ts";

/** Errors of the write path. */
export const WRITE_ERROR_RULES: Readonly<Record<string, ErrorRule>> = {
  // Pushes. The messages carry Mimir's ids (`err-mimir-…`); status and Retry-After depend on the tenant's settings.
  "push-invalid": rule(
    400,
    "bad_data",
    "Part of a push failed validation; the valid samples are stored. The message names the first error of each kind. Retrying does not help.",
    "debug",
  ),
  "otlp-malformed": rule(
    400,
    "bad_data",
    "An OTLP body is not valid gzip, zstd, lz4, protobuf or JSON; the message says what is wrong and where. Nothing from it is stored.",
    "debug",
  ),
  "otlp-too-large": rule(
    413,
    "too_large_entry",
    "An OTLP request exceeds a size limit after decompression or translation; the message names the flag. Nothing from it is stored. Send smaller batches.",
  ),
  "too-few-replicas": rule(
    500,
    "unavailable",
    "Fewer ingesters than the write quorum are available, so the push is not acknowledged. The message names the unhealthy ones; see `/ingester/ring`. Prometheus retries automatically.",
  ),
  "push-rate-limited": rule(
    429,
    "too_many_requests",
    "The tenant exceeded a rate limit; nothing from the request is stored. Retry after the time in Retry-After.",
  ),
  "push-standby-ahead": rule(
    503,
    "unavailable",
    "The elected replica of an HA pair is delivering a backlog, and the other replica is ahead of it; nothing from the request is stored. It ends when the elected one has caught up or falls silent. Prometheus retries automatically.",
    "debug",
  ),
  "push-instance-limit": rule(
    500,
    "unavailable",
    "The process reached an instance limit; nothing from the request is stored. Retry, add processes, or raise the limit named in the message.",
    "debug",
  ),
  "push-failed": rule(
    500,
    "unavailable",
    "Samples could not be stored. Retrying is safe: samples that were already stored are deduplicated.",
  ),

  // Ingester: responses to a push, so clients see them through `push-failed`.
  "ingester-max-inflight-push-requests": rule(
    500,
    "unavailable",
    "The ingester reached its limit of in-flight pushes, `-ingester.instance-limits.max-inflight-push-requests`: the disk is too slow.",
    "debug",
  ),
  "ingester-max-inflight-push-requests-bytes": rule(
    500,
    "unavailable",
    "The ingester reached its limit of in-flight push bytes, `-ingester.instance-limits.max-inflight-push-requests-bytes`: the disk is too slow.",
    "debug",
  ),
  "ingester-max-ingestion-rate": rule(
    500,
    "unavailable",
    "The ingester reached its limit of samples per second, `-ingester.instance-limits.max-ingestion-rate`.",
    "debug",
  ),
  "ingester-timeout": rule(
    500,
    "unavailable",
    "An ingester did not respond to a push within `-distributor.remote-timeout`. Retrying is safe: samples that were already stored are deduplicated.",
  ),
  "ingester-max-tenants": rule(
    500,
    "unavailable",
    "The ingester reached `-ingester.instance-limits.max-tenants`, or its process has no room for another tenant.",
    "debug",
  ),
  "push-too-large": rule(
    413,
    "too_large_entry",
    "Decoding the push takes more than a quarter of the process's memory, or more than lasting data has left for ten minutes, and nothing from it is stored. Or the labels of one series exceed the buffer of the write-ahead log, and the other series are stored. Remote write gets 400.",
  ),
  "tenant-deleted": rule(
    409,
    "bad_data",
    "The tenant is being deleted. It accepts samples again `-compactor.tenant-cleanup-delay` after its last block is gone.",
  ),
  "memory-full": rule(
    503,
    "unavailable",
    "The process has no memory for a new tenant, for more of this one, or to decode a large push. A push gets 400 if only new series are refused and none can be freed. Add memory or ingesters, or send fewer series.",
    "debug",
  ),
  "head-full": rule(
    500,
    "unavailable",
    "A tenant's head reached the 3.5 GiB limit on this ingester. Pushes resume after the next head compaction (POST /ingester/flush). Lower the tenant's series limit or add ingesters.",
  ),
  "malformed-batch": rule(
    500,
    "internal",
    "A batch of rows, exemplars or metadata from another member is inconsistent: a bug or a version mismatch.",
  ),
  "push-frame-malformed": rule(
    400,
    "bad_data",
    "An ingester received an invalid or truncated push frame (docs/internals/formats/push-frame.md); the message says what is wrong and where. Nothing from it is stored.",
  ),
  "wal-blocked": rule(
    503,
    "unavailable",
    "Writes to the WAL fail, usually because the disk is full. No acknowledged sample is lost; writing resumes automatically once there is space.",
  ),
  "wal-overloaded": rule(
    503,
    "unavailable",
    "The WAL write queue is full: the disk is too slow for the ingestion rate.",
    "warn",
  ),
  "wal-closed": rule(
    503,
    "unavailable",
    "The WAL is closed because the process is shutting down.",
    "debug",
  ),
  "head-chunks-blocked": rule(
    503,
    "unavailable",
    "Writes to a tenant's head-chunk file fail. The chunks stay in memory and in the WAL; the write is retried.",
  ),
  "head-chunks-overloaded": rule(
    503,
    "unavailable",
    "The head-chunk write queue is full: the disk is full or too slow.",
  ),
  "head-chunks-sync-failed": rule(
    500,
    "internal",
    "A chunk file could not be synced, so its state is unknown. Restart: its samples are in the write-ahead log.",
  ),
};
