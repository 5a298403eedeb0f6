/** Native histograms in test scripts: their notation, their conversion from classic ones, and their comparison with a result. */
import { CUSTOM_BUCKETS_SCHEMA, type Histogram, RESET_HINT } from "../../src/model/histogram.ts";
import { parseFloatGo } from "../../src/promql/syntax/go-text.ts";
import { histogram } from "../testkit/histograms.ts";

type LabelMap = Readonly<Record<string, string>>;

interface ScriptSeries {
  readonly labels: LabelMap;
  readonly values: readonly (number | "stale" | Histogram | undefined)[];
}

const HINTS: Readonly<Record<string, Histogram["resetHint"]>> = {
  reset: RESET_HINT.reset,
  not_reset: RESET_HINT.noReset,
  gauge: RESET_HINT.gauge,
};

/** `{{…}}`, `{{…}}x3` or `{{…}}+{{…}}x3`. */
export function expandHistograms(token: string): Histogram[] {
  const [, first, sign, step, times] = /^\{\{(.*?)\}\}(?:([+-])\{\{(.*?)\}\})?(?:x(\d+))?$/.exec(
    token,
  )!;
  const all = [parseHistogram(first!)];
  for (let i = 0; i < Number(times ?? 0); i++) {
    const last = all[i]!;
    all.push(step === undefined ? last : added(last, parseHistogram(step), sign === "-" ? -1 : 1));
  }
  return all;
}

function parseHistogram(text: string): Histogram {
  const pairs = [...text.matchAll(/(\w+):\s*(?:\[(.*?)\]|(\S+))/g)];
  const fields = new Map(pairs.map(([, name, list, one]) => [name!, list ?? one!]));
  const list = (name: string): number[] =>
    (fields.get(name)?.match(/\S+/g) ?? []).map((number) => parseFloatGo(number)!);
  const number = (name: string): number => list(name)[0] ?? 0;
  const spans = (offset: string, buckets: string): Histogram["positiveSpans"] =>
    list(buckets).length === 0 ? [] : [{ offset: number(offset), length: list(buckets).length }];
  return {
    isFloat: true,
    resetHint: HINTS[fields.get("counter_reset_hint") ?? ""] ?? RESET_HINT.unknown,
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

type Side = "positive" | "negative";

/** Index and count. */
function bucketsOf(one: Histogram, side: Side): [number, number][] {
  let index = 0;
  const indexes = one[`${side}Spans`].flatMap(({ offset, length }) => {
    index += offset;
    return Array.from({ length }, () => index++);
  });
  return indexes.map((at, i) => [at, one[`${side}Buckets`][i]!]);
}

/** For equal zero thresholds. */
function added(left: Histogram, right: Histogram, sign: number): Histogram {
  const schema = Math.min(left.schema, right.schema);
  const sideOf = (side: Side): { spans: Histogram["positiveSpans"]; counts: number[] } => {
    const counts = new Map<number, number>();
    for (const [one, factor] of [
      [left, 1],
      [right, sign],
    ] as const) {
      for (const [index, count] of bucketsOf(one, side)) {
        const merged = Math.ceil(index / 2 ** (one.schema - schema));
        counts.set(merged, (counts.get(merged) ?? 0) + factor * count);
      }
    }
    const indexes = [...counts.keys()].sort((a, b) => a - b);
    return {
      spans: indexes.map((index, i) => ({ offset: index - (indexes[i - 1] ?? -1) - 1, length: 1 })),
      counts: indexes.map((index) => counts.get(index)!),
    };
  };
  const [positive, negative] = [sideOf("positive"), sideOf("negative")];
  const hints = [left.resetHint, right.resetHint];
  const isKept = sign < 0 || hints[0] === hints[1];
  const otherHint = hints.includes(RESET_HINT.gauge) ? RESET_HINT.gauge : RESET_HINT.unknown;
  return {
    ...left,
    resetHint: isKept ? left.resetHint : otherHint,
    schema,
    zeroCount: left.zeroCount + sign * right.zeroCount,
    count: left.count + sign * right.count,
    sum: left.sum + sign * right.sum,
    positiveSpans: positive.spans,
    positiveBuckets: positive.counts,
    negativeSpans: negative.spans,
    negativeBuckets: negative.counts,
  };
}

interface Classic {
  readonly buckets: Map<number, number>;
  count?: number;
  sum?: number;
}

/** For `load_with_nhcb`: each classic histogram as a native one with custom buckets. */
export function asCustomBuckets(all: readonly ScriptSeries[]): ScriptSeries[] {
  const found = new Map<string, { labels: LabelMap; steps: (Classic | undefined)[] }>();
  for (const {
    labels: { le = "", __name__: name = "", ...rest },
    values,
  } of all) {
    const [, base, part] = /^(.*)_(bucket|count|sum)$/.exec(name) ?? [];
    const bound = parseFloatGo(le) ?? Number.NaN;
    if (base === undefined || (part === "bucket" && Number.isNaN(bound))) continue;
    const labels = { ...rest, __name__: base };
    const key = JSON.stringify(Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)));
    const steps = found.get(key)?.steps ?? [];
    found.set(key, { labels, steps });
    for (const [i, value] of values.entries()) {
      if (typeof value !== "number") continue;
      const classic: Classic = (steps[i] ??= { buckets: new Map() });
      if (part === "count" || part === "sum") classic[part] = value;
      else if (!classic.buckets.has(bound)) classic.buckets.set(bound, value);
    }
  }
  return [...found.values()].map(({ labels, steps }) => ({
    labels,
    values: Array.from(steps, (classic) => classic && converted(classic)),
  }));
}

