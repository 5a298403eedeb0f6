/**
 * Queries with what PromQL has gained since Prometheus 3.5, about the series of data-set.ts. They are apart from grammar.ts, whose
 * queries also go to a real Prometheus 3.5.
 */
import * as fc from "fast-check";

type Texts = fc.Arbitrary<string>;

const of = (list: string): Texts => fc.constantFrom(...list.split(" | "));
const joined = (...parts: (Texts | string)[]): Texts =>
  fc
    .tuple(...parts.map((part) => (typeof part === "string" ? fc.constant(part) : part)))
    .map((texts) => texts.join(""));

const counter = of('requests_total | errors_total | jobs_total | requests_total{job="api"}');
const metric = fc.oneof(counter, of("up | temperature | memory_bytes | odd | humidity"));

/** Positive in an instant query too. */
const range = of(
  "[15s] | [1m] | [7m] | [step() + 1m] | [max_of(step(), 2m)] | [range() / 4 + 30s] | [min_of(range() + 1s, 10m)]",
);
const shift = fc.oneof(
  { weight: 2, arbitrary: fc.constant("") },
  joined(" ", of("offset 90s | offset -2m | offset step() | offset -step() | @ start() | @ end()")),
  fc.constant(" offset min_of(range() / 2, 10m)"),
);

const scalar = of(
  "start() | end() | range() | step() | (time() - start()) | (end() - time()) | min_of(time() - start(), 600) | max_of(step(), range() / 8)",
);

/** Each series of the result is made of one that was selected. */
const series = fc.oneof(
  joined(of("rate | increase"), "(", counter, range, of(" anchored |  smoothed"), shift, ")"),
  joined("delta(", metric, range, of(" anchored |  smoothed"), shift, ")"),
  joined(of("resets | changes"), "(", metric, range, " anchored", shift, ")"),
  joined(metric, " smoothed", shift),
  joined(of("first | ts_of_first | count | max"), "_over_time(", metric, range, shift, ")"),
  joined("(", metric, shift, of(" +  |  * "), scalar, ")"),
);

const fill = of("fill(0) | fill_left(2) | fill_right(-1) | fill_left(1) fill_right(8)");
const operator = of("+ | - | * | > | <= bool");
const summed = joined(of("max | count"), " by (job) (", series, ")");

const vector = fc.oneof(
  { weight: 4, arbitrary: series },
  joined("(", series, " ", operator, " ", fill, " ", series, ")"),
  joined("(", summed, " ", operator, " ", fill, " ", summed, ")"),
  joined("(", series, " ", operator, " on (job) group_left () ", fill, " ", summed, ")"),
  joined("(", summed, " ", operator, " on (job) group_right () ", fill, " ", series, ")"),
  joined("max_over_time((", series, ")", of("[10m:step() + 1m] | [range() / 4 + 2m:1m]"), ")"),
  joined("vector(", scalar, ")"),
  joined(
    "histogram_quantiles(max by (le, job) (increase(latency_seconds_bucket[5m] anchored)), 'q', ",
    of("0.5 | 0.5, 0.9, 1 | 0.1, min_of(1, (time() - start()) / 600 + 0.25)"),
    ")",
  ),
);

export const NEWER = { series, vector };
