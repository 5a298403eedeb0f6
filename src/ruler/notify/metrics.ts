import { Counter, Gauge, type Registry, Summary } from "prom-client";

export interface NotifierMetrics {
  readonly sent: Counter<"user" | "alertmanager">;
  readonly errors: Counter<"user" | "alertmanager">;
  readonly dropped: Counter<"user">;
  readonly latencySeconds: Summary<"user">;
  readonly queueLength: Gauge<"user">;
  readonly queueCapacity: Gauge<"user">;
  readonly discovered: Gauge<"user">;
}

export function newNotifierMetrics(registry: Registry): NotifierMetrics {
  const registers = [registry];
  return {
    sent: new Counter({
      name: "cortex_prometheus_notifications_sent_total",
      help: "Alerts in requests to an Alertmanager, including failed requests and retries.",
      labelNames: ["user", "alertmanager"],
      registers,
    }),
    errors: new Counter({
      name: "cortex_prometheus_notifications_errors_total",
      help: "Alerts in requests to an Alertmanager that failed.",
      labelNames: ["user", "alertmanager"],
      registers,
    }),
    dropped: new Counter({
      name: "cortex_prometheus_notifications_dropped_total",
      help: "Alerts that an Alertmanager rejected, or never got because its queue was full, they expired or the ruler stopped.",
      labelNames: ["user"],
      registers,
    }),
    latencySeconds: new Summary({
      name: "cortex_prometheus_notifications_latency_seconds",
      help: "Time (in seconds) spent on requests to Alertmanagers.",
      labelNames: ["user"],
      percentiles: [0.5, 0.9, 0.99],
      maxAgeSeconds: 600,
      ageBuckets: 2,
      registers,
    }),
    queueLength: new Gauge({
      name: "cortex_prometheus_notifications_queue_length",
      help: "Alerts in the longest of the tenant's queues, of which there is one per Alertmanager.",
      labelNames: ["user"],
      registers,
    }),
    queueCapacity: new Gauge({
      name: "cortex_prometheus_notifications_queue_capacity",
      help: "Alerts that the queue of one Alertmanager can hold.",
      labelNames: ["user"],
      registers,
    }),
    discovered: new Gauge({
      name: "cortex_prometheus_notifications_alertmanagers_discovered",
      help: "Alertmanagers that the tenant's alerts are sent to.",
      labelNames: ["user"],
      registers,
    }),
  };
}
