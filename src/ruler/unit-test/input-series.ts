/** The input series of a test, which are stored as its time passes. */
import { CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../model/histogram.ts";
import { NotationError } from "../../promql/notation/numbers.ts";
import { type NotedSeries, parseSeries, type SeriesValue } from "../../promql/notation/series.ts";
import { labelsKey } from "../eval/label-sets.ts";
import type { RuleTest } from "./test-file.ts";
import { SAMPLES_MAX, type TestStorage } from "./test-storage.ts";

/** Ends one test. The message begins with the place. */
export class TestError extends Error {
  override name = "TestError";
}

export class InputSeries {
  readonly #test: RuleTest;
  readonly #series = new Map<string, NotedSeries & { readonly place: string }>();
  /** The index of the first values that are not stored. */
  #next = 0;

  /** Throws a TestError. */
  constructor(test: RuleTest, warn: (text: string) => void) {
    this.#test = test;
    // promtool joins all series into one text, and reads it up to the first empty line.
    const lines = test.series.flatMap(({ place, text }) =>
      text.split("\n").map((line) => ({ place, text: line.trim() })),
    );
    for (const [at, { place, text }] of lines.entries()) {
      if (text === "" || text.startsWith("#")) {
        if (lines.slice(at + 1).every((line) => line.text === "")) break;
        warn(
          `${place}: as in promtool, the series after this empty line are ignored; if values is a block, begin it with >-`,
        );
        break;
      }
      const series = parsed(place, text);
      this.#series.set(labelsKey(series.labels), { ...series, place });
    }
  }

  /** Throws a TestError if the series have too many values up to this time. */
  checkSize(untilMs: number): void {
    const end = this.#countUntil(untilMs);
    const count = this.#series.values().reduce((sum, one) => sum + Math.min(one.count, end), 0);
    if (count <= SAMPLES_MAX) return;
    throw new TestError(
      `${this.#test.place}: the input series have ${count} values up to the last eval_time, more than ${SAMPLES_MAX}; lengthen interval, or shorten eval_time`,
    );
  }

  #countUntil(timeMs: number): number {
    return Math.floor((timeMs - this.#test.startMs) / this.#test.intervalMs) + 1;
  }

  /** Throws a TestError. */
  storeUntil(timeMs: number, storage: TestStorage): void {
    const { startMs, intervalMs } = this.#test;
    const end = this.#countUntil(timeMs);
    for (const { labels: given, values, place } of this.#series.values()) {
      const labels = given.filter(({ value }) => value !== "");
      for (let at = this.#next; at < end; at++) {
        const { done, value } = values.next() as IteratorResult<SeriesValue, undefined>;
        if (done === true) break;
        if (value === undefined) continue;
        const refusal =
          (typeof value === "object" ? histogramFault(value) : undefined) ??
          storage.append({ labels, value }, startMs + at * intervalMs);
        if (refusal !== undefined) throw new TestError(`${place}: value ${at + 1}: ${refusal}`);
      }
    }
    this.#next = end;
  }
}

function parsed(place: string, text: string): NotedSeries {
  try {
    return parseSeries(text);
  } catch (error) {
    if (!(error instanceof NotationError)) throw error;
    throw new TestError(`${place}: input series: ${error.message}`);
  }
}

function histogramFault(histogram: Histogram): string | undefined {
  const { schema, customValues: bounds, positiveSpans, negativeBuckets } = histogram;
  if ([...histogram.positiveBuckets, ...negativeBuckets].some((count) => count < 0)) {
    return "a bucket's count is negative";
  }
  if (schema !== CUSTOM_BUCKETS_SCHEMA) {
    if (schema < -4 || schema > 8) return "the schema must be -4 to 8, or -53 for custom buckets";
    return bounds.length > 0 ? "custom_values need schema:-53" : undefined;
  }
  if (histogram.zeroCount !== 0 || histogram.zeroThreshold !== 0 || negativeBuckets.length > 0) {
    return "custom buckets exclude z_bucket, z_bucket_w and n_buckets";
  }
  const end = positiveSpans.reduce((sum, { offset, length }) => sum + offset + length, 0);
  const fits = (positiveSpans[0]?.offset ?? 0) >= 0 && end <= bounds.length + 1;
  const ascends = bounds.every(
    (one, i) => one < Infinity && (i === 0 || one > (bounds[i - 1] ?? 0)),
  );
  return fits && ascends
    ? undefined
    : "custom_values must ascend, and bound all but the last bucket";
}
