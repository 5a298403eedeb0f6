import { Counter, Gauge, Histogram, type Registry, Summary } from "prom-client";
import { FastHistogram } from "../http/fast-histogram.ts";
import type { IngesterInstanceLimits } from "./options.ts";

/** What `collect` of the gauges reads when a scrape comes. */
export interface IngesterGauges {
  readonly tenants: number;
  /** Goes through all heads, in time slices. */
  readonly heads: () => Promise<HeadGauges>;
  readonly inflightPushRequests: number;
  readonly inflightPushBytes: number;
  readonly samplesPerSecond: number;
  readonly instanceLimits: IngesterInstanceLimits;
}

export interface HeadGauges {
  readonly series: number;
  readonly symbolTableBytes: number;
  readonly headMemoryBytes: number;
  readonly minTimeMs: number | undefined;
  readonly maxTimeMs: number | undefined;
  readonly pendingChunkBytes: number;
}

export type IngesterMetrics = ReturnType<typeof ingesterMetrics>;

/** Mimir's names (reference: its dashboards), so that its dashboards and alerts work here unchanged. */
export function ingesterMetrics(registry: Registry, gauges: () => IngesterGauges) {
  return {
    ...samplesMetrics([registry]),
    ...queryMetrics(registry),
    ...tsdbMetrics([registry]),
    ...limitMetrics([registry], gauges),
    gauges: gaugeMetrics([registry], gauges),
  };
}

export type ShippingMetrics = ReturnType<typeof shippingMetrics>;

/** `oldestUnshippedMs`: when the oldest block was made that the bucket does not have; undefined: it has all. */
export function shippingMetrics(registry: Registry, oldestUnshippedMs: () => number | undefined) {
  const registers = [registry];
  return {
    uploads: new Counter({
      name: "cortex_ingester_shipper_uploads_total",
      help: "Blocks uploaded.",
      registers,
    }),
    uploadFailures: new Counter({
      name: "cortex_ingester_shipper_upload_failures_total",
      help: "Block uploads that failed; they are retried.",
      registers,
    }),
    lastUploadSeconds: new Gauge({
      name: "cortex_ingester_shipper_last_successful_upload_timestamp_seconds",
      help: "Unix timestamp of the last successful block upload.",
      registers,
    }),
    oldestUnshipped: new Gauge({
      name: "cortex_ingester_oldest_unshipped_block_timestamp_seconds",
      help: "Unix timestamp at which the oldest block not yet uploaded was created; 0 if all are uploaded.",
      registers,
      collect() {
        this.set((oldestUnshippedMs() ?? 0) / 1000);
      },
    }),
  };
}

function samplesMetrics(registers: Registry[]) {
  const user = ["user"] as const;
  return {
    ingestedSamples: new Counter({
      name: "cortex_ingester_ingested_samples_total",
      help: "Samples appended to the head.",
      labelNames: user,
      registers,
    }),
    ingestedSamplesFailures: new Counter({
      name: "cortex_ingester_ingested_samples_failures_total",
      help: "Samples rejected by the head.",
      labelNames: user,
      registers,
    }),
    seriesCreated: new Counter({
      name: "cortex_ingester_memory_series_created_total",
      help: "Series created in the head.",
      labelNames: user,
      registers,
    }),
    seriesRemoved: new Counter({
      name: "cortex_ingester_memory_series_removed_total",
      help: "Series removed from the head.",
      labelNames: user,
      registers,
    }),
    outOfOrderSamples: new Counter({
      name: "cortex_ingester_tsdb_out_of_order_samples_appended_total",
      help: "Out-of-order samples appended to the out-of-order buffer.",
      labelNames: user,
      registers,
    }),
    activeSeries: new Gauge({
      name: "cortex_ingester_active_series",
      help: "Series with a sample within the active series idle timeout.",
      labelNames: user,
      registers,
    }),
    activeHistogramSeries: new Gauge({
      name: "cortex_ingester_active_native_histogram_series",
      help: "Active series whose last sample is a native histogram.",
      labelNames: user,
      registers,
    }),
    activeHistogramBuckets: new Gauge({
      name: "cortex_ingester_active_native_histogram_buckets",
      help: "Buckets of the active native histogram series.",
      labelNames: user,
      registers,
    }),
  };
}

function queryMetrics(registry: Registry) {
  const registers = [registry];
  return {
    queries: new Counter({
      name: "cortex_ingester_queries_total",
      help: "Selects and label queries served.",
      registers,
    }),
    queriedSeries: new FastHistogram(
      {
        name: "cortex_ingester_queried_series",
        help: "Series per select.",
        labelNames: [],
        bounds: [10, 80, 640, 5120, 40960, 327680, 2621440],
      },
      registry,
    ).series({}),
  };
}

