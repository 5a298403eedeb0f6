import { Counter, type Registry } from "prom-client";

export interface AppenderMetrics {
  readonly appends: Counter<"ingester">;
  readonly failures: Counter<"ingester">;
  readonly sentBytes: Counter;
  readonly retries: Counter;
  /** Series that an ingester did not know and got again with labels. */
  readonly seriesResent: Counter;
  readonly overtakenMarkers: Counter;
}

export function newAppenderMetrics(registry: Registry): AppenderMetrics {
  const registers = [registry];
  return {
    seriesResent: new Counter({
      name: "muninn_distributor_series_resent_total",
      help: "Series resent with labels because an ingester did not know them.",
      registers,
    }),
    overtakenMarkers: new Counter({
      name: "muninn_distributor_overtaken_stale_markers_total",
      help: "Stale markers left out because another sender had already continued their series.",
      registers,
    }),
    appends: new Counter({
      name: "cortex_distributor_ingester_appends_total",
      help: "Batches of rows sent to an ingester.",
      labelNames: ["ingester"],
      registers,
    }),
    failures: new Counter({
      name: "cortex_distributor_ingester_append_failures_total",
      help: "Batches of rows that failed to be appended to an ingester.",
      labelNames: ["ingester"],
      registers,
    }),
    sentBytes: new Counter({
      name: "muninn_distributor_replica_bytes_total",
      help: "Bytes of the push frames sent to ingesters, all replicas together.",
      registers,
    }),
    retries: new Counter({
      name: "muninn_distributor_replication_retries_total",
      help: "Pushes retried within their timeout because the first attempt missed the write quorum.",
      registers,
    }),
  };
}
