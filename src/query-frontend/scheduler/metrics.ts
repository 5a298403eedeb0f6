import { Histogram, type Registry } from "prom-client";
import { queryQueueMetrics } from "../../query/metrics.ts";
import { CallMetrics } from "../../rpc/metrics.ts";

export type SchedulerMetrics = ReturnType<typeof schedulerMetrics>;

export function schedulerMetrics(registry: Registry) {
  return {
    ...queryQueueMetrics(registry),
    retries: querierRetries(registry),
  };
}

export function querierRetries(registry: Registry): Histogram {
  return new Histogram({
    name: "cortex_query_frontend_retries",
    help: "Retries on another querier per request.",
    buckets: [0, 1, 2],
    registers: [registry],
  });
}

export function querierCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "muninn_querier_client_request_duration_seconds",
    help: "Time (in seconds) spent in calls to queriers, by outcome: 2xx, 4xx, 5xx, cancel, or error (no response).",
  });
}
