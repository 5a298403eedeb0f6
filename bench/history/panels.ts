/** The queries of the history benchmarks. Every selector has braces, where `unseen` adds its matcher. */
import { HOUR_MS, MINUTE_MS } from "../programs/questions.ts";
import { DAY_MS } from "./samples.ts";

export interface Panel {
  readonly id: string;
  readonly query: string;
  /** The query covers all the data in such steps. Absent: an instant query at its end. */
  readonly stepMs?: number;
}

const HALF_HOUR_MS = 30 * MINUTE_MS;
const NODE = 'instance="10.0.0.0:9100"';
const REQUESTS = "http_request_duration_seconds_count";
const BUCKETS = "http_request_duration_seconds_bucket";

function graph(id: string, query: string, stepMs = HALF_HOUR_MS): Panel {
  return { id, query, stepMs };
}

export const CPU_BY_MODE = graph("cpu", "sum by (mode) (rate(node_cpu_seconds_total{}[31m]))");
export const ONE_SERIES = graph("one", `node_memory_MemAvailable_bytes{${NODE}}`);

export const DASHBOARD: readonly Panel[] = [
  CPU_BY_MODE,
  ONE_SERIES,
  { id: "topk", query: "topk(10, increase(node_cpu_seconds_total{}[28d]))" },
  graph("idle", 'avg by (instance) (rate(node_cpu_seconds_total{mode="idle"}[31m]))'),
  graph("network", "sum by (instance) (rate(node_network_receive_bytes_total{}[31m]))"),
  graph("memory", "sum by (namespace) (container_memory_working_set_bytes{})"),
  graph("requests", `sum by (code) (rate(${REQUESTS}{}[31m]))`),
  graph("latency", `histogram_quantile(0.9, sum by (le) (rate(${BUCKETS}{}[31m])))`),
  graph("peak", "max by (instance) (max_over_time(container_memory_rss{}[30m]))"),
  graph("disk", "sum(node_filesystem_avail_bytes{}) / sum(node_filesystem_size_bytes{})"),
  graph("daily", "sum(increase(app_business_events_total{}[1d]))", DAY_MS),
  { id: "uptime", query: "avg by (instance) (avg_over_time(up{}[28d]))" },
];

function errorRatio(range: string, by = "rate"): string {
  return `sum(${by}(${REQUESTS}{code="500"}[${range}])) / sum(${by}(${REQUESTS}{}[${range}]))`;
}

export const FURTHER_PANELS: readonly Panel[] = [
  graph("gauges", "container_memory_working_set_bytes{}"),
  graph("gauge-mean", "avg by (instance) (avg_over_time(container_memory_rss{}[30m]))"),
  graph("ratio", "node_memory_MemAvailable_bytes{} / node_memory_MemTotal_bytes{}"),
  graph("quantile", `histogram_quantile(0.5, sum by (le, method) (rate(${BUCKETS}{}[5m])))`),
  graph("max-day", "max by (instance) (max_over_time(container_memory_rss{}[1d]))", HOUR_MS),
  { id: "max-month", query: "max_over_time(container_memory_working_set_bytes{}[28d])" },
  { id: "p95-month", query: "quantile_over_time(0.95, container_memory_rss{}[28d])" },
  { id: "budget", query: `1 - ${errorRatio("28d", "increase")} / 0.001` },
  graph("budget-week", errorRatio("7d", "increase"), HOUR_MS),
  graph("burn-rate", errorRatio("1h")),
  { id: "subquery", query: `max_over_time(sum(rate(${REQUESTS}{}[5m]))[28d:5m])` },
];

export const HISTOGRAM_PANELS: readonly Panel[] = [
  // Prometheus 3.5 extrapolates otherwise than 3.14 where a window holds a histogram's start.
  graph("quantile", "histogram_quantile(0.99, sum(rate(latency_seconds{}[25m])))"),
  graph("count", "histogram_count(sum by (job) (rate(latency_seconds{}[5m])))"),
  { id: "month", query: "histogram_fraction(0, 2, sum(increase(latency_seconds{}[28d])))" },
];

const YEAR_STEP_MS = 6 * HOUR_MS;

export const YEAR_ONE_SERIES: Panel = { ...ONE_SERIES, stepMs: YEAR_STEP_MS };

export const YEAR_PANELS: readonly Panel[] = [
  YEAR_ONE_SERIES,
  graph("cpu", `sum by (mode) (rate(node_cpu_seconds_total{${NODE}}[6h]))`, YEAR_STEP_MS),
  graph("memory", "sum by (namespace) (container_memory_working_set_bytes{})", YEAR_STEP_MS),
  graph("peak", "max_over_time(node_memory_MemAvailable_bytes{}[1d])", DAY_MS),
  graph("daily", "sum(increase(node_network_receive_bytes_total{}[1d]))", DAY_MS),
];

let unseenCount = 0;

/** The same result from selectors that no server has seen. */
export function unseen(panel: Panel): Panel {
  return { ...panel, query: panel.query.replaceAll("{", `{unseen!="${++unseenCount}",`) };
}

export function describe({ query, stepMs }: Panel): string {
  const step = stepMs === undefined ? "instant" : `step ${stepMs / MINUTE_MS} m`;
  return `\`${query.replaceAll("{}", "")}\`, ${step}`;
}
