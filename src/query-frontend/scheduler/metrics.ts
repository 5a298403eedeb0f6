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
    help: "How many more queriers were asked for an answer because the first had failed.",
    buckets: [0, 1, 2],
    registers: [registry],
  });
}

export function querierCallMetrics(registry: Registry): CallMetrics {
  return new CallMetrics(registry, {
    name: "muninn_querier_client_request_duration_seconds",
    help: "Time (in seconds) that calls to queriers took, by what came of them: 2xx, 4xx, 5xx, cancel, or error when there was no answer.",
  });
}
