/**
 * A grammar of PromQL for fast-check: queries that parse and have right types, about the series of data-set.ts. What two engines
 * cannot agree about is left out here, and said at its place; all other differences count.
 */
import * as fc from "fast-check";
import { DATA_END_MS, DATA_START_MS } from "./data-set.ts";
import type { QueryNode, QueryType } from "./query-node.ts";

/** Where queries are asked about: off all steps of subqueries. */
export const DATA_MIDDLE_MS = (DATA_START_MS + DATA_END_MS) / 2 + 500;

type Nodes = fc.Arbitrary<QueryNode>;

/** Queries made of a text and children; @0@ is the first child. */
function query(type: QueryType, texts: fc.Arbitrary<string> | string, ...children: Nodes[]): Nodes {
  const texted = typeof texts === "string" ? fc.constant(texts) : texts;
  return fc
    .tuple(texted, fc.tuple(...children))
    .map(([text, parts]) => ({ type, children: parts, text }));
}

function words(list: string): fc.Arbitrary<string> {
  return fc.constantFrom(...list.split(" "));
}

const LABELS = words("job instance code room floor kind le version zone queue nowhere");
const labelList = fc.uniqueArray(LABELS, { maxLength: 3 }).map((names) => names.join(", "));

// Selectors

/** Metrics with matchers that find some of their series; two of them that find none. */
const SELECTIONS: Readonly<Record<string, readonly string[]>> = {
  up: ['job="api"', 'job!="api"', 'instance=~".:80"'],
  requests_total: ['code="500"', 'code=~"[45].."', 'job="web", code!="200"', 'instance!~"a.+"'],
  errors_total: ['code="500"', 'job=~"a.*|web"', 'instance="cc:81"'],
  memory_bytes: ['job="api"', 'instance!~"a.+"'],
  build_info: ['version="1.0"', 'zone!=""', 'job="db"'],
  jobs_total: ['queue=~"mail|late"', 'queue!="print"'],
  temperature: ['room=~"(hall|lab|attic)"', 'floor=""', 'room!~"s.*|t.*"', 'floor=~"|0"'],
  humidity: ['room="lab"', 'floor!="1"'],
  latency_seconds_bucket: ['le="+Inf"', 'job="api"', 'le=~"1|2.5"'],
  odd: ['kind="mixed"', 'kind!~"nan|.*inf|mixed"', 'kind=~"zero|steps|once"'],
  // Equality first: Prometheus' TSDB reorders matchers in place, which changes the labels of absent().
  nowhere: ['job="api"', 'job="x", job!="api"', 'job=~"a.*", room="hall"'],
};
const oneMetric = fc.constantFrom(
  ...Object.entries(SELECTIONS).flatMap(([name, matchers]) => [
    name,
    name,
    ...matchers.map((list) => `${name}{${list}}`),
  ]),
);
const manyMetrics = fc.constantFrom(
  '{__name__=~"temperature|humidity"}',
  '{__name__=~".*_total", code="500"}',
  '{job="api", __name__!~"latency.*"}',
  '{room=~".+"}',
);
const selector = fc.oneof(
  { weight: 8, arbitrary: oneMetric },
  { weight: 1, arbitrary: manyMetrics },
);

const seconds = words("1s 15s 37s 1m 90s 5m 10m 17m 30m");
const at = fc.oneof(
  fc.constantFrom("start()", "end()"),
  fc
    .integer({ min: -50, max: 50 })
    .map((minutes) => (DATA_MIDDLE_MS / 1000 + 60 * minutes).toFixed(1)),
);
const modifiers = fc.oneof(
  { weight: 6, arbitrary: fc.constant("") },
  { weight: 2, arbitrary: seconds.map((time) => ` offset ${time}`) },
  { weight: 1, arbitrary: seconds.map((time) => ` offset -${time}`) },
  { weight: 1, arbitrary: at.map((time) => ` @ ${time}`) },
  { weight: 1, arbitrary: fc.tuple(at, seconds).map(([time, by]) => ` @ ${time} offset ${by}`) },
);
const subqueryRange = fc.tuple(
  words("5m 10m 31m 5m250ms"),
  words("10s 30s 1m 2m 5m"),
  fc.boolean(),
);

/** Which of equal values topk keeps is not defined. */
const unequal = query(
  "unequal",
  fc.constantFrom(
    "memory_bytes",
    'memory_bytes{job="api"}',
    "last_over_time(memory_bytes[10m])",
    "jobs_total",
    "-jobs_total",
    "(memory_bytes or jobs_total)",
    "(memory_bytes - 268435456)",
  ),
);

/** Plain values: of large numbers close together, like times, the spread is noise. */
const selected = query("exact", selector);

/** Counters that never fall. */
const steady = query("exact", words("errors_total latency_seconds_bucket"));

