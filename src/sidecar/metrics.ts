import { Counter, Gauge, type Registry } from "prom-client";

export type SidecarMetrics = ReturnType<typeof sidecarMetrics>;

/** Thanos' names: its dashboards and alerts for sidecars work. */
export function sidecarMetrics(registry: Registry) {
  const registers = [registry];
  return {
    prometheusUp: new Gauge({
      name: "thanos_sidecar_prometheus_up",
      help: "1 if the last request to Prometheus succeeded.",
      registers,
    }),
    refused: new Gauge({
      name: "muninn_sidecar_refused",
      help: "1 if another Prometheus has the same external labels, so this one is neither uploaded nor read.",
      registers,
    }),
    syncs: new Counter({
      name: "thanos_shipper_dir_syncs_total",
      help: "Scans for new Prometheus blocks.",
      registers,
    }),
    syncFailures: new Counter({
      name: "thanos_shipper_dir_sync_failures_total",
      help: "Scans for new blocks that failed; the remaining blocks are uploaded later.",
      registers,
    }),
    uploads: new Counter({
      name: "thanos_shipper_uploads_total",
      help: "Blocks of Prometheus that were uploaded.",
      registers,
    }),
    uploadFailures: new Counter({
      name: "thanos_shipper_upload_failures_total",
      help: "Uploads of blocks of Prometheus that failed; they are retried.",
      registers,
    }),
    lastUploadSeconds: new Gauge({
      name: "thanos_shipper_last_successful_upload_time",
      help: "Unix timestamp of the last successful upload of a Prometheus block.",
      registers,
    }),
  };
}
