/** Generated OTLP requests in the shape of their JSON, and the decoders run to the end. */
import * as fc from "fast-check";
import { jsonToProtobuf } from "../../src/wire/otlp/json.ts";
import { ProtoWriter } from "../../src/wire/otlp/proto-writer.ts";

export function finish<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

export function transcode(json: string | Uint8Array): Buffer {
  const out = new ProtoWriter(16, 2 ** 24, () => new Error("too large"));
  finish(jsonToProtobuf(Buffer.from(json), out, 50));
  return out.written;
}

type Fields = Record<string, fc.Arbitrary<unknown>>;

const some = (fields: Fields): fc.Arbitrary<object> => fc.record(fields, { requiredKeys: [] });
const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 3 });
const either = (fields: Fields): fc.Arbitrary<object> =>
  fc.oneof(
    fc.constant({}),
    ...Object.entries(fields).map(([key, one]) => fc.record({ [key]: one })),
  );
const merged = (...parts: fc.Arbitrary<object>[]): fc.Arbitrary<object> =>
  fc.tuple(...parts).map((all) => Object.assign({}, ...all) as object);

const text = fc.oneof(
  fc.string({ unit: "binary", maxLength: 5 }),
  fc.string({ maxLength: 5 }),
  fc.integer({ min: 110, max: 130 }).map((length) => "x".repeat(length)),
  fc.constantFrom("service.name", "a.b", "a_b", "le", "x".repeat(200)),
);
const double = fc.double().map((value) => (Number.isFinite(value) ? value + 0 : String(value)));
const signed = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String);
const unsigned = fc.oneof(fc.nat(5), fc.bigInt(0n, 2n ** 64n - 1n).map(String));
const bytes = (length: number, encoding: "hex" | "base64"): fc.Arbitrary<string> =>
  fc
    .uint8Array({ minLength: length, maxLength: length })
    .map((one) => Buffer.from(one).toString(encoding));

const scalars: Fields = {
  stringValue: text,
  boolValue: fc.boolean(),
  intValue: signed,
  doubleValue: double,
  bytesValue: bytes(5, "base64"),
};
const attributes = few(
  fc.record({
    key: text,
    value: either({
      ...scalars,
      arrayValue: fc.record({ values: few(either(scalars)) }),
      kvlistValue: fc.record({ values: few(fc.record({ key: text, value: either(scalars) })) }),
    }),
  }),
);
const number = either({ asDouble: double, asInt: signed });
const exemplars = few(
  merged(
    number,
    some({
      timeUnixNano: unsigned,
      traceId: bytes(16, "hex"),
      spanId: bytes(8, "hex"),
      filteredAttributes: attributes,
    }),
  ),
);
const common: Fields = {
  attributes,
  startTimeUnixNano: unsigned,
  timeUnixNano: unsigned,
  flags: fc.nat(3),
};
const totals: Fields = { ...common, count: unsigned, sum: double };
const buckets = some({ offset: fc.integer(), bucketCounts: fc.array(unsigned) });
const numberPoints = few(merged(number, some({ ...common, exemplars })));
const aggregationTemporality = fc.constantFrom(2, 2, 2, 1, 0);

const metric = merged(
  fc.record({ name: text }),
  some({ description: text, unit: text, metadata: attributes }),
  either({
    gauge: fc.record({ dataPoints: numberPoints }),
    sum: fc.record({ dataPoints: numberPoints, aggregationTemporality, isMonotonic: fc.boolean() }),
    histogram: fc.record({
      aggregationTemporality,
      dataPoints: few(
        some({
          ...totals,
          exemplars,
          bucketCounts: few(unsigned),
          explicitBounds: few(double),
          min: double,
        }),
      ),
    }),
    exponentialHistogram: fc.record({
      aggregationTemporality,
      dataPoints: few(
        some({
          ...totals,
          exemplars,
          scale: fc.oneof(fc.integer({ min: -5, max: 20 }), fc.integer()),
          zeroCount: unsigned,
          zeroThreshold: fc.constantFrom(0, 0.5, -1),
          positive: buckets,
          negative: buckets,
          max: double,
        }),
      ),
    }),
    summary: fc.record({
      dataPoints: few(
        some({ ...totals, quantileValues: few(some({ quantile: double, value: double })) }),
      ),
    }),
  }),
);

const scopeMetrics = merged(
  fc.record({ metrics: few(metric) }),
  some({ scope: some({ name: text, version: text, attributes }), schemaUrl: text }),
);

export const anyOtlpRequest: fc.Arbitrary<object> = fc.record({
  resourceMetrics: few(
    merged(
      fc.record({ scopeMetrics: few(scopeMetrics) }),
      some({ resource: some({ attributes, droppedAttributesCount: fc.nat() }), schemaUrl: text }),
    ),
  ),
});