const counter = fc.oneof(
  fc
    .tuple(
      words("requests_total errors_total latency_seconds_bucket jobs_total"),
      fc.constantFrom("", '{job="api"}', '{code!="200"}', '{instance=~"a.*"}'),
    )
    .map(([name, rest]) => name + rest),
  fc.constant('{__name__=~"(errors|requests)_total", code=~"5.."}'),
);

// Functions by what they do to exactness: only what is computed by the same few operations in the same order is exact.

const EXACT_ELEMENTWISE = words("abs ceil floor round sgn sqrt");
const ELEMENTWISE = words(
  "exp ln log2 log10 sin cos tan asin acos atan sinh cosh tanh asinh acosh atanh deg rad",
);
const DATES = words(
  "day_of_month day_of_week day_of_year days_in_month hour minute month year timestamp",
);
const EXACT_OVER_TIME = words(
  "sum_over_time min_over_time max_over_time count_over_time last_over_time present_over_time changes resets idelta irate",
);
const OVER_TIME = words("avg_over_time stddev_over_time stdvar_over_time delta deriv");
const COMPARISON = words("== != > < >= <=");

const grouping = fc.oneof(
  fc.constant(""),
  fc.tuple(words("by without"), labelList).map(([word, list]) => `${word} (${list}) `),
);
const oneToOne = fc.oneof(
  { weight: 3, arbitrary: fc.constant("") },
  {
    weight: 3,
    arbitrary: fc
      .tuple(words("on ignoring"), labelList)
      .map(([word, list]) => ` ${word} (${list})`),
  },
);
const grouped = fc
  .tuple(words("on ignoring"), labelList, words("group_left group_right"), labelList)
  .map(([word, list, side, included]) => {
    // A label may not be matched on and copied.
    const copied = included.split(", ").filter((name) => !list.includes(name) && name !== "");
    return ` ${word} (${list}) ${side} (${copied.join(", ")})`;
  });
const matching = fc.oneof({ weight: 2, arbitrary: oneToOne }, { weight: 1, arbitrary: grouped });

const LABEL_CALLS = fc.constantFrom(
  'label_replace(@0@, "host", "$1", "instance", "(.*):.*")',
  'label_replace(@0@, "instance", "", "instance", ".*")',
  'label_replace(@0@, "code", "${1}xx", "code", "(.)..")',
  'label_replace(@0@, "job", "all", "nowhere", "")',
  'label_replace(@0@, "__name__", "other_$1", "room", "(?P<first>.).*")',
  'label_join(@0@, "both", "-", "job", "room", "nowhere")',
  'label_join(@0@, "job", "")',
);

