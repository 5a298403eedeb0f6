import { Counter, Gauge, type Registry } from "prom-client";

export type SidecarMetrics = ReturnType<typeof sidecarMetrics>;

/** Thanos' names: its dashboards and alerts for sidecars work. */
export function sidecarMetrics(registry: Registry) {
  const registers = [registry];
  return {
    prometheusUp: new Gauge({
      name: "thanos_sidecar_prometheus_up",
      help: "1: Prometheus has answered the last time it was asked.",
      registers,
    }),
    refused: new Gauge({
      name: "muninn_sidecar_refused",
      help: "1: another Prometheus has the same external labels, so this one is neither uploaded nor read.",
      registers,
    }),
    syncs: new Counter({
      name: "thanos_shipper_dir_syncs_total",
      help: "Looks for new blocks of Prometheus.",
      registers,
    }),
    syncFailures: new Counter({
      name: "thanos_shipper_dir_sync_failures_total",
      help: "Looks for new blocks that ended with a failure; what was left is uploaded later.",
      registers,
    }),
    uploads: new Counter({
      name: "thanos_shipper_uploads_total",
      help: "Blocks of Prometheus that were uploaded.",
      registers,
    }),
    uploadFailures: new Counter({
      name: "thanos_shipper_upload_failures_total",
      help: "Uploads of blocks of Prometheus that failed; they are tried again.",
      registers,
    }),
    lastUploadSeconds: new Gauge({
      name: "thanos_shipper_last_successful_upload_time",
      help: "When the last block of Prometheus was uploaded.",
      registers,
    }),
  };
}
