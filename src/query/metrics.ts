import { Counter, Gauge, type Registry } from "prom-client";
import type { QueryGate } from "../base/query-gate.ts";
import { FastHistogram } from "../http/fast-histogram.ts";
import { tenantLabels } from "./tenant-labels.ts";
import { shownTenant } from "./tenants.ts";

/** Metrics of the query queue, in the querier or the scheduler. */
export type QueryQueueMetrics = ReturnType<typeof newQueueMetrics>;

const BY_REGISTRY = new WeakMap<Registry, QueryQueueMetrics>();

/** A query frontend with a ruler has both queues, and they share the metrics. */
export function queryQueueMetrics(registry: Registry): QueryQueueMetrics {
  const metrics = BY_REGISTRY.get(registry) ?? newQueueMetrics(registry);
  BY_REGISTRY.set(registry, metrics);
  return metrics;
}

function newQueueMetrics(registry: Registry) {
  const registers = [registry];
  const tenants = tenantLabels(registry);
  const gates = new Set<QueryGate>();
  new Gauge({
    name: "cortex_query_frontend_queue_length",
    help: "Queries waiting in the queue.",
    labelNames: ["user"],
    registers,
    collect() {
      this.reset();
      for (const gate of gates) {
        for (const [tenant, waiting] of gate.waitingByTenant()) {
          this.inc({ user: shownTenant(tenant) }, waiting);
        }
      }
    },
  });
  return {
    /** Gates counted in the queue length; parent queries have their own. */
    gates,
    queueDuration: tenants.histogram(
      new FastHistogram(
        {
          name: "cortex_query_frontend_queue_duration_seconds",
          help: "Time (in seconds) that queries spent in the queue.",
          labelNames: ["user"],
          bounds: DURATION_BUCKETS,
        },
        registry,
      ),
    ),
    discarded: tenants.counter(
      new Counter({
        name: "cortex_query_frontend_discarded_requests_total",
        help: "Queries rejected because the queue was full.",
        labelNames: ["user"],
        registers,
      }),
    ),
  };
}

export const DURATION_BUCKETS = [
  0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100,
];
