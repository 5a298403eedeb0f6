/** Native histograms in the notation of test series: `{{schema:1 count:3 sum:5 buckets:[1 2]}}`. */
import { maxOf } from "../../base/arrays.ts";
import { exponentialBound } from "../../kernel/host/bucket-bounds.ts";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram, RESET_HINT } from "../../model/histogram.ts";
import { formatShort } from "../syntax/go-text.ts";
import { NotationError, readNumber } from "./numbers.ts";

/** By RESET_HINT. */
const HINTS = ["unknown", "reset", "not_reset", "gauge"];
const FIELD =
  /\s*(?:(schema|offset|n_offset):(-?\d+)|(count|sum|z_bucket|z_bucket_w|counter_reset_hint):(\S+)|(buckets|n_buckets|custom_values):\[([^\]]+)\])(?=\s|$)/iy;

/** `text` is what stands between the double braces. */
export function parseHistogram(text: string): Histogram {
  const fields = new Map<string, string>();
  for (let at = 0; at < text.trimEnd().length; at = FIELD.lastIndex) {
    FIELD.lastIndex = at;
    const [, name, value = ""] = FIELD.exec(text)?.filter((part) => part !== undefined) ?? [];
    if (name === undefined || fields.has(name.toLowerCase())) {
      throw new NotationError(`invalid or repeated histogram field at "${text.slice(at).trim()}"`);
    }
    fields.set(name.toLowerCase(), value);
  }
  const list = (name: string): number[] => (fields.get(name)?.match(/\S+/g) ?? []).map(readNumber);
  const number = (name: string): number => list(name)[0] ?? 0;
  const spans = (offset: string, buckets: string): Histogram["positiveSpans"] =>
    list(buckets).length === 0 ? [] : [{ offset: number(offset), length: list(buckets).length }];
  const hint = HINTS.indexOf(fields.get("counter_reset_hint")?.toLowerCase() ?? "unknown");
  if (hint < 0) throw new NotationError(`counter_reset_hint must be one of ${HINTS.join(", ")}`);
  return {
    isFloat: true,
    resetHint: hint as Histogram["resetHint"],
    schema: number("schema"),
    zeroThreshold: number("z_bucket_w"),
    zeroCount: number("z_bucket"),
    count: number("count"),
    sum: number("sum"),
    positiveSpans: spans("offset", "buckets"),
    negativeSpans: spans("n_offset", "n_buckets"),
    positiveBuckets: list("buckets"),
    negativeBuckets: list("n_buckets"),
    customValues: list("custom_values"),
  };
}

/** Without the reset hint, which queries do not keep, and without empty buckets at either end. */
export function formatHistogram(histogram: Histogram): string {
  const number = (name: string, value: number): string[] =>
    value === 0 ? [] : [`${name}:${formatShort(value)}`];
  const list = (name: string, values: readonly number[]): string[] =>
    values.length === 0 ? [] : [`${name}:[${values.map(formatShort).join(" ")}]`];
  const buckets = (side: Side, prefix: string): string[] => {
    const filled = bucketsOf(histogram, side).filter(([, count]) => count !== 0);
    const [first, last] = [filled[0]?.[0] ?? 0, filled.at(-1)?.[0] ?? -1];
    const byIndex = new Map(filled);
    const counts = Array.from({ length: last - first + 1 }, (_, i) => byIndex.get(first + i) ?? 0);
    return [...number(`${prefix}offset`, first), ...list(`${prefix}buckets`, counts)];
  };
  const { schema } = histogram;
  const fields = [
    number("schema", schema),
    number("count", histogram.count),
    number("sum", histogram.sum),
    number("z_bucket", histogram.zeroCount),
    number("z_bucket_w", histogram.zeroThreshold),
    list("custom_values", schema === CUSTOM_BUCKETS_SCHEMA ? histogram.customValues : []),
    buckets("positive", ""),
    buckets("negative", "n_"),
  ];
  return `{{${fields.flat().join(" ")}}}`;
}

type Side = "positive" | "negative";

/** Index and count. */
export function bucketsOf(one: Histogram, side: Side): [number, number][] {
  let index = 0;
  const indexes = one[`${side}Spans`].flatMap(({ offset, length }) => {
    index += offset;
    return Array.from({ length }, () => index++);
  });
  return indexes.map((at, i) => [at, one[`${side}Buckets`][i] ?? 0]);
}

/** Throws unless `right` can be added to `left`. */
export function checkStep(left: Histogram, right: Histogram): void {
  const isCustom = (one: Histogram): boolean => one.schema === CUSTOM_BUCKETS_SCHEMA;
  if (left.schema > right.schema || isCustom(left) !== isCustom(right)) {
    throw new NotationError(`a step of schema ${right.schema} does not fit schema ${left.schema}`);
  }
  if (left.customValues.join() !== right.customValues.join()) {
    throw new NotationError("a step must have the custom_values of the first histogram");
  }
}

/** The next value of `left+right` or `left-right`. */
export function added(left: Histogram, right: Histogram, sign: 1 | -1): Histogram {
  const zeroThreshold = commonThreshold([left, right]);
  let zeroCount = left.zeroCount + sign * right.zeroCount;
  const sideOf = (side: Side): { spans: Histogram["positiveSpans"]; counts: number[] } => {
    const counts = new Map<number, number>();
    for (const [one, factor] of [
      [left, 1],
      [right, sign],
    ] as const) {
      for (const [index, count] of bucketsOf(one, side)) {
        const merged = Math.ceil(index / 2 ** (one.schema - left.schema));
        const isZero = one.zeroThreshold < zeroThreshold && bound(one, index - 1) < zeroThreshold;
        if (isZero) zeroCount += factor * count;
        else counts.set(merged, (counts.get(merged) ?? 0) + factor * count);
      }
    }
    const indexes = [...counts.keys()].sort((a, b) => a - b);
    return {
      spans: indexes.map((index, i) => ({ offset: index - (indexes[i - 1] ?? -1) - 1, length: 1 })),
      counts: indexes.map((index) => counts.get(index) ?? 0),
    };
  };
  const [positive, negative] = [sideOf("positive"), sideOf("negative")];
  const hints = [left.resetHint, right.resetHint];
  const isKept = sign < 0 || hints[0] === hints[1];
  const otherHint = hints.includes(RESET_HINT.gauge) ? RESET_HINT.gauge : RESET_HINT.unknown;
  return {
    ...left,
    resetHint: isKept ? left.resetHint : otherHint,
    zeroThreshold,
    zeroCount,
    count: left.count + sign * right.count,
    sum: left.sum + sign * right.sum,
    positiveSpans: positive.spans,
    positiveBuckets: positive.counts,
    negativeSpans: negative.spans,
    negativeBuckets: negative.counts,
  };
}

function bound({ schema }: Histogram, index: number): number {
  return exponentialBound(index, schema);
}

/** The widest zero bucket, widened further until it cuts no filled bucket of a histogram that it changes. */
function commonThreshold(all: readonly Histogram[]): number {
  let threshold = maxOf(all.map(({ zeroThreshold }) => zeroThreshold));
  for (let before = -1; threshold > before;) {
    before = threshold;
    for (const one of all.filter(({ zeroThreshold }) => zeroThreshold < threshold)) {
      for (const [index, count] of [...bucketsOf(one, "positive"), ...bucketsOf(one, "negative")]) {
        if (count !== 0 && bound(one, index - 1) < threshold) {
          threshold = Math.max(threshold, bound(one, index));
        }
      }
    }
  }
  return threshold;
}
