import { Counter, Gauge, type Registry } from "prom-client";

export type RepairMetrics = ReturnType<typeof repairMetrics>;

export function repairMetrics(registry: Registry) {
  const registers = [registry];
  return {
    peersBehind: new Gauge({
      name: "muninn_ingester_repair_pending_peers",
      help: "Peers that this ingester still has to catch up with.",
      registers,
    }),
    progress: new Gauge({
      name: "muninn_ingester_repair_progress_ratio",
      help: "Progress of the current catch-up; 1 when none is running.",
      registers,
    }),
    lastSuccess: new Gauge({
      name: "muninn_ingester_repair_last_success_timestamp_seconds",
      help: "Unix timestamp of the last comparison that ended with no peer left to catch up with.",
      registers,
    }),
    restartSafe: new Gauge({
      name: "muninn_ingester_repair_restart_safe",
      help: "1 if the ring, as this ingester sees it, allows the restart of one ingester.",
      registers,
    }),
    receivedBytes: new Counter({
      name: "muninn_ingester_repair_received_bytes_total",
      help: "Bytes of series received from peers for comparison.",
      registers,
    }),
    samples: new Counter({
      name: "muninn_ingester_repair_samples_total",
      help: "Missing samples copied from peers.",
      registers,
    }),
    blocks: new Counter({
      name: "muninn_ingester_repair_blocks_total",
      help: "Blocks written from copied samples.",
      registers,
    }),
    failures: new Counter({
      name: "muninn_ingester_repair_failures_total",
      help: "Comparisons that failed and will be repeated.",
      registers,
    }),
  };
}
