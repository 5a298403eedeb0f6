import { Counter, type Registry } from "prom-client";
import { FastHistogram, type HistogramSeries } from "../http/fast-histogram.ts";
import { routeName } from "../http/route-names.ts";
import { DURATION_BUCKETS } from "../query/metrics.ts";
import { tenantLabels } from "../query/tenant-labels.ts";

export type QueryApiMetrics = ReturnType<typeof queryApiMetrics>;

export function queryApiMetrics(registry: Registry) {
  const registers = [registry];
  const tenants = tenantLabels(registry);
  return {
    tenants,
    requestDuration: requestDurations(registry),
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

/** `url` is a route's pattern, so the series are few. */
function requestDurations(
  registry: Registry,
): (method: string, url: string, status: number) => HistogramSeries {
  const histogram = new FastHistogram(
    {
      name: "cortex_querier_request_duration_seconds",
      help: "Time (in seconds) spent serving query API requests.",
      labelNames: ["method", "route", "status_code", "ws"],
      bounds: DURATION_BUCKETS,
    },
    registry,
  );
  const known = new Map<string, { method: string; status: number; series: HistogramSeries }[]>();
  return (method, url, status) => {
    let ofUrl = known.get(url);
    if (ofUrl === undefined) known.set(url, (ofUrl = []));
    for (const one of ofUrl) if (one.method === method && one.status === status) return one.series;
    const labels = { method, route: routeName(url), status_code: String(status), ws: "false" };
    const series = histogram.series(labels);
    ofUrl.push({ method, status, series });
    return series;
  };
}
