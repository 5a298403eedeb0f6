/** Queries whose plans stand in docs/query-plans.md, each with what it shows. */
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
    title: "Series pass through",
    text: "Operators hand on one series at a time. Memory is needed only by those that must see several: they say what they hold.",
    cases: [
      {
        shows: "One row for each job, however many series there are.",
        query: "sum by (job) (rate(http_requests_total[5m]))",
      },
      { shows: "Nothing is held but the answer.", query: "ceil(abs(m) * 8) > 5" },
      {
        shows: "The best three of a step are known when all series are.",
        query: "topk(3, rate(m[5m]))",
      },
      {
        shows: "Buckets are held by `histogram_quantile`, after the sum has made them few.",
        query: "histogram_quantile(0.9, sum by (le) (rate(latency_bucket[5m])))",
      },
      {
        shows: "Vectors are matched when both sides are there.",
        query: "errors / on (job) group_left (team) owners",
      },
      {
        shows: "`and` and `unless` need to know only where the right side has values.",
        query: "m unless on (job) maintenance",
      },
      {
        shows: "A quantile over series holds them, an average does not.",
        query: "quantile by (job) (0.5, m) - avg by (job) (n)",
      },
      {
        shows:
          "So does the count of equal values, for which means of downsampled data would not do.",
        query: 'count_values("version", build_info)',
      },
    ],
  },
  {
    title: "Only what can change the answer is read",
    text: "Times reach back by range, offset and lookback. Labels that no operator looks at stay in the storage.",
    cases: [
      { shows: "An instant vector looks back 5 minutes.", query: "m", over: "instant" },
      { shows: "No label is needed to count.", query: 'count({job="api"})', over: "instant" },
      {
        shows:
          "Without a fixed name, series may become equal when `rate` drops it. That is an error that has to be seen, so all labels are read.",
        query: 'sum by (job) (rate({job=~"a.*"}[5m]))',
      },
      {
        shows: "A label is made of another one.",
        query: 'sum by (dc) (label_replace(m, "dc", "$1", "zone", "(.)-.*"))',
      },
      { shows: "`without` needs to know what is left.", query: "sum without (instance) (m)" },
      { shows: "An offset moves what is read.", query: "m offset 1w" },
      { shows: "A negative one too.", query: "m offset -1h" },
      { shows: "Whether there is anything at all.", query: 'absent(up{job="api"})' },
    ],
  },
  {
    title: "The same series are read once",
    text: "Selectors with the same matchers share a read where their times meet.",
    cases: [
      { shows: "Two ranges that end together.", query: "rate(m[5m]) / rate(m[1h])" },
      { shows: "Growth within ten minutes.", query: "m - m offset 10m" },
      { shows: "A week lies between: two reads are less than one.", query: "m / m offset 1w" },
      {
        shows: "Both groupings have their labels.",
        query: "sum by (a) (m) / on () group_left () sum by (b) (rate(m[5m]))",
      },
      { shows: "Other matchers are other series.", query: 'sum(m{code="500"}) / sum(m)' },
    ],
  },
  {
    title: "The same expression is evaluated once",
    text: "Its result is kept for the other places, unless it is so large that evaluating again is better. Warnings appear at each place.",
    cases: [
      {
        shows: "A share of all errors.",
        query:
          "sum by (job) (rate(errors_total[5m])) / (sum by (job) (rate(errors_total[5m])) + sum by (job) (rate(ok_total[5m])))",
      },
      {
        shows: "The average by hand decodes the samples once.",
        query: "sum(rate(m[5m])) / count(rate(m[5m]))",
      },
      { shows: "Parentheses make no difference.", query: "(m) * m" },
      { shows: "The right side of `and` comes first.", query: "m > 5 and (m > 5) * 2 < 20" },
      {
        shows: "Other steps are another expression.",
        query: "max_over_time(rate(m[1m])[10m:30s]) / rate(m[1m])",
      },
    ],
  },
  {
    title: "What does not change is calculated once",
    text: "Constants are folded. `@` makes an expression the same for all steps.",
    cases: [
      { shows: "A constant.", query: "m > bool (2 ^ 10 - 24) * 1e3" },
      { shows: "The time is no constant.", query: "(time() - start_time) / (60 * 60)" },
      {
        shows: "The busiest now, over all steps.",
        query: "rate(m[5m]) and topk(5, rate(m[1h] @ end()))",
      },
      { shows: "Compared with the beginning.", query: "m - m @ start()" },
      { shows: "A fixed time.", query: "sum(m @ 1767225600)" },
    ],
  },
  {
    title: "Subqueries",
    text: "They are evaluated on steps of their own: multiples of their resolution, those of all windows together.",
    cases: [
      {
        shows: "A step that is not written is a minute.",
        query: "max_over_time(rate(m[5m])[1h:])",
      },
      {
        shows: "One in another.",
        query: "avg_over_time(max_over_time(m[10m:30s])[1h:5m])",
        over: "instant",
      },
      { shows: "Under `@` there is one window.", query: "max_over_time(sum(m)[1h:1m] @ end())" },
    ],
  },
  {
    title: "Long ranges read downsampled data",
    text: "The plan shows the resolution that is tried first; finer data is read if it is not accurate enough ([downsampling.md](downsampling.md)).",
    cases: [
      { shows: "A month in steps of 6 hours.", query: "sum by (job) (rate(m[6h]))", over: "month" },
      {
        shows: "Equality is asked of samples, not of means.",
        query: "count(m == 3)",
        over: "month",
      },
    ],
  },
];
