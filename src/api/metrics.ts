import { Counter, Histogram, type Registry } from "prom-client";
import { DURATION_BUCKETS } from "../query/metrics.ts";
import { tenantLabels } from "../query/tenant-labels.ts";

export type QueryApiMetrics = ReturnType<typeof queryApiMetrics>;

export function queryApiMetrics(registry: Registry) {
  const registers = [registry];
  const tenants = tenantLabels(registry);
  return {
    tenants,
    requestDuration: new Histogram({
      name: "cortex_querier_request_duration_seconds",
      help: "Time (in seconds) spent serving query API requests.",
      labelNames: ["method", "route", "status_code", "ws"],
      buckets: DURATION_BUCKETS,
      registers,
    }),
    queries: tenants.counter(
      new Counter({
        name: "cortex_query_frontend_queries_total",
        help: "Query API requests, by operation and tenant.",
        labelNames: ["op", "user"],
        registers,
      }),
    ),
    rejected: new Counter({
      name: "cortex_querier_queries_rejected_total",
      help: "Queries rejected by a limit.",
      labelNames: ["reason"],
      registers,
    }),
    blocked: tenants.counter(
      new Counter({
        name: "cortex_query_frontend_rejected_queries_total",
        help: "Queries rejected by blocked_queries.",
        labelNames: ["user", "reason"],
        registers,
      }),
    ),
  };
}
