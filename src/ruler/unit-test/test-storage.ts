/** The samples of one test, in memory, and instant queries of them. */
import { lowerBound } from "../../base/arrays.ts";
import { finish } from "../../base/work.ts";
import { QueryKernel } from "../../kernel/host/query-kernel.ts";
import { compileMatcher } from "../../model/compiled-matcher.ts";
import { compareLabels, formatLabels, type Labels, labelValue } from "../../model/labels.ts";
import { evaluate } from "../../promql/engine/engine.ts";
import { packVector, type Sample, unpackVector } from "../../promql/engine/result-vector.ts";
import { formatHistogram } from "../../promql/notation/histograms.ts";
import { planQuery } from "../../promql/plan/plan.ts";
import type { SelectorPlan } from "../../promql/plan/reads.ts";
import { formatFloat } from "../../promql/syntax/go-text.ts";
import { type ParseOptions, parseExpr } from "../../promql/syntax/parser.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../storage/encoded-series.ts";
import { SampleCodec } from "../../tsdb/block/sample-codec.ts";
import { encodeHistogram } from "../../wire/histogram.ts";
import { type BufferedSeries, encodeSeries } from "../corrections/sample-buffer.ts";
import { labelsKey } from "../eval/label-sets.ts";
import type { Point } from "../eval/rule-io.ts";
import { LOOKBACK_MS } from "../plan.ts";

export interface QuerySettings {
  readonly parseOptions: ParseOptions;
  readonly delayedNameRemoval: boolean;
  readonly subqueryStepMs: number;
}

interface Series {
  readonly labels: Labels;
  readonly timesMs: number[];
  readonly values: Point["value"][];
}

/** A histogram counts as `HISTOGRAM_SAMPLES` and its buckets. */
export const SAMPLES_MAX = 20_000_000;
const HISTOGRAM_SAMPLES = 20;
const QUERY_LIMITS = { samplesMax: 50_000_000 };

/** The kernels are shared by all tests: they keep nothing between queries, and are slow to create. */
let kernels: { readonly query: QueryKernel; readonly codec: SampleCodec } | undefined;

export class TestStorage {
  readonly #settings: QuerySettings;
  readonly #series = new Map<string, Series>();
  /** Caches the series that a selector matches, until a series is added. */
  readonly #matching = new Map<string, Series[]>();
  #sampleCount = 0;

  constructor(settings: QuerySettings) {
    this.#settings = settings;
  }

  /** Stores a sample, or returns why Prometheus would refuse it. */
  append({ labels, value }: Point, timeMs: number): string | undefined {
    const key = labelsKey(labels);
    let series = this.#series.get(key);
    if (series === undefined) {
      if (labels.length === 0) return "a series must have a name or a label";
      const twice = labels.find(({ name }, at) => name === labels[at - 1]?.name);
      if (twice !== undefined) return `the label ${twice.name} is given twice`;
      series = { labels, timesMs: [], values: [] };
      this.#series.set(key, series);
      this.#matching.clear();
    }
    const [lastMs, last] = [series.timesMs.at(-1) ?? -Infinity, series.values.at(-1) ?? "stale"];
    if (timeMs < lastMs) return `${formatLabels(labels)} already has a later sample`;
    if (timeMs === lastMs) {
      if (valueText(last) === valueText(value)) return undefined;
      return `${formatLabels(labels)} already has the value ${valueText(last)} at this time`;
    }
    this.#sampleCount +=
      typeof value === "object"
        ? HISTOGRAM_SAMPLES + value.positiveBuckets.length + value.negativeBuckets.length
        : 1;
    if (this.#sampleCount > SAMPLES_MAX) return `the test has over ${SAMPLES_MAX} samples`;
    series.timesMs.push(timeMs);
    series.values.push(value);
    return undefined;
  }

  /** Runs an instant query. A scalar is returned as one sample without labels. Throws an OpError. */
  query(expr: string, timeMs: number): Sample[] {
    const { parseOptions, delayedNameRemoval, subqueryStepMs } = this.#settings;
    const times = { startMs: timeMs, endMs: timeMs, stepMs: 0, lookbackMs: LOOKBACK_MS };
    const options = { ...times, subqueryStepMs, delayedNameRemoval };
    const plan = planQuery(parseExpr(expr, parseOptions), options);
    const { query, codec } = (kernels ??= { query: new QueryKernel(), codec: new SampleCodec() });
    const sets = plan.selectors.map((selector) => this.#select(selector, codec));
    const vector = packVector(evaluate(expr, plan, sets, query, QUERY_LIMITS).data, () => {});
    return finish(unpackVector(vector));
  }

  /** A line for each series, with its values and their times in seconds. */
  dump(): string[] {
    return [...this.#series.values()].sort(byLabels).map(({ labels, timesMs, values }) => {
      const samples = values.map((value, at) => `${valueText(value)}@${(timesMs[at] ?? 0) / 1000}`);
      return `${formatLabels(labels)} ${samples.join(" ")}`;
    });
  }

  #select({ matchers, minTimeMs, maxTimeMs }: SelectorPlan, codec: SampleCodec): EncodedSeriesSet {
    const key = JSON.stringify(matchers);
    let matching = this.#matching.get(key);
    if (matching === undefined) {
      const tests = matchers.map((matcher) => compileMatcher(matcher));
      matching = [...this.#series.values()]
        .filter(({ labels }) => tests.every((one) => one.matches(labelValue(labels, one.name))))
        .sort(byLabels);
      this.#matching.set(key, matching);
    }
    const found = matching.flatMap((series) => between(series, minTimeMs, maxTimeMs) ?? []);
    return found.length === 0 ? emptySeriesSet() : encodeSeries(found, codec);
  }
}

function between(series: Series, minTimeMs: number, maxTimeMs: number): BufferedSeries | undefined {
  const { labels, timesMs } = series;
  const first = lowerBound(timesMs, (timeMs) => timeMs < minTimeMs);
  const end = lowerBound(timesMs, (timeMs) => timeMs <= maxTimeMs);
  if (first === end) return undefined;
  const others = new Map<number, Uint8Array | "stale">();
  const values = series.values.slice(first, end).map((value, at) => {
    if (typeof value === "number") return value;
    others.set(at, value === "stale" ? value : Uint8Array.from(encodeHistogram(value)));
    return 0;
  });
  return { labels, timesMs: timesMs.slice(first, end), values, ...(others.size > 0 && { others }) };
}

function byLabels(left: Series, right: Series): number {
  return compareLabels(left.labels, right.labels);
}

export function valueText(value: Point["value"]): string {
  if (value === "stale") return value;
  return typeof value === "number" ? formatFloat(value) : formatHistogram(value);
}
