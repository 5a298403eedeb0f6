/** Series of native histograms with every kind of trouble, and queries over them. */
import * as fc from "fast-check";
import type { AnySample } from "../../testkit/encoded-series.ts";
import { histogram, histogramRuns } from "../../testkit/histograms.ts";
import type { LabelMap } from "../script.ts";

export const SCRAPE_MS = 15_000;
export const SCRAPES = 40;

export interface HistogramSeries {
  readonly labels: LabelMap;
  readonly samples: readonly AnySample[];
}

const METRICS = ["steady", "custom", "wild", "mixed", "plain"] as const;

/**
 * `steady` and `custom` can always be added, `wild` changes its layout and type of counter, `mixed` also has floats, and `plain` has
 * nothing else. Counts are multiples of 1/8.
 */
export async function histogramData(seed: number, startMs: number): Promise<HistogramSeries[]> {
  const pods = 6;
  const runs = await fc.sample(histogramRuns(SCRAPES), { seed, numRuns: METRICS.length * pods });
  return runs.map((run, at) => {
    const [metric, pod] = [METRICS[at % METRICS.length]!, Math.floor(at / METRICS.length)];
    const valueAt = (i: number): AnySample[1] => {
      const wild = run[i % run.length]!;
      if (wild.isStale === true) return "stale";
      const age = 1 + ((i + 3 * pod) % 23);
      const positiveBuckets = [age, 0, (pod + 1) * age, age >> 2];
      const steady = { sum: age * (pod + 2.5), positiveBuckets };
      if (metric === "custom")
        return histogram({ ...steady, schema: -53, customValues: [-1, 1, 5] });
      if (metric === "plain" || (metric === "mixed" && (i + pod) % 11 < 3)) return age * 7 + pod;
      if (metric !== "steady") return wild;
      const positiveSpans = [{ offset: pod - 2, length: 4 }];
      const layout = { schema: pod % 3, zeroThreshold: pod === 4 ? 0.3 : 0.001, positiveSpans };
      return histogram({
        ...steady,
        ...layout,
        zeroCount: age,
        negativeBuckets: pod % 2 ? [age] : [],
      });
    };
    return {
      labels: { __name__: metric, job: `j${pod % 2}`, pod: `p${pod}` },
      samples: Array.from({ length: SCRAPES }, (_, i) => [
        startMs + i * SCRAPE_MS + pod,
        valueAt(i),
      ]),
    };
  });
}

const oneOf = (words: string): fc.Arbitrary<string> => fc.constantFrom(...words.split(" "));

const selector = fc
  .tuple(fc.constantFrom(...METRICS, "steady"), fc.constantFrom("", "", '{job="j0"}', '{pod="p3"}'))
  .map((parts) => parts.join(""));
const offset = fc.constantFrom("", "", "", " offset 40s");
const range = oneOf("20s 50s 2m 7m");
const rangeFunction = oneOf(
  "rate rate increase delta irate idelta changes resets deriv sum_over_time avg_over_time count_over_time " +
    "last_over_time present_over_time absent_over_time min_over_time max_over_time stdvar_over_time",
);

/** Each series of the result is made of one stored series. */
const perSeries = fc.oneof(
  fc.tuple(selector, offset).map((parts) => parts.join("")),
  {
    weight: 3,
    arbitrary: fc
      .tuple(rangeFunction, selector, range, offset)
      .map(([name, input, width, back]) => `${name}(${input}[${width}]${back})`),
  },
);

const aggregated = (input: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  fc
    .tuple(oneOf("sum sum sum avg avg count group max stdvar"), oneOf("() (job) (pod)"), input)
    .map(([op, labels, inner]) => `${op} by ${labels} (${inner})`);

const applied = (input: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  fc
    .tuple(
      fc.constantFrom(
        ...["count", "sum", "avg", "stdvar"].map((name) => `histogram_${name}(#)`),
        ...[0, 0.21, 0.53, 0.97, 1].map((q) => `histogram_quantile(${q}, #)`),
        ...["0, 2", "-Inf, 0.7", "-3, +Inf"].map((bounds) => `histogram_fraction(${bounds}, #)`),
        ...["-(#)", "(#) * 2", "3 * (#)", "(#) / 4", "(#) / 0", "(#) + 1", "2 < (#)", "abs(#)"],
        ...["timestamp(#)", "sort(#)", "clamp_min(#, 3)", "quantile(0.5, #)", "vector(scalar(#))"],
        'label_replace(#, "copy", "$1", "pod", "(.*)")',
      ),
      input,
    )
    .map(([template, inner]) => template.replace("#", () => inner));

const vector = fc.oneof(perSeries, aggregated(perSeries));

const matched = fc
  .tuple(vector, oneOf("+ - * / == != > and or unless"), vector)
  .map(([left, op, right]) => `(${left}) ${op} (${right})`);

const overSubquery = fc
  .tuple(rangeFunction, fc.oneof(selector, aggregated(selector)), range)
  .map(([name, inner, width]) => `${name}((${inner})[${width}:25s])`);

/** Queries with aggregations that may be sharded. */
export const shardedHistogramQuery = fc.oneof(
  aggregated(fc.oneof(perSeries, applied(perSeries))),
  applied(aggregated(perSeries)),
  perSeries.map((inner) => `topk(2, ${inner})`),
);

export const histogramQuery = fc.oneof(
  vector,
  applied(vector),
  matched,
  overSubquery,
  aggregated(applied(perSeries)),
);

const shift = fc.constantFrom("", "", " offset 40s", " offset -step()", " @ end()");

const extended = fc.oneof(
  fc
    .tuple(oneOf("rate increase delta"), selector, range, oneOf("anchored smoothed"), shift)
    .map(([name, input, width, edges, at]) => `${name}(${input}[${width}] ${edges}${at})`),
  fc
    .tuple(oneOf("resets changes"), selector, range, shift)
    .map(([name, input, width, at]) => `${name}(${input}[${width}] anchored${at})`),
  fc.tuple(selector, shift).map(([input, at]) => `${input} smoothed${at}`),
  fc.tuple(selector, shift).map(([input, at]) => `first_over_time(${input}[step() * 3]${at})`),
);

const trimmed = fc
  .tuple(fc.oneof(perSeries, extended), oneOf("</ >/"), oneOf("-1 0 0.7 3 (time()-start())/100"))
  .map(([input, op, limit]) => `(${input}) ${op} ${limit}`);

const newerVector = fc.oneof(extended, trimmed, aggregated(fc.oneof(extended, trimmed)));

/** With what PromQL has gained since Prometheus 3.5. */
export const newerHistogramQuery = fc.oneof(
  { weight: 2, arbitrary: newerVector },
  applied(newerVector),
  newerVector.map((inner) => `histogram_quantiles(${inner}, "q", 0.21, 0.97)`),
  fc
    .tuple(newerVector, oneOf("+ * / </"), oneOf("fill(2) fill_left(1) fill_right(3)"), vector)
    .map(([left, op, fill, right]) => `(${left}) ${op} ${fill} (${right})`),
);