const { scalar, vector, exact, range, counters } = fc.letrec<Record<QueryType, QueryNode>>(
  (tie) => {
    const [scalars, vectors, exacts] = [tie("scalar"), tie("vector"), tie("exact")];
    const [ranges, counterRanges] = [tie("range"), tie("counters")];
    const sizes = { maxDepth: 5, depthSize: "small", depthIdentifier: "query" } as const;
    const arithmetic = (operators: string, modifier: fc.Arbitrary<string>) =>
      fc.tuple(words(operators), modifier).map(([op, rest]) => `(@0@ ${op}${rest} @1@)`);
    const [exactly, roughly] = ["+ - * / %", "+ - * / atan2"] as const;
    const plain = fc.constant("");
    const sets = fc
      .tuple(words("and or unless"), oneToOne)
      .map(([op, on]) => `(@0@ ${op}${on} @1@)`);
    const bool = fc.constantFrom("", " bool");
    return {
      unequal,
      scalar: fc.oneof(
        sizes,
        query(
          "scalar",
          words("0 1 2 3 -1 0.5 10 1e3 0x1F NaN Inf -Inf 50 20.25 .125 1048576 pi() time()"),
        ),
        query("scalar", "scalar(@0@)", exacts),
        query("scalar", arithmetic(exactly, plain), scalars, scalars),
        query(
          "scalar",
          COMPARISON.map((op) => `(@0@ ${op} bool @1@)`),
          scalars,
          scalars,
        ),
        query("scalar", words("-@0@ +@0@ (@0@)"), scalars),
      ),
      exact: fc.oneof(
        sizes,
        query(
          "exact",
          fc.tuple(selector, modifiers).map(([text, rest]) => text + rest),
        ),
        query(
          "exact",
          EXACT_OVER_TIME.map((name) => `${name}(@0@)`),
          ranges,
        ),
        query(
          "exact",
          fc.tuple(words("min max count group"), grouping).map(([op, by]) => `${op} ${by}(@0@)`),
          exacts,
        ),
        query("exact", words("-@0@ (@0@) sort(@0@) sort_desc(@0@) absent(@0@)"), exacts),
        query(
          "exact",
          EXACT_ELEMENTWISE.map((name) => `${name}(@0@)`),
          exacts,
        ),
        query(
          "exact",
          DATES.map((name) => `${name}(@0@)`),
          exacts,
        ),
        query(
          "exact",
          DATES.filter((name) => name !== "timestamp").map((name) => `${name}()`),
        ),
        query(
          "exact",
          fc
            .tuple(COMPARISON, bool, matching)
            .map(([op, flag, on]) => `(@0@ ${op}${flag}${on} @1@)`),
          exacts,
          exacts,
        ),
        query(
          "exact",
          fc.tuple(COMPARISON, bool).map(([op, flag]) => `(@0@ ${op}${flag} @1@)`),
          exacts,
          scalars,
        ),
        query(
          "exact",
          fc.tuple(COMPARISON, bool).map(([op, flag]) => `(@0@ ${op}${flag} @1@)`),
          scalars,
          exacts,
        ),
        query("exact", sets, exacts, exacts),
        query("exact", arithmetic(exactly, matching), exacts, exacts),
        query("exact", arithmetic(exactly, plain), exacts, scalars),
        query("exact", arithmetic(exactly, plain), scalars, exacts),
        query(
          "exact",
          fc.tuple(words("topk bottomk"), grouping).map(([op, by]) => `${op} ${by}(@0@, @1@)`),
          scalars,
          unequal,
        ),
        query(
          "exact",
          grouping.map((by) => `count_values ${by}("value", @0@)`),
          exacts,
        ),
        query("exact", words("clamp_min(@1@,@0@) clamp_max(@1@,@0@)"), scalars, exacts),
        query("exact", "clamp(@2@, @0@, @1@)", scalars, scalars, exacts),
        query("exact", "vector(@0@)", scalars),
        query("exact", "absent_over_time(@0@)", ranges),
        query("exact", LABEL_CALLS, exacts),
      ),
      vector: fc.oneof(
        sizes,
        exacts,
        query(
          "vector",
          words("rate increase").map((name) => `${name}(@0@)`),
          counterRanges,
        ),
        query("vector", fc.tuple(words("sum avg"), grouping).map(aggregation), vectors),
        query("vector", fc.tuple(words("stddev stdvar"), grouping).map(aggregation), selected),
        query(
          "vector",
          grouping.map((by) => `quantile ${by}(@0@, @1@)`),
          scalars,
          exacts,
        ),
        query(
          "vector",
          OVER_TIME.map((name) => `${name}(@0@)`),
          ranges,
        ),
        query("vector", "quantile_over_time(@0@, @1@)", scalars, ranges),
        query("vector", "predict_linear(@1@, @0@)", scalars, ranges),
        query("vector", "double_exponential_smoothing(@0@, 0.5, 0.25)", ranges),
        query("vector", "histogram_quantile(@0@, @1@)", scalars, vectors),
        query(
          "vector",
          "histogram_quantile(@0@, sum by (le, job) (rate(@1@)))",
          scalars,
          query(
            "counters",
            seconds.map((time) => `latency_seconds_bucket[${time}]`),
          ),
        ),
        query(
          "vector",
          ELEMENTWISE.map((name) => `${name}(@0@)`),
          exacts,
        ),
        // A power makes much of a little rounding.
        query("vector", arithmetic("^", matching), exacts, exacts),
        query("vector", arithmetic("^", plain), exacts, scalars),
        query("vector", arithmetic("^", plain), scalars, exacts),
        query("vector", arithmetic(roughly, matching), vectors, vectors),
        query("vector", arithmetic(roughly, plain), vectors, scalars),
        query("vector", arithmetic(roughly, plain), scalars, vectors),
        query("vector", sets, vectors, vectors),
      ),
      range: fc.oneof(
        sizes,
        query("range", rangeOf(selector)),
        query("range", subquery(), exacts),
        counterRanges,
      ),
      counters: fc.oneof(
        sizes,
        query("counters", rangeOf(counter)),
        query("counters", subquery(), steady),
      ),
    };
  },
);

function aggregation([op, by]: [string, string]): string {
  return `${op} ${by}(@0@)`;
}

function rangeOf(selected: fc.Arbitrary<string>): fc.Arbitrary<string> {
  return fc
    .tuple(selected, seconds, modifiers)
    .map(([text, time, rest]) => `${text}[${time}]${rest}`);
}

function subquery(): fc.Arbitrary<string> {
  return fc
    .tuple(subqueryRange, modifiers)
    .map(([[time, step, isDefault], rest]) => `(@0@)[${time}:${isDefault ? "" : step}]${rest}`);
}

export const GENERATED = { scalar, vector, exact, range, counters };
