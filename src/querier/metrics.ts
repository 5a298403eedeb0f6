import { Counter, Gauge, Histogram, type Registry } from "prom-client";
import type { QueryGate } from "../base/query-gate.ts";
import { FastHistogram } from "../http/fast-histogram.ts";
import { DURATION_BUCKETS, queryQueueMetrics } from "../query/metrics.ts";
import type { QueryStats } from "../query/stats.ts";
import { type TenantCounter, tenantLabels } from "../query/tenant-labels.ts";
import type { QueryThreads } from "./query-threads.ts";

export type QuerierMetrics = ReturnType<typeof querierMetrics>;

export function querierMetrics(
  registry: Registry,
  { gate, threads }: { readonly gate: QueryGate; readonly threads: QueryThreads },
) {
  const registers = [registry];
  registerGauges(registry, gate, threads);
  const tenants = tenantLabels(registry);
  const perUser = (name: string, help: string): TenantCounter =>
    tenants.counter(new Counter({ name, help, labelNames: ["user"], registers }));
  const stages = new FastHistogram(
    {
      name: "muninn_querier_stage_duration_seconds",
      help: "Time (in seconds) that queries spent in each stage: queue, fetch, evaluation.",
      labelNames: ["stage"],
      bounds: DURATION_BUCKETS,
    },
    registry,
  );
  return {
    tenants,
    ...queryQueueMetrics(registry),
    stageDuration: {
      queue: stages.series({ stage: "queue" }),
      fetch: stages.series({ stage: "fetch" }),
      evaluation: stages.series({ stage: "evaluation" }),
    },
    preparedQueries: new Counter({
      name: "muninn_querier_prepared_queries_total",
      help: "Queries that ran as prepared programs over the head of this process, without rules.",
      registers,
    }),
    querySeconds: tenants.counter(
      new Counter({
        name: "cortex_query_seconds_total",
        help: "Time (in seconds) spent fetching and evaluating queries.",
        labelNames: ["sharded", "user"],
        registers,
      }),
    ),
    fetchedSeries: perUser("cortex_query_fetched_series_total", "Series fetched by queries."),
    fetchedChunks: perUser("cortex_query_fetched_chunks_total", "Chunks fetched by queries."),
    fetchedChunkBytes: perUser(
      "cortex_query_fetched_chunk_bytes_total",
      "Bytes of chunks fetched by queries.",
    ),
    samplesProcessed: perUser(
      "cortex_query_samples_processed_total",
      "Samples read by the evaluation of queries.",
    ),
  };
}

export function countQuery(
  metrics: QuerierMetrics,
  tenant: string,
  stats: QueryStats,
  isSharded: boolean,
): void {
  const user = { user: tenant };
  metrics.tenants.noteFetched(tenant, stats.fetchedSeries);
  metrics.fetchedSeries.inc(user, stats.fetchedSeries);
  metrics.fetchedChunks.inc(user, stats.fetchedChunks);
  metrics.fetchedChunkBytes.inc(user, stats.fetchedChunkBytes);
  metrics.samplesProcessed.inc(user, stats.decodedSamples);
  const workMs = stats.fetchMs + stats.evaluationMs;
  metrics.querySeconds.inc({ sharded: String(isSharded), user: tenant }, workMs / 1000);
  metrics.stageDuration.queue.observe(stats.queueMs / 1000);
  metrics.stageDuration.fetch.observe(stats.fetchMs / 1000);
  metrics.stageDuration.evaluation.observe(stats.evaluationMs / 1000);
}

export type IngesterReadMetrics = ReturnType<typeof ingesterReadMetrics>;

export function ingesterReadMetrics(registry: Registry) {
  const registers = [registry];
  return {
    readDuration: new Histogram({
      name: "cortex_distributor_query_duration_seconds",
      help: "Time (in seconds) spent reading from a quorum of ingesters, by method and status code.",
      labelNames: ["method", "status_code"],
      buckets: DURATION_BUCKETS,
      registers,
    }),
    requests: new Counter({
      name: "muninn_querier_ingester_requests_total",
      help: "Requests to ingesters, by reason: first, hedge (others were slow), failure (another failed).",
      labelNames: ["reason"],
      registers,
    }),
  };
}

function registerGauges(registry: Registry, gate: QueryGate, threads: QueryThreads): void {
  const registers = [registry];
  const measured = (name: string, help: string, measure: () => number): void => {
    new Gauge({
      name,
      help,
      registers,
      collect() {
        this.set(measure());
      },
    });
  };
  measured("muninn_querier_inflight_queries", "Queries in flight.", () => gate.runningCount);
  measured(
    "muninn_querier_workers",
    "Worker threads that evaluate queries.",
    () => threads.threadCount,
  );
  measured(
    "muninn_querier_busy_workers",
    "Worker threads running a query, including a canceled one that has not stopped yet.",
    () => threads.busyCount,
  );
  measured(
    "muninn_querier_worker_queue_length",
    "Queries waiting for a worker thread.",
    () => threads.queueLength,
  );
}
