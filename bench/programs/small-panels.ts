/** The queries of `small-queries.ts`, over the series of the profiles "mixed" and "h". */

export interface Panel {
  readonly id: string;
  /** A range query covers an hour; the others are instant. */
  readonly isRange: boolean;
  /** `of` returns the matcher that selects the chosen host by one of its labels. */
  readonly query: (of: (label: string) => string) => string;
}

export const graph = (id: string, query: Panel["query"]): Panel => ({ id, query, isRange: true });
export const instant = (id: string, query: Panel["query"]): Panel => ({
  id,
  query,
  isRange: false,
});

export const SMALL_PANELS: readonly Panel[] = [
  graph("modes", (of) => `sum by (mode) (rate(node_cpu_seconds_total{${of("instance")}}[5m]))`),
  graph(
    "memory",
    (of) =>
      `node_memory_MemTotal_bytes{${of("instance")}} + node_memory_Cached_bytes{${of("instance")}}`,
  ),
  graph("network", (of) => `rate(node_network_receive_bytes_total{${of("instance")}}[5m]) * 8`),
  graph("goroutines", (of) => `go_goroutines{${of("job")}}`),
  graph(
    "requests",
    (of) => `sum by (code) (rate(http_request_duration_seconds_count{${of("service")}}[5m]))`,
  ),
  graph(
    "latency",
    (of) => `histogram_quantile(0.99, sum by (le) (rate(h_bucket{${of("container")}}[5m])))`,
  ),
  instant("down", (of) => `up{${of("endpoint")}} == 0`),
  instant(
    "disk",
    (of) =>
      `node_filesystem_avail_bytes{${of("instance")}} / node_filesystem_size_bytes{${of("instance")}}`,
  ),
  instant(
    "busy",
    (of) => `avg by (instance) (rate(node_cpu_seconds_total{mode!="idle",${of("instance")}}[5m]))`,
  ),
  instant(
    "errors",
    (of) =>
      `sum(rate(http_request_duration_seconds_count{code=~"5..",${of("job")}}[5m])) / sum(rate(http_request_duration_seconds_count{${of("job")}}[5m]))`,
  ),
  instant(
    "top",
    (of) => `topk(3, sum by (pod) (container_memory_working_set_bytes{${of("namespace")}}))`,
  ),
  instant("peak", (of) => `max_over_time(process_resident_memory_bytes{${of("job")}}[10m])`),
];
