/** What Kubernetes dashboards and rules ask: tens of thousands of series over minutes. */
import { MINUTE_MS, type Question } from "./questions.ts";

/** A quarter of all series. */
const R = "rate(node_cpu_seconds_total[5m])";
const BUCKETS = "rate(http_request_duration_seconds_bucket[5m])";
const CONTAINER_CPU = "rate(container_cpu_usage_seconds_total[5m])";

function instant(id: string, query: string): Question {
  return { id, what: describe(query), path: "query", parameters: { query } };
}

/** As much of the last hour as the load covers, by minutes. */
function range(id: string, query: string): Question {
  return {
    id,
    what: `range ${describe(query)}`,
    path: "query_range",
    parameters: { query },
    range: { lengthMs: 60 * MINUTE_MS, stepMs: MINUTE_MS },
  };
}

function describe(query: string): string {
  return `\`${query.replaceAll(R, "R")}\``;
}

export const MANY_SERIES_QUERIES: readonly Question[] = [
  instant("rate", R),
  instant("join", `${R} / ignoring (mode) group_left sum without (mode) (${R})`),
  instant("replace", `sum by (host) (label_replace(${R}, "host", "$1", "instance", "(.*):.*"))`),
  instant("quantile", `histogram_quantile(0.99, sum by (le, pod, method) (${BUCKETS}))`),
  instant("small", 'sum by (mode) (rate(node_cpu_seconds_total{instance="10.0.0.1:9100"}[5m]))'),
  instant("without", `avg without (cpu) (${R})`),
  instant("ratio", "node_filesystem_avail_bytes / node_filesystem_size_bytes"),
  instant(
    "enrich",
    "sum by (node) (container_memory_working_set_bytes * on (instance) group_left (job) up)",
  ),
  instant("unless", `count(${R} unless on (instance, cpu) node_cpu_seconds_total{cpu="0"})`),
  instant("names", 'count by (__name__) ({job=~".+"})'),
  instant("over-time", 'max by (namespace) (max_over_time(container_memory_rss{id=~".+"}[30m]))'),
  instant("sort", "sort_desc(sum by (pod, device) (rate(node_network_receive_bytes_total[5m])))"),
  range("sum-range", `sum by (namespace) (${R})`),
  range("topk-range", `topk(10, sum by (pod) (${CONTAINER_CPU}))`),
  range("quantile-range", `histogram_quantile(0.9, sum by (le, service) (${BUCKETS}))`),
  range("ratio-range", "1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes"),
];

export const ALL_SERIES_QUERY = instant("all", '{job=~".+"}');
