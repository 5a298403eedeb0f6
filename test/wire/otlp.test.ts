import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { attributes, encodeOtlp, OTLP_REQUEST, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { type Attribute, valueOf } from "../../src/wire/otlp/attributes.ts";
import { readDataPoint } from "../../src/wire/otlp/data-point.ts";
import { ProtoReader, type Span } from "../../src/wire/otlp/proto-reader.ts";
import {
  type Children,
  type MetricKind,
  readMetric,
  readResource,
  readScope,
  resourcesOf,
} from "../../src/wire/otlp/request.ts";
import { anyOtlpRequest, transcode } from "../testkit/otlp.ts";

/** All that our decoder reads from a request. */
function decode(bytes: Buffer) {
  const reader = new ProtoReader(bytes);
  const each = <T>(children: Children, read: (span: Span) => T): T[] => {
    const all: T[] = [];
    for (let span = children.next(); span !== undefined; span = children.next())
      all.push(read(span));
    return all;
  };
  const pairs = (all: readonly Attribute[] = []): string[][] =>
    all.map((one) => [reader.text(one.key), Buffer.from(valueOf(one)).toString()]);
  const point = (span: Span, kind: MetricKind): object => {
    const read = readDataPoint(reader, span, kind);
    const exemplars = read.exemplars.map((one) => ({
      ...one,
      attributes: pairs(one.attributes),
      traceId: reader.slice(one.traceId).toString("hex"),
      spanId: reader.slice(one.spanId).toString("hex"),
    }));
    return { ...read, attributes: pairs(read.attributes), exemplars };
  };
  return each(resourcesOf(reader), (resourceSpan) => {
    const resource = readResource(reader, resourceSpan);
    const scopes = each(resource.scopes, (scopeSpan) => {
      const scope = readScope(reader, scopeSpan);
      const metrics = each(scope.metrics, (metricSpan) => {
        const { name, description, unit, points, ...rest } = readMetric(reader, metricSpan);
        const texts = [name, description, unit].map((span) => reader.text(span));
        return {
          ...rest,
          texts,
          points: each(points, (span) => point(span, rest.kind as MetricKind)),
        };
      });
      const texts = [scope.name, scope.version, scope.schemaUrl].map((span) => reader.text(span));
      return { texts, attributes: pairs(scope.attributes), metrics };
    });
    return { attributes: pairs(resource.attributes), scopes };
  });
}

type Message = Readonly<Record<string, unknown>>;

const child = (message: Message, name: string): Message => (message[name] ?? {}) as Message;
const list = <T = Message>(message: Message, name: string): T[] => (message[name] ?? []) as T[];
const number = (value: unknown): number => Number(value ?? 0);
const optional = (value: unknown): number | undefined =>
  value === undefined ? undefined : Number(value);
const ms = (nanos: unknown): number => Number(((nanos ?? 0n) as bigint) / 1_000_000n);
const hex = (bytes: unknown): string =>
  Buffer.from((bytes ?? "") as string, "base64").toString("hex");
const texts = (message: Message, ...names: string[]): unknown[] =>
  names.map((name) => message[name] ?? "");

function json(value: Message): string {
  const quoted = (text: unknown): string =>
    JSON.stringify(text)
      .replaceAll("<", "\\u003c")
      .replaceAll(">", "\\u003e")
      .replaceAll("&", "\\u0026")
      .replaceAll("\u2028", "\\u2028")
      .replaceAll("\u2029", "\\u2029");
  const [[type, content] = []] = Object.entries(value);
  const values = (): Message[] => list(content as Message, "values");
  if (type === undefined) return "null";
  if (type === "arrayValue") return `[${values().map(json).join()}]`;
  if (type === "kvlistValue") {
    const entries = [
      ...new Map(values().map((one) => [(one["key"] ?? "") as string, child(one, "value")])),
    ];
    entries.sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    return `{${entries.map(([key, one]) => `${quoted(key)}:${json(one)}`).join()}}`;
  }
  const isText =
    typeof content === "string" || (typeof content === "number" && !Number.isFinite(content));
  return isText ? quoted(String(content)) : String(content);
}

function pairsOf(message: Message, name = "attributes"): unknown[][] {
  return list(message, name).map((one) => {
    const text = json(child(one, "value"));
    return [
      one["key"] ?? "",
      text.startsWith('"') ? JSON.parse(text) : text === "null" ? "" : text,
    ];
  });
}

function expectedPoint(point: Message, kind: MetricKind): object {
  const buckets = (message: Message): object => ({
    offset: number(message["offset"]),
    counts: list(message, "bucketCounts").map(number),
  });
  return {
    attributes: pairsOf(point),
    exemplars: list(point, "exemplars").map((one) => ({
      attributes: pairsOf(one, "filteredAttributes"),
      timeMs: ms(one["timeUnixNano"]),
      value: optional(one["asDouble"] ?? one["asInt"]),
      traceId: hex(one["traceId"]),
      spanId: hex(one["spanId"]),
    })),
    startMs: ms(point["startTimeUnixNano"]),
    timeMs: ms(point["timeUnixNano"]),
    isStale: number(point["flags"]) % 2 === 1,
    value:
      optional(point["asDouble"] ?? point["asInt"] ?? point["sum"]) ??
      (kind === "summary" ? 0 : undefined),
    distribution: {
      count: number(point["count"]),
      positive: buckets(kind === "histogram" ? point : child(point, "positive")),
      negative: buckets(child(point, "negative")),
      bounds: list(point, "explicitBounds"),
      scale: number(point["scale"]),
      zeroCount: number(point["zeroCount"]),
      zeroThreshold: number(point["zeroThreshold"]),
      quantiles: list(point, "quantileValues").map((one) => ({
        quantile: number(one["quantile"]),
        value: number(one["value"]),
      })),
    },
  };
}

const KINDS: readonly MetricKind[] = [
  "gauge",
  "sum",
  "histogram",
  "exponentialHistogram",
  "summary",
];

/** The same from protobufjs. */
function expected(bytes: Buffer): object[] {
  const request = OTLP_REQUEST.toObject(OTLP_REQUEST.decode(bytes), {
    longs: BigInt,
    bytes: String,
  });
  return list(request, "resourceMetrics").map((resource) => ({
    attributes: pairsOf(child(resource, "resource")),
    scopes: list(resource, "scopeMetrics").map((scope) => ({
      texts: [...texts(child(scope, "scope"), "name", "version"), ...texts(scope, "schemaUrl")],
      attributes: pairsOf(child(scope, "scope")),
      metrics: list(scope, "metrics").map((metric) => {
        const kind = KINDS.find((one) => one in metric);
        const data = child(metric, kind ?? "");
        return {
          kind,
          texts: texts(metric, "name", "description", "unit"),
          temporality:
            kind === "gauge" || kind === "summary"
              ? undefined
              : number(data["aggregationTemporality"]),
          isMonotonic: data["isMonotonic"] ?? false,
          points: list(data, "dataPoints").map((point) => expectedPoint(point, kind as MetricKind)),
        };
      }),
    })),
  }));
}

test("protobuf and JSON are decoded as protobufjs decodes them [slow]", async () => {
  await fc.assert(
    fc.property(anyOtlpRequest, fc.nat(1), (request, indent) => {
      const bytes = encodeOtlp(request);
      const wanted = expected(bytes);
      assert.deepEqual(decode(bytes), wanted);
      const transcoded = transcode(JSON.stringify(request, undefined, indent));
      assert.deepEqual(expected(transcoded), wanted);
      assert.deepEqual(decode(transcoded), wanted);
    }),
    { numRuns: 150 },
  );
});

test("string attributes of every length, and times of every size, survive JSON", () => {
  for (let length = 0; length < 140; length++) {
    const labels = attributes({
      ["k".repeat(length)]: "",
      key: "v".repeat(length),
      é: `${"v".repeat(length)}"}}`,
    });
    const point = {
      attributes: labels,
      timeUnixNano: "18446744073709551615".slice(0, 1 + (length % 20)),
    };
    const request = {
      resourceMetrics: [
        resourceMetrics({}, [{ gauge: { dataPoints: [point] }, name: "n".repeat(200) }]),
      ],
    };
    const [ours, theirs] = [transcode(JSON.stringify(request)), encodeOtlp(request)].map((bytes) =>
      OTLP_REQUEST.toObject(OTLP_REQUEST.decode(bytes), { longs: String, defaults: true }),
    );
    assert.deepEqual(ours, theirs);
  }
});

test("the shortcuts for compact JSON accept and write what the general path does", async () => {
  const outcome = (text: string): Buffer | "refused" => {
    try {
      return transcode(text);
    } catch {
      return "refused";
    }
  };
  const digits = fc.string({ unit: fc.constantFrom(..."0012345789.-e".split("")), maxLength: 18 });
  const decimal = fc.tuple(fc.nat(1e9), fc.nat(1e7)).map((parts) => parts.join("."));
  const text = fc.string({
    unit: fc.constantFrom(...'ab#]! ü"\\\n\u001f'.split("")),
    maxLength: 12,
  });
  await fc.assert(
    fc.property(fc.oneof(digits, decimal), fc.oneof(text, fc.constant("a")), (number, value) => {
      const point = `{"attributes":[{"key":"k","value":{"stringValue":"${value}"}}],"asDouble":${number}}`;
      const request = `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"gauge":{"dataPoints":[${point}]}}]}]}]}`;
      // Shortcuts stop 160 bytes before the end.
      assert.deepEqual(outcome(request + " ".repeat(200)), outcome(request));
    }),
    { numRuns: 1000 },
  );
});

test("JSON in its other forms: snake case, enum names, exact 64-bit numbers, nulls, unknown fields", () => {
  const other = `{"future":[{"a":[1,"}\\"",null]}],"resource_metrics":[{"resource":null,"scope_metrics":[{"metrics":[
    {"sum":{"data_points":[{"as_double":"1.5","time_unix_nano":1700000000000999999,"flags":1e0,
      "attributes":[{"value":{"int_value":9007199254740993},"k\\u0065y":"\\u00e9"}]}],
      "aggregation_temporality":"AGGREGATION_TEMPORALITY_CUMULATIVE"},"name":"m"}]}]}]}`;
  const point = {
    asDouble: 1.5,
    timeUnixNano: "1700000000000999999",
    flags: 1,
    attributes: attributes({ é: { intValue: "9007199254740993" } }),
  };
  const metric = { name: "m", sum: { dataPoints: [point], aggregationTemporality: 2 } };
  assert.deepEqual(
    decode(transcode(other)),
    expected(encodeOtlp({ resourceMetrics: [resourceMetrics({}, [metric])] })),
  );
});

test("malformed JSON is refused with what and where", () => {
  const inPoint = (text: string): string =>
    `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"gauge":{"dataPoints":[{${text}}]}}]}]}]}`;
  const cases: readonly (readonly [string, RegExp])[] = [
    ["", /expected '\{' at byte 0/],
    ['{"resourceMetrics":[{}', /expected ',' at byte 22/],
    ['{"resourceMetrics":[{},]}', /expected a value at byte 23/],
    ["{}{}", /expected the end at byte 2/],
    ['{"resourceMetrics":{}}', /"resourceMetrics" must be of type array of object/],
    ['{"a":"\\x"}', /invalid escape/],
    [`{"a":${"[".repeat(100_000)}`, /nested more than 200 deep/],
    [inPoint('"asInt":1.5'), /"asInt" must be of type sfixed64/],
    [inPoint('"asDouble":""'), /"asDouble" must be of type double/],
    [inPoint('"timeUnixNano":"-1"'), /"timeUnixNano" must be of type fixed64/],
    [inPoint('"exemplars":[{"traceId":"0g"}]'), /"traceId" must be of type hex/],
  ];
  for (const [text, message] of cases)
    assert.throws(() => transcode(text), { code: "otlp-malformed", message });
});

test("malformed protobuf is refused with what and where", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ["0a05120012", /cut off at byte 2/],
    ["0a03120512", /cut off at byte 4/],
    ["0a021001", /field 2 has the wrong wire type 0 at byte 3/],
    ["0a8080808010", /cut off/],
    ["00", /invalid field number/],
    ["13", /unknown wire type 3/],
    [`10${"80".repeat(10)}01`, /longer than 10 bytes/],
  ];
  for (const [bytes, message] of cases) {
    assert.throws(() => decode(Buffer.from(bytes, "hex")), { code: "otlp-malformed", message });
  }
  let value: object = {};
  for (let depth = 0; depth < 40; depth++) value = { arrayValue: { values: [value] } };
  const deep = transcode(JSON.stringify({ resourceMetrics: [resourceMetrics({ a: value }, [])] }));
  assert.throws(() => decode(deep), /nested more than 32 deep/);
});

test("the scopes of senders older than OTLP 0.19 are read", () => {
  const old = {
    resourceMetrics: [{ instrumentationLibraryMetrics: [{ metrics: [{ name: "m" }] }] }],
  };
  assert.deepEqual(decode(transcode(JSON.stringify(old)))[0]?.scopes[0]?.metrics[0]?.texts, [
    "m",
    "",
    "",
  ]);
});
