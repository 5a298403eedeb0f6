/** Distributor, ingester and head: how samples come in and where they stay. */
import { bool, choice, duration, float, int, list, path, size } from "../../base/options/option.ts";

export const distributorOptions = {
  maxRecvMsgSizeBytes: size({
    yaml: "distributor.max_recv_msg_size",
    default: "100MiB",
    min: 1,
    doc: "Maximum body size of a push, both before and after decompression. Capped at 1GiB.",
  }),
  maxOtlpRequestSizeBytes: size({
    yaml: "distributor.max_otlp_request_size",
    default: "100MiB",
    min: 1,
    doc: "Maximum body size of an OTLP request, both before and after decompression. Capped at 1GiB. Its translation must fit `max_recv_msg_size`.",
  }),
  otlpDeltaStateSizeBytes: size({
    yaml: "distributor.otlp_delta_state_size",
    default: "128MiB",
    min: 2 ** 20,
    noEffect: "deltas are stored as they are sent, so the distributor keeps no totals",
    doc: "Memory for the totals of OTLP delta streams.",
  }),
  remoteTimeoutMs: duration({
    yaml: "distributor.remote_timeout",
    default: "2s",
    min: 1,
    doc: "How long an ingester may take to store a push. After that the sender gets 500 and retries, which is harmless if the samples were stored after all.",
  }),
  haTracker: {
    enable: bool({
      yaml: "distributor.ha_tracker.enable_ha_tracker",
      flag: "distributor.ha-tracker.enable",
      default: true,
      scope: "cluster",
      doc: "Enable the HA tracker, which deduplicates Prometheus HA pairs for tenants with `accept_ha_samples`. Without it every series keeps its replica label. Mimir's default is false.",
    }),
  },
  instanceLimits: {
    maxIngestionRate: float({
      yaml: "distributor.instance_limits.max_ingestion_rate",
      default: 0,
      doc: "Maximum samples per second that this distributor accepts, across all tenants. 0 means no limit. The runtime file can change it.",
    }),
    maxInflightPushRequests: int({
      yaml: "distributor.instance_limits.max_inflight_push_requests",
      default: 2000,
      doc: "Maximum in-flight push requests in this distributor. 0 means no limit. The runtime file can change it.",
    }),
    maxInflightPushRequestsBytes: size({
      yaml: "distributor.instance_limits.max_inflight_push_requests_bytes",
      default: "0",
      doc: "Maximum bytes of in-flight push requests in this distributor. 0 means no limit. The runtime file can change it.",
    }),
  },
};

export const ingesterOptions = {
  ignoreSeriesLimitForMetricNames: list({
    yaml: "ingester.ignore_series_limit_for_metric_names",
    default: [],
    doc: "Metric names to which `max_global_series_per_metric` does not apply.",
  }),
  metadataRetainPeriodMs: duration({
    yaml: "ingester.metadata_retain_period",
    default: "10m",
    doc: "How long metric metadata is kept after it was last pushed. Senders and distributors refresh it about once a minute, so keep it at several minutes. 0 means for ever.",
  }),
  maxMetadataSizeBytes: size({
    yaml: "ingester.max_metadata_size",
    default: "256MiB",
    doc: "Memory for the metric metadata of all tenants; new entries beyond it are rejected. 0 means no limit. With less than 8 GiB of memory, the default shrinks in proportion.",
  }),
  maxExemplarsSizeBytes: size({
    yaml: "ingester.max_exemplars_size",
    default: "256MiB",
    doc: "Memory for the exemplars of all tenants; beyond it, the tenant that has most loses its oldest. 0 means no limit. With less than 8 GiB of memory, the default shrinks in proportion.",
  }),
  instanceLimits: {
    maxIngestionRate: float({
      yaml: "ingester.instance_limits.max_ingestion_rate",
      default: 0,
      doc: "Maximum samples per second that this ingester accepts, across all tenants. 0 means no limit. The runtime file can change it.",
    }),
    maxTenants: int({
      yaml: "ingester.instance_limits.max_tenants",
      default: 0,
      doc: "Maximum number of tenants with an open head in this ingester; pushes of further tenants are rejected, and those already on disk always open. 0 means as many as fit into the memory and the address space (about 12,000 on x86-64 Linux). The runtime file can change it.",
    }),
    maxSeries: int({
      yaml: "ingester.instance_limits.max_series",
      default: 0,
      doc: "Maximum in-memory series in this ingester, across all tenants. 0 means no limit. The runtime file can change it.",
    }),
    maxInflightPushRequests: int({
      yaml: "ingester.instance_limits.max_inflight_push_requests",
      default: 30_000,
      doc: "Maximum in-flight push requests in this ingester. 0 means no limit. The runtime file can change it.",
    }),
    maxInflightPushRequestsBytes: size({
      yaml: "ingester.instance_limits.max_inflight_push_requests_bytes",
      default: "0",
      doc: "Maximum bytes of in-flight push requests in this ingester. 0 means no limit. The runtime file can change it.",
    }),
  },
  repair: {
    enabled: bool({
      yaml: "ingester.repair.enabled",
      default: true,
      doc: "Copy from the other replicas the samples that this ingester missed or lost. An ingester serves its peers either way.",
    }),
    maxBytesPerSecond: size({
      yaml: "ingester.repair.max_bytes_per_second",
      default: "16MiB",
      doc: "Maximum bytes per second that replica repair reads from other ingesters. 0 means no limit.",
    }),
    intervalMs: duration({
      yaml: "ingester.repair.interval",
      default: "30m",
      doc: "How often the ingester compares recent samples with the other replicas, to find pushes that it missed while it was up. 0 compares only after a start, an outage or a loss.",
    }),
  },
  wal: {
    dir: path({
      yaml: "ingester.wal.dir",
      default: "",
      underDataDir: "wal",
      doc: "Directory of the write-ahead log, which all tenants share. If `blocks_storage.tsdb.dir` is set and `data_dir` is not, a new log goes into `~wal` in that directory, and stays there.",
    }),
    sync: choice(["auto", "none", "interval", "commit"], {
      yaml: "ingester.wal.sync",
      default: "commit",
      basic: true,
      doc: "When the WAL is fsynced. `commit`: before each acknowledgement, once for each group of pushes; a power cut loses nothing. `interval`: every `sync_interval`; a power cut that hits two replicas loses up to that interval of acknowledged samples. `none`: left to the operating system; a power cut typically loses up to 30 s. A process crash loses nothing with any of them. `auto` is the same as `commit`.",
    }),
    syncIntervalMs: duration({
      yaml: "ingester.wal.sync_interval",
      default: "1s",
      min: 1,
      doc: "Interval between WAL fsyncs with `sync: interval`.",
    }),
    onCorruption: choice(["fail", "quarantine"], {
      yaml: "ingester.wal.on_corruption",
      default: "fail",
      doc: "What to do at startup if the WAL is corrupt anywhere but at its end. `fail`: do not start, and report the location. `quarantine`: move the rest of the corrupt segment aside and continue without its samples.",
    }),
    segmentSizeBytes: size({
      yaml: "blocks_storage.tsdb.wal_segment_size_bytes",
      default: "128MiB",
      min: 1 << 20,
      max: 2 ** 30,
      doc: "Size at which the WAL starts a new segment. Smaller segments free disk space sooner after a checkpoint, at the cost of more files.",
    }),
  },
};

