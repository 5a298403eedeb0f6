/** The ten questions of `queries.ts` (one of them in two parts), and over which time they are asked. */

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

export interface Question {
  readonly id: string;
  readonly what: string;
  readonly path: string;
  /** Instant, where there is none. */
  readonly range?: { readonly lengthMs: number; readonly stepMs: number };
  readonly parameters: Readonly<Record<string, string>>;
}

function instant(id: string, query: string, about: string): Question {
  return { id, what: `\`${query}\`, ${about}`, path: "query", parameters: { query } };
}

function range(
  id: string,
  query: string,
  about: string,
  lengthMs: number,
  stepMs: number,
): Question {
  const what = `\`${query}\`, ${about}`;
  return { id, what, path: "query_range", parameters: { query }, range: { lengthMs, stepMs } };
}

export const DAY_QUESTIONS: readonly Question[] = [
  range("rate", "sum by (job) (rate(m[5m]))", "1,000 series, 24 h, step 60 s", DAY_MS, MINUTE_MS),
  range(
    "histogram",
    "histogram_quantile(0.99, sum by (le) (rate(h_bucket[5m])))",
    "600 series, 6 h, step 60 s",
    6 * HOUR_MS,
    MINUTE_MS,
  ),
  range("max", "max_over_time(g[1h])", "200 series, 24 h, step 5 m", DAY_MS, 5 * MINUTE_MS),
  range(
    "subquery",
    "max_over_time(sum by (job) (rate(m[5m]))[30m:1m])",
    "1,000 series, 6 h, step 5 m",
    6 * HOUR_MS,
    5 * MINUTE_MS,
  ),
  range(
    "join",
    "sum by (le) (rate(h_bucket[5m]) / on (instance) group_left () rate(m[5m]))",
    "600 and 1,000 series, 6 h, step 60 s",
    6 * HOUR_MS,
    MINUTE_MS,
  ),
  instant("topk", 'topk(10, {node!=""})', "instant, 10,000 series"),
  instant("regex", 'count({cluster=~".+"})', "instant, 11,800 series"),
  instant(
    "alternation",
    'count({pod=~"(api-gateway|order-worker|session-store)-.+", namespace=~"payments|checkout|search"})',
    "instant, 11,800 series",
  ),
  {
    id: "label-values",
    what: "`/label/instance/values`, 2 h",
    path: "label/instance/values",
    range: { lengthMs: 2 * HOUR_MS, stepMs: 0 },
    parameters: {},
  },
  {
    id: "series",
    what: "`/series` with three regular expressions, 640 results, 2 h",
    path: "series",
    range: { lengthMs: 2 * HOUR_MS, stepMs: 0 },
    parameters: {
      "match[]":
        'node_cpu_seconds_total{cluster=~"prod-.+",mode=~"idle|iowait|system|user",cpu=~"[0-7]"}',
    },
  },
];

export const MONTH_QUESTIONS: readonly Question[] = [
  range(
    "month",
    "sum by (job) (rate(m[1h]))",
    "200 series scraped every 5 m, 30 days, step 1 h",
    30 * DAY_MS,
    HOUR_MS,
  ),
];