function tsdbMetrics(registers: Registry[]) {
  return {
    checkpointCreations: new Counter({
      name: "cortex_ingester_tsdb_checkpoint_creations_total",
      help: "WAL checkpoints started.",
      registers,
    }),
    checkpointCreationsFailed: new Counter({
      name: "cortex_ingester_tsdb_checkpoint_creations_failed_total",
      help: "WAL checkpoints that failed; the WAL is not truncated until one succeeds.",
      registers,
    }),
    compactions: new Counter({
      name: "cortex_ingester_tsdb_compactions_total",
      help: "Head compactions started.",
      registers,
    }),
    verificationFailures: new Counter({
      name: "muninn_ingester_block_verification_failures_total",
      help: "Blocks from a head compaction that failed verification. The block is discarded and the head keeps the samples.",
      registers,
    }),
    earlyCompactions: new Counter({
      name: "muninn_ingester_early_compactions_total",
      help: "Head compactions ahead of their time, because memory was short.",
      registers,
    }),
    compactionsFailed: new Counter({
      name: "cortex_ingester_tsdb_compactions_failed_total",
      help: "Head compactions that failed; the samples stay in the head and the compaction is retried.",
      registers,
    }),
    compactionSeconds: new Histogram({
      name: "cortex_ingester_tsdb_compaction_duration_seconds",
      help: "Time spent compacting the head into local blocks.",
      buckets: [0.1, 0.5, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512],
      registers,
    }),
    headTruncations: new Counter({
      name: "cortex_ingester_tsdb_head_truncations_total",
      help: "Head truncations started.",
      registers,
    }),
    headTruncationsFailed: new Counter({
      name: "cortex_ingester_tsdb_head_truncations_failed_total",
      help: "Head truncations that failed.",
      registers,
    }),
    headGcSeconds: new Summary({
      name: "cortex_ingester_tsdb_head_gc_duration_seconds",
      help: "Time spent truncating the head.",
      registers,
    }),
    idleChunksClosed: new Counter({
      name: "muninn_ingester_idle_chunks_closed_total",
      help: "Open chunks closed because their series had no samples for -blocks-storage.tsdb.head-compaction-idle-timeout.",
      registers,
    }),
    openSeconds: new Counter({
      name: "cortex_ingester_tsdb_open_duration_seconds_total",
      help: "Time spent opening heads and replaying the WAL.",
      registers,
    }),
  };
}

function limitMetrics(registers: Registry[], gauges: () => IngesterGauges) {
  return {
    instanceLimits: new Gauge({
      name: "cortex_ingester_instance_limits",
      help: "Instance limits of this ingester; 0 means unlimited.",
      labelNames: ["limit"] as const,
      registers,
      collect() {
        const { instanceLimits: limits } = gauges();
        this.set({ limit: "max_ingestion_rate" }, limits.maxIngestionRate);
        this.set({ limit: "max_tenants" }, limits.maxTenants);
        this.set({ limit: "max_series" }, limits.maxSeries);
        this.set({ limit: "max_inflight_push_requests" }, limits.maxInflightPushRequests);
        this.set(
          { limit: "max_inflight_push_requests_bytes" },
          limits.maxInflightPushRequestsBytes,
        );
      },
    }),
    instanceRejected: new Counter({
      name: "cortex_ingester_instance_rejected_requests_total",
      help: "Requests rejected by an instance limit.",
      labelNames: ["reason"] as const,
      registers,
    }),
  };
}

function gaugeMetrics(registers: Registry[], read: () => IngesterGauges): Gauge[] {
  // The gauges of one scrape share one pass over the heads.
  let pass: Promise<HeadGauges> | undefined;
  const heads = (gauges: IngesterGauges): Promise<HeadGauges> =>
    (pass ??= gauges.heads().finally(() => (pass = undefined)));
  const gauge = (
    name: string,
    help: string,
    value: (gauges: IngesterGauges) => number | Promise<number>,
  ): Gauge =>
    new Gauge({
      name,
      help,
      registers,
      async collect() {
        this.set(await value(read()));
      },
    });
  const seconds = (timeMs: number | undefined): number =>
    timeMs === undefined ? 0 : timeMs / 1000;
  return [
    gauge("cortex_ingester_memory_users", "Tenants with an open head.", (g) => g.tenants),
    gauge(
      "cortex_ingester_memory_series",
      "Series in all heads.",
      async (g) => (await heads(g)).series,
    ),
    gauge(
      "cortex_ingester_tsdb_symbol_table_size_bytes",
      "Bytes of label names and values in all heads.",
      async (g) => (await heads(g)).symbolTableBytes,
    ),
    gauge(
      "cortex_ingester_tsdb_head_min_timestamp_seconds",
      "Oldest sample time of all heads.",
      async (g) => seconds((await heads(g)).minTimeMs),
    ),
    gauge(
      "cortex_ingester_tsdb_head_max_timestamp_seconds",
      "Newest sample time of all heads.",
      async (g) => seconds((await heads(g)).maxTimeMs),
    ),
    gauge(
      "cortex_ingester_inflight_push_requests",
      "In-flight push requests, waiting for the WAL.",
      (g) => g.inflightPushRequests,
    ),
    gauge(
      "cortex_ingester_inflight_push_requests_bytes",
      "Bytes of in-flight push requests, waiting for the WAL.",
      (g) => g.inflightPushBytes,
    ),
    gauge(
      "cortex_ingester_ingestion_rate_samples_per_second",
      "Samples per second ingested by this ingester (moving average).",
      (g) => g.samplesPerSecond,
    ),
    gauge(
      "muninn_ingester_head_memory_bytes",
      "WebAssembly memory that all heads have allocated.",
      async (g) => (await heads(g)).headMemoryBytes,
    ),
    gauge(
      "muninn_ingester_pending_chunk_bytes",
      "Closed chunks waiting to be written to a head-chunk file.",
      async (g) => (await heads(g)).pendingChunkBytes,
    ),
  ];
}