export const tsdbOptions = {
  shipIntervalMs: duration({
    yaml: "blocks_storage.tsdb.ship_interval",
    default: "1m",
    doc: "How often the ingester looks for blocks that are not in the bucket yet, and uploads them. 0 disables it.",
  }),
  shipConcurrency: int({
    yaml: "blocks_storage.tsdb.ship_concurrency",
    default: 10,
    min: 1,
    doc: "Maximum number of tenants whose blocks are uploaded concurrently.",
  }),
  flushBlocksOnShutdown: bool({
    yaml: "blocks_storage.tsdb.flush_blocks_on_shutdown",
    default: false,
    doc: "Flush all in-memory samples to blocks and upload them on shutdown. For machines without a persistent disk.",
  }),
  dir: path({
    yaml: "blocks_storage.tsdb.dir",
    default: "",
    underDataDir: "tsdb",
    doc: "Directory for the TSDB heads, with one subdirectory per tenant.",
  }),
  retentionPeriodMs: duration({
    yaml: "blocks_storage.tsdb.retention_period",
    default: "13h",
    basic: true,
    doc: "How long an ingester keeps its local copy of uploaded data. Older data is read from the bucket, whose retention is -compactor.blocks-retention-period.",
  }),
  closeIdleTsdbTimeoutMs: duration({
    yaml: "blocks_storage.tsdb.close_idle_tsdb_timeout",
    default: "13h",
    doc: "The head of a tenant with no writes for this long and no data left to retain is closed, freeing its memory. 0 disables it.",
  }),
  blockRangeMs: duration({
    yaml: "blocks_storage.tsdb.block_ranges_period",
    default: "2h",
    min: 60_000,
    acceptsListOfOne: true,
    aliases: ["ingester.max_chunk_age"],
    doc: "Time range of a block, aligned to the epoch. A chunk never spans two of them, so this is also the maximum age of an open chunk.",
  }),
  headCompactionIntervalMs: duration({
    yaml: "blocks_storage.tsdb.head_compaction_interval",
    default: "1m",
    min: 1,
    doc: "How often the ingester checks whether a head is due for compaction, and handles retention, checkpoints and idle tenants.",
  }),
  headChunkIdleTimeoutMs: duration({
    yaml: "blocks_storage.tsdb.head_compaction_idle_timeout",
    default: "1h",
    aliases: ["ingester.chunk_idle_period"],
    doc: "The open chunk of a series without new samples for this long is closed, freeing its memory. 0 disables it.",
  }),
  headChunksWriteBufferSizeBytes: size({
    yaml: "blocks_storage.tsdb.head_chunks_write_buffer_size_bytes",
    default: "4MiB",
    min: 1 << 16,
    max: 1 << 28,
    aliases: ["ingester.chunks_write_buffer_size"],
    doc: "Size of the write buffer for closed chunks, per tenant. A larger buffer means fewer, larger writes, at the cost of memory.",
  }),
};
