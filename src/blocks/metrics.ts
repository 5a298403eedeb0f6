import { Counter, Gauge, Histogram, type Registry } from "prom-client";

/** What a process knows of the buckets' indexes, under Mimir's names. */
export interface BucketIndexMetrics {
  readonly loads: Counter;
  readonly failures: Counter;
  readonly durationSeconds: Histogram;
}

export function newBucketIndexMetrics(
  registry: Registry,
  loadedCount: () => number,
): BucketIndexMetrics {
  const registers = [registry];
  new Gauge({
    name: "cortex_bucket_index_loaded",
    help: "Bucket indexes loaded in memory, one per recently queried tenant.",
    registers,
    collect() {
      this.set(loadedCount());
    },
  });
  return {
    loads: new Counter({
      name: "cortex_bucket_index_loads_total",
      help: "Bucket index loads started.",
      registers,
    }),
    failures: new Counter({
      name: "cortex_bucket_index_load_failures_total",
      help: "Bucket index loads that failed or found a corrupt or stale index.",
      registers,
    }),
    durationSeconds: new Histogram({
      name: "cortex_bucket_index_load_duration_seconds",
      help: "Time (in seconds) spent loading a bucket index.",
      buckets: [0.01, 0.02, 0.05, 0.1, 0.2, 0.3, 0.5, 1, 2, 5, 10, 60],
      registers,
    }),
  };
}
