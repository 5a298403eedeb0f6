import { Counter, Gauge, Histogram, type Registry } from "prom-client";

/** Of all buckets of a process. `component` says who uses one: "store-gateway". */
export type BucketMetrics = ReturnType<typeof bucketMetrics>;

export function bucketMetrics(registry: Registry) {
  const registers = [registry];
  const labelNames = ["component", "operation"] as const;
  return {
    operations: new Counter({
      name: "thanos_objstore_bucket_operations_total",
      help: "Operations on object storage.",
      labelNames,
      registers,
    }),
    failures: new Counter({
      name: "thanos_objstore_bucket_operation_failures_total",
      help: "Operations on object storage that failed after all retries; a missing object does not count.",
      labelNames,
      registers,
    }),
    seconds: new Histogram({
      name: "thanos_objstore_bucket_operation_duration_seconds",
      help: "Time spent on successful object storage operations, including reading the body and retries.",
      labelNames,
      buckets: [0.001, 0.01, 0.1, 0.3, 0.6, 1, 3, 6, 9, 20, 30, 60, 90, 120],
      registers,
    }),
    fetchedBytes: new Counter({
      name: "thanos_objstore_bucket_operation_fetched_bytes_total",
      help: "Bytes read from object storage.",
      labelNames,
      registers,
    }),
    transferredBytes: new Histogram({
      name: "thanos_objstore_bucket_operation_transferred_bytes",
      help: "Bytes that one operation on object storage read or wrote.",
      labelNames,
      buckets: Array.from({ length: 8 }, (_, power) => 2 ** (14 + 2 * power)),
      registers,
    }),
    lastUploadSeconds: new Gauge({
      name: "thanos_objstore_bucket_last_successful_upload_time",
      help: "Unix timestamp of the last successful upload; 0 before the first one.",
      labelNames: ["component"] as const,
      registers,
    }),
  };
}
