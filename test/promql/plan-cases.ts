/** Queries whose plans stand in docs/reference/query-plans.md, each with what it shows. */
export interface PlanSection {
  readonly title: string;
  readonly text: string;
  readonly cases: readonly PlanCase[];
}

export interface PlanCase {
  readonly shows: string;
  readonly query: string;
  /** Absent: an hour in steps of a minute. */
  readonly over?: "hour" | "instant" | "month";
}

export const PLAN_SECTIONS: readonly PlanSection[] = [
  {
    title: "Streaming evaluation",
    text: "Operators pass on one series at a time. The plan shows which ones buffer several, and what.",
    cases: [
      {
        shows: "One row is buffered per job, regardless of the number of series.",
        query: "sum by (job) (rate(http_requests_total[5m]))",
      },
      { shows: "Only the result is buffered.", query: "ceil(abs(m) * 8) > 5" },
      {
        shows: "`topk` must see all series before it can choose the top three of a step.",
        query: "topk(3, rate(m[5m]))",
      },
      {
        shows: "`histogram_quantile` buffers the buckets, after the sum has reduced them.",
        query: "histogram_quantile(0.9, sum by (le) (rate(latency_bucket[5m])))",
      },
      {
        shows: "Vector matching buffers both sides.",
        query: "errors / on (job) group_left (team) owners",
      },
      {
        shows: "`and` and `unless` record only at which steps the right side has values.",
        query: "m unless on (job) maintenance",
      },
      {
        shows: "`quantile` buffers its input series, and `avg` does not.",
        query: "quantile by (job) (0.5, m) - avg by (job) (n)",
      },
      {
        shows: "`count_values` buffers too, and needs raw samples rather than downsampled means.",
        query: 'count_values("version", build_info)',
      },
    ],
  },
  {
    title: "Time range and label pruning",
    text: "Reads extend back by the range, offset and lookback. Labels that no operator uses are not fetched.",
    cases: [
      { shows: "An instant vector looks back 5 minutes.", query: "m", over: "instant" },
      { shows: "`count` needs no labels.", query: 'count({job="api"})', over: "instant" },
      {
        shows:
          "Without a fixed metric name, series may collide when `rate` drops it. All labels are read to detect\nthat error.",
        query: 'sum by (job) (rate({job=~"a.*"}[5m]))',
      },
      {
        shows: "Under `label_replace`, all labels are read.",
        query: 'sum by (dc) (label_replace(m, "dc", "$1", "zone", "(.)-.*"))',
      },
      { shows: "`without` needs all remaining labels.", query: "sum without (instance) (m)" },
      { shows: "An offset shifts the time range that is read.", query: "m offset 1w" },
      { shows: "So does a negative offset.", query: "m offset -1h" },
      { shows: "`absent` checks only whether any series exists.", query: 'absent(up{job="api"})' },
    ],
  },
  {
    title: "Shared reads",
    text: "Selectors with the same matchers share a read if their time ranges meet.",
    cases: [
      { shows: "Two ranges with the same end.", query: "rate(m[5m]) / rate(m[1h])" },
      { shows: "A short offset.", query: "m - m offset 10m" },
      {
        shows: "With a week between them, two reads fetch less than one.",
        query: "m / m offset 1w",
      },
      {
        shows: "A shared read fetches the labels of both groupings.",
        query: "sum by (a) (m) / on () group_left () sum by (b) (rate(m[5m]))",
      },
      { shows: "Different matchers need separate reads.", query: 'sum(m{code="500"}) / sum(m)' },
    ],
  },
  {
    title: "Common subexpressions",
    text: "A repeated expression is evaluated once and memoised, unless its result is so large that evaluating\nit again is cheaper. Warnings are reported for each occurrence.",
    cases: [
      {
        shows: "A share of the total.",
        query:
          "sum by (job) (rate(errors_total[5m])) / (sum by (job) (rate(errors_total[5m])) + sum by (job) (rate(ok_total[5m])))",
      },
      {
        shows: "An average written as sum and count decodes the samples once.",
        query: "sum(rate(m[5m])) / count(rate(m[5m]))",
      },
      { shows: "Parentheses make no difference.", query: "(m) * m" },
      { shows: "The right side of `and` is evaluated first.", query: "m > 5 and (m > 5) * 2 < 20" },
      {
        shows: "An expression evaluated at different steps is not shared.",
        query: "max_over_time(rate(m[1m])[10m:30s]) / rate(m[1m])",
      },
    ],
  },
  {
    title: "Constants and step-invariant expressions",
    text: "Constants are folded. An expression fixed with `@` is evaluated once for all steps.",
    cases: [
      { shows: "A constant.", query: "m > bool (2 ^ 10 - 24) * 1e3" },
      { shows: "`time()` is not a constant.", query: "(time() - start_time) / (60 * 60)" },
      {
        shows: "The series that are busiest at the end, graphed over all steps.",
        query: "rate(m[5m]) and topk(5, rate(m[1h] @ end()))",
      },
      { shows: "The change since the start of the query.", query: "m - m @ start()" },
      { shows: "A fixed time.", query: "sum(m @ 1767225600)" },
    ],
  },
  {
    title: "Subqueries",
    text: "A subquery is evaluated at multiples of its resolution, once for all its windows.",
    cases: [
      {
        shows: "The default resolution is one minute.",
        query: "max_over_time(rate(m[5m])[1h:])",
      },
      {
        shows: "Nested subqueries.",
        query: "avg_over_time(max_over_time(m[10m:30s])[1h:5m])",
        over: "instant",
      },
      { shows: "Under `@` there is one window.", query: "max_over_time(sum(m)[1h:1m] @ end())" },
    ],
  },
];
