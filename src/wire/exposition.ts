/**
 * What a Prometheus scrapes: the text format 0.0.4, and length-delimited `io.prometheus.client.MetricFamily` messages.
 * https://prometheus.io/docs/instrumenting/exposition_formats/
 */
import protobuf from "protobufjs/light.js";
import {
  type BucketSpan,
  CUSTOM_BUCKETS_SCHEMA,
  type Histogram,
  RESET_HINT,
} from "../model/histogram.ts";
import type { Labels } from "../model/labels.ts";

/** How names with other characters than the classic ones are written. */
export const ESCAPINGS = ["underscores", "allow-utf-8", "dots", "values"] as const;
export type Escaping = (typeof ESCAPINGS)[number];

export interface Exposition {
  readonly format: "text" | "protobuf";
  readonly escaping: Escaping;
}

const PROTOBUF_TYPE = "application/vnd.google.protobuf";
const PROTO = "io.prometheus.client.MetricFamily";

/** The first format of an Accept header that is served, by weight; text otherwise. */
export function negotiateExposition(accept: string): Exposition {
  const wishes = accept.split(",").map((entry) => {
    const [type = "", ...rest] = entry.split(";").map((part) => part.trim());
    const parameters = new Map(rest.map((part) => part.split("=", 2) as [string, string]));
    return { type, parameters, weight: Number(parameters.get("q") ?? 1) || 0 };
  });
  let escaping: Escaping = "underscores";
  for (const { type, parameters } of wishes.sort((a, b) => b.weight - a.weight)) {
    // Prometheus names the escaping only with newer formats, and means it for the older ones too.
    escaping = ESCAPINGS.find((name) => name === parameters.get("escaping")) ?? escaping;
    const isDelimited =
      parameters.get("proto") === PROTO && parameters.get("encoding") === "delimited";
    if (type === PROTOBUF_TYPE && isDelimited) return { format: "protobuf", escaping };
    if (type === "text/plain" && (parameters.get("version") ?? "0.0.4") === "0.0.4") break;
  }
  return { format: "text", escaping };
}

export function expositionType({ format, escaping }: Exposition): string {
  return format === "text"
    ? `text/plain; version=0.0.4; charset=utf-8; escaping=${escaping}`
    : `${PROTOBUF_TYPE}; proto=${PROTO}; encoding=delimited; escaping=${escaping}`;
}

const CLASSIC_METRIC = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;
const CLASSIC_LABEL = /^[a-zA-Z_][a-zA-Z0-9_]*$/;
const NOT_CLASSIC = /^[0-9]|[^a-zA-Z0-9_:]/gu;
const NOT_CLASSIC_OR_UNDERSCORE = /^[0-9]|[^a-zA-Z0-9:]/gu;

export function escapedName(name: string, escaping: Escaping): string {
  if (escaping === "allow-utf-8" || CLASSIC_METRIC.test(name)) return name;
  if (escaping === "underscores") return name.replace(NOT_CLASSIC, "_");
  if (escaping === "dots") {
    return name.replace(NOT_CLASSIC_OR_UNDERSCORE, (found) => (found === "." ? "_dot_" : "__"));
  }
  return `U__${name.replace(NOT_CLASSIC_OR_UNDERSCORE, (found) =>
    found === "_" ? "__" : `_${found.codePointAt(0)?.toString(16)}_`,
  )}`;
}

function quoted(text: string): string {
  return `"${text.replace(/[\\"\n]/g, (found) => (found === "\n" ? "\\n" : `\\${found}`))}"`;
}

/** The text format has no gauge histograms. */
export function typeLine(name: string, familyType: number): string {
  const type = familyType === FAMILY_TYPES.untyped ? "untyped" : "histogram";
  return `# TYPE ${CLASSIC_METRIC.test(name) ? name : quoted(name)} ${type}\n`;
}

/** Undefined for a histogram that text cannot express. `labels` are without the name, and at least one. */
export function sampleText(
  name: string,
  labels: Labels,
  value: number | Histogram,
  timeMs: number,
  format: (value: number) => string,
): string | undefined {
  if (typeof value === "number") return sampleLine(name, labels, format(value), timeMs);
  // A second `le` would fail the whole scrape.
  if (value.schema !== CUSTOM_BUCKETS_SCHEMA || labels.some((label) => label.name === "le"))
    return undefined;
  const { totals, count } = classicCounts(value);
  const buckets = [...totals, count].map((total, index) => {
    const le = { name: "le", value: format(value.customValues[index] ?? Infinity) };
    return sampleLine(`${name}_bucket`, [...labels, le], format(total), timeMs);
  });
  return [
    ...buckets,
    sampleLine(`${name}_sum`, labels, format(value.sum), timeMs),
    sampleLine(`${name}_count`, labels, format(count), timeMs),
  ].join("");
}

function sampleLine(name: string, labels: Labels, value: string, timeMs: number): string {
  const pairs = labels.map(
    (label) =>
      `${CLASSIC_LABEL.test(label.name) ? label.name : quoted(label.name)}=${quoted(label.value)}`,
  );
  const opening = CLASSIC_METRIC.test(name) ? `${name}{` : `{${quoted(name)},`;
  return `${opening}${pairs.join(",")}} ${value} ${timeMs}\n`;
}

export const FAMILY_TYPES = { untyped: 3, histogram: 4, gaugeHistogram: 5 } as const;

