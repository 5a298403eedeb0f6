/** The fields of OTLP's metrics messages that Muninn reads, by their names in JSON. Others are skipped. */

export type ScalarType =
  | "string"
  | "bool"
  | "double"
  | "int64"
  | "uint64"
  | "uint32"
  | "sint32"
  | "fixed64"
  | "sfixed64"
  | "temporality"
  | "base64"
  /** Trace and span ids, unlike other bytes. */
  | "hex";

export interface JsonField {
  readonly name: string;
  readonly nameBytes: Uint8Array;
  /** `"name":`, to be compared four bytes at a time. */
  readonly key: DataView;
  readonly keyBytes: number;
  readonly number: number;
  readonly type: ScalarType | JsonMessage;
  readonly isRepeated: boolean;
}

export type JsonMessage = JsonField[];

type Fields = Readonly<Record<string, readonly [number: number, type: ScalarType | JsonMessage]>>;

/** A name that ends in [] is repeated. The specification asks for camel case, but snake case is in use too. */
function message(fields: Fields, into: JsonMessage = []): JsonMessage {
  const snakeCase: JsonField[] = [];
  for (const [key, [number, type]] of Object.entries(fields)) {
    const name = key.replace("[]", "");
    const named = (text: string): JsonField => ({
      name,
      nameBytes: new TextEncoder().encode(text),
      key: new DataView(new TextEncoder().encode(`"${text}":`).buffer),
      keyBytes: text.length + 3,
      number,
      type,
      isRepeated: name !== key,
    });
    into.push(named(name));
    const snake = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    if (snake !== name) snakeCase.push(named(snake));
  }
  for (const field of snakeCase) into.push(field);
  return into;
}

const ANY_VALUE: JsonMessage = [];
export const KEY_VALUE: JsonMessage = message({ key: [1, "string"], value: [2, ANY_VALUE] });
message(
  {
    stringValue: [1, "string"],
    boolValue: [2, "bool"],
    intValue: [3, "int64"],
    doubleValue: [4, "double"],
    arrayValue: [5, message({ "values[]": [1, ANY_VALUE] })],
    kvlistValue: [6, message({ "values[]": [1, KEY_VALUE] })],
    bytesValue: [7, "base64"],
  },
  ANY_VALUE,
);

const EXEMPLAR = message({
  timeUnixNano: [2, "fixed64"],
  asDouble: [3, "double"],
  spanId: [4, "hex"],
  traceId: [5, "hex"],
  asInt: [6, "sfixed64"],
  "filteredAttributes[]": [7, KEY_VALUE],
});

const TIMES: Fields = { startTimeUnixNano: [2, "fixed64"], timeUnixNano: [3, "fixed64"] };
const TOTALS: Fields = { ...TIMES, count: [4, "fixed64"], sum: [5, "double"] };

const NUMBER_POINT = message({
  ...TIMES,
  asDouble: [4, "double"],
  "exemplars[]": [5, EXEMPLAR],
  asInt: [6, "sfixed64"],
  "attributes[]": [7, KEY_VALUE],
  flags: [8, "uint32"],
});

const HISTOGRAM_POINT = message({
  ...TOTALS,
  "bucketCounts[]": [6, "fixed64"],
  "explicitBounds[]": [7, "double"],
  "exemplars[]": [8, EXEMPLAR],
  "attributes[]": [9, KEY_VALUE],
  flags: [10, "uint32"],
});

const BUCKETS = message({ offset: [1, "sint32"], "bucketCounts[]": [2, "uint64"] });

const EXPONENTIAL_POINT = message({
  ...TOTALS,
  "attributes[]": [1, KEY_VALUE],
  scale: [6, "sint32"],
  zeroCount: [7, "fixed64"],
  positive: [8, BUCKETS],
  negative: [9, BUCKETS],
  flags: [10, "uint32"],
  "exemplars[]": [11, EXEMPLAR],
  zeroThreshold: [14, "double"],
});

const SUMMARY_POINT = message({
  ...TOTALS,
  "quantileValues[]": [6, message({ quantile: [1, "double"], value: [2, "double"] })],
  "attributes[]": [7, KEY_VALUE],
  flags: [8, "uint32"],
});

const AGGREGATED: Fields = { aggregationTemporality: [2, "temporality"] };

const METRIC = message({
  name: [1, "string"],
  description: [2, "string"],
  unit: [3, "string"],
  gauge: [5, message({ "dataPoints[]": [1, NUMBER_POINT] })],
  sum: [7, message({ "dataPoints[]": [1, NUMBER_POINT], ...AGGREGATED, isMonotonic: [3, "bool"] })],
  histogram: [9, message({ "dataPoints[]": [1, HISTOGRAM_POINT], ...AGGREGATED })],
  exponentialHistogram: [10, message({ "dataPoints[]": [1, EXPONENTIAL_POINT], ...AGGREGATED })],
  summary: [11, message({ "dataPoints[]": [1, SUMMARY_POINT] })],
});

const SCOPE_METRICS = message({
  scope: [
    1,
    message({ name: [1, "string"], version: [2, "string"], "attributes[]": [3, KEY_VALUE] }),
  ],
  "metrics[]": [2, METRIC],
  schemaUrl: [3, "string"],
});

const RESOURCE_METRICS = message({
  resource: [1, message({ "attributes[]": [1, KEY_VALUE] })],
  "scopeMetrics[]": [2, SCOPE_METRICS],
  "instrumentationLibraryMetrics[]": [1000, SCOPE_METRICS],
});

export const EXPORT_REQUEST: JsonMessage = message({ "resourceMetrics[]": [1, RESOURCE_METRICS] });