function converted({ buckets, count, sum = 0 }: Classic): Histogram {
  const sorted = [...buckets].sort(([a], [b]) => a - b);
  const total = count ?? sorted.at(-1)?.[1] ?? 0;
  if (!buckets.has(Infinity)) sorted.push([Infinity, total]);
  return histogram({
    isFloat: true,
    schema: CUSTOM_BUCKETS_SCHEMA,
    count: total,
    sum,
    positiveBuckets: sorted.map(([, upTo], i) => upTo - (sorted[i - 1]?.[1] ?? 0)),
    customValues: sorted.slice(0, -1).map(([bound]) => bound),
  });
}

/** A histogram in the query API's JSON. */
export interface ShownHistogram {
  readonly count: string;
  readonly sum: string;
  readonly buckets?: readonly (readonly [rule: number, ...numbers: string[]])[];
}

/** Count, sum, and the boundary rule, bounds and count of each bucket. */
export function shownNumbers({ count, sum, buckets = [] }: ShownHistogram): number[] {
  return [count, sum, ...buckets.flat()].map((text) => parseFloatGo(String(text))!);
}

/** The same of a histogram that a script expects. */
export function expectedNumbers(one: Histogram): number[] {
  const { schema, zeroThreshold, zeroCount, customValues } = one;
  const isCustom = schema === CUSTOM_BUCKETS_SCHEMA;
  const bound = (index: number): number => {
    if (isCustom) return customValues[index] ?? (index < 0 ? -Infinity : Infinity);
    return Math.max(zeroThreshold, 2 ** (index / 2 ** schema));
  };
  const buckets = [
    ...bucketsOf(one, "negative")
      .reverse()
      .map(([index, count]) => [1, -bound(index), -bound(index - 1), count]),
    ...(zeroCount > 0 ? [[3, -zeroThreshold, zeroThreshold, zeroCount]] : []),
    ...bucketsOf(one, "positive").map(([index, count]) => [
      isCustom && index === 0 ? 3 : 0,
      bound(index - 1),
      bound(index),
      count,
    ]),
  ];
  return [one.count, one.sum, ...buckets.filter((bucket) => bucket[3] !== 0).flat()];
}