export function familyTypeOf(value: number | Histogram): number {
  if (typeof value === "number") return FAMILY_TYPES.untyped;
  return value.resetHint === RESET_HINT.gauge
    ? FAMILY_TYPES.gaugeHistogram
    : FAMILY_TYPES.histogram;
}

const root = protobuf.Root.fromJSON({
  nested: {
    MetricFamily: {
      edition: "proto2",
      fields: {
        name: { type: "string", id: 1 },
        type: { type: "int32", id: 3 },
        metrics: { rule: "repeated", type: "bytes", id: 4 },
      },
    },
    Metric: {
      edition: "proto2",
      fields: {
        labels: { rule: "repeated", type: "LabelPair", id: 1 },
        untyped: { type: "Untyped", id: 5 },
        timeMs: { type: "int64", id: 6 },
        histogram: { type: "Histogram", id: 7 },
      },
    },
    LabelPair: {
      edition: "proto2",
      fields: { name: { type: "string", id: 1 }, value: { type: "string", id: 2 } },
    },
    Untyped: { edition: "proto2", fields: { value: { type: "double", id: 1 } } },
    Histogram: {
      edition: "proto2",
      fields: {
        count: { type: "uint64", id: 1 },
        sum: { type: "double", id: 2 },
        buckets: { rule: "repeated", type: "Bucket", id: 3 },
        countFloat: { type: "double", id: 4 },
        schema: { type: "sint32", id: 5 },
        zeroThreshold: { type: "double", id: 6 },
        zeroCount: { type: "uint64", id: 7 },
        zeroCountFloat: { type: "double", id: 8 },
        negativeSpans: { rule: "repeated", type: "BucketSpan", id: 9 },
        negativeDeltas: { rule: "repeated", type: "sint64", id: 10 },
        negativeCounts: { rule: "repeated", type: "double", id: 11 },
        positiveSpans: { rule: "repeated", type: "BucketSpan", id: 12 },
        positiveDeltas: { rule: "repeated", type: "sint64", id: 13 },
        positiveCounts: { rule: "repeated", type: "double", id: 14 },
      },
    },
    Bucket: {
      edition: "proto2",
      fields: {
        count: { type: "uint64", id: 1 },
        upperBound: { type: "double", id: 2 },
        countFloat: { type: "double", id: 4 },
      },
    },
    BucketSpan: {
      edition: "proto2",
      fields: { offset: { type: "sint32", id: 1 }, length: { type: "uint32", id: 2 } },
    },
  },
});

const familyType = root.lookupType("MetricFamily");
const metricType = root.lookupType("Metric");

export function encodeMetric(
  labels: Labels,
  value: number | Histogram,
  timeMs: number,
): Uint8Array {
  const sample =
    typeof value === "number" ? { untyped: { value } } : { histogram: histogramFields(value) };
  return metricType.encode({ labels, timeMs, ...sample }).finish();
}

/** With its length in front. */
export function encodeFamily(
  name: string,
  type: number,
  metrics: readonly Uint8Array[],
): Uint8Array {
  return familyType.encodeDelimited({ name, type, metrics }).finish();
}

/** An empty native histogram needs a span, or it is taken for a classic one. */
const EMPTY_SPAN: BucketSpan = { offset: 0, length: 0 };

function histogramFields(histogram: Histogram): object {
  const { schema, zeroThreshold, zeroCount, count, sum } = histogram;
  const { positiveSpans, negativeSpans, positiveBuckets, negativeBuckets } = histogram;
  // Readers tell the two kinds apart by a float count above zero.
  const isFloat = histogram.isFloat && count > 0;
  const counted = (value: number): object => (isFloat ? { countFloat: value } : { count: value });
  if (schema === CUSTOM_BUCKETS_SCHEMA) {
    const classic = classicCounts(histogram);
    const buckets = classic.totals.map((total, index) => ({
      upperBound: histogram.customValues[index],
      ...counted(total),
    }));
    return { ...counted(classic.count), sum, buckets };
  }
  const counts = isFloat
    ? {
        zeroCountFloat: zeroCount,
        positiveCounts: positiveBuckets,
        negativeCounts: negativeBuckets,
      }
    : {
        zeroCount,
        positiveDeltas: deltas(positiveBuckets),
        negativeDeltas: deltas(negativeBuckets),
      };
  const spans = positiveSpans.length + negativeSpans.length > 0 ? positiveSpans : [EMPTY_SPAN];
  const layout = { schema, zeroThreshold, positiveSpans: spans, negativeSpans };
  return { ...counted(count), sum, ...layout, ...counts };
}

function deltas(counts: readonly number[]): number[] {
  return counts.map((count, index) => count - (counts[index - 1] ?? 0));
}

/** The formats have no custom buckets, so they become those of a classic histogram: `totals` up to each bound, and `count` up to +Inf. */
function classicCounts(histogram: Histogram): { totals: number[]; count: number } {
  const { positiveSpans, positiveBuckets, customValues } = histogram;
  const counts = new Map<number, number>();
  let index = 0;
  for (const { offset, length } of positiveSpans) {
    index += offset;
    for (let i = 0; i < length; i++) counts.set(index++, positiveBuckets[counts.size] ?? 0);
  }
  let total = 0;
  const totals = customValues.map((_, bucket) => {
    total += counts.get(bucket) ?? 0;
    return total;
  });
  // Rounding can leave a computed count below the sum of the buckets, which would make the last bucket negative.
  const count = Math.max(histogram.count, total + (counts.get(customValues.length) ?? 0));
  return { totals, count };
}
