import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  type Attributes,
  attributes,
  CUMULATIVE,
  DELTA,
  encodeOtlp,
  nanos,
  resourceMetrics,
} from "../../../e2e/harness/otlp.ts";
import { boundText, labelName, nameRules } from "../../../src/distributor/otlp/names.ts";
import { translate } from "../../../src/distributor/otlp/translate.ts";
import type { Histogram } from "../../../src/model/histogram.ts";
import type { OtlpLimits } from "../../../src/model/limits.ts";
import { finish } from "../../testkit/otlp.ts";
import { DEFAULTS, labelText, optionsOf, run } from "./translate-fixture.ts";

const T = 1_700_000_000_000;
const AT = { timeUnixNano: nanos(T) };

const runMetrics = (metrics: readonly object[], limits?: Partial<OtlpLimits>) =>
  run([resourceMetrics({}, metrics)], limits);
const gauge = (name: string, ...points: object[]): object => ({
  name,
  gauge: { dataPoints: points.map((point) => ({ ...AT, asInt: 1, ...point })) },
});
const of = (kind: string, point: object, more: object = {}): object => ({
  name: "m",
  [kind]: { aggregationTemporality: CUMULATIVE, dataPoints: [{ ...AT, ...point }], ...more },
});
const EXPLICIT = { count: 6, sum: 9.5, explicitBounds: [0.5, 10], bucketCounts: [1, 0, 5] };

test("attributes, job, instance, promotion and target_info", () => {
  const resource = {
    "service.name": "api",
    "service.namespace": "shop",
    "service.instance.id": "7",
    "k8s.pod": "p",
    zone: "z",
  };
  const own = attributes({
    a_b: "2",
    "a.b": "1",
    job: "lost",
    zone: "own",
    __name__: "lost",
    n: { intValue: 5 },
  });
  const request = [resourceMetrics(resource, [gauge("a.b", { attributes: own }, {})])];
  assert.deepEqual(
    run(request, { promoteOtelResourceAttributes: ["zone", "k8s.pod", "absent"] }).lines,
    [
      "a_b a_b=1;2 exported_job=lost instance=7 job=shop/api k8s_pod=p n=5 zone=own 1",
      "a_b instance=7 job=shop/api k8s_pod=p zone=z 1",
      "target_info instance=7 job=shop/api k8s_pod=p zone=z 1",
    ],
  );
  assert.deepEqual(
    run(request, {
      otelTranslationStrategy: "NoTranslation",
      otelKeepIdentifyingResourceAttributes: true,
      otelDistinctSeriesEnabled: false,
    }).lines,
    [
      "a.b a.b=1 a_b=2 instance=7 job=shop/api n=5 zone=own 1",
      "a.b instance=7 job=shop/api 1",
      "target_info instance=7 job=shop/api k8s.pod=p service.instance.id=7 service.name=api service.namespace=shop zone=z 1",
    ],
  );
});

test("a missing instance comes from the pod, container or host, the pid, and a hash of the rest", () => {
  const labels = (resource: Attributes): string =>
    run([resourceMetrics(resource, [gauge("m", {})])], {
      promoteOtelResourceAttributes: ["zone"],
    }).lines[0]?.slice(2, -2) ?? "";
  const pod = { "k8s.namespace.name": "n", "k8s.pod.name": "p", "k8s.container.name": "c" };
  const pid = { "process.pid": { intValue: 7 } };
  for (const [resource, expected] of [
    [pod, "instance=n.p.c"],
    [{ ...pod, ...pid }, "instance=n.p.c:7"],
    [{ ...pod, "service.instance.id": "i" }, "instance=i"],
    [{ "container.id": "ab", ...pid }, "instance=ab:7"],
    [{ "host.name": "h", ...pid, "telemetry.sdk.version": "1", empty: "" }, "instance=h:7"],
    [{ "host.name": "h", "container.name": "c", zone: "z" }, "instance=h/c zone=z"],
    [{ "service.name": "s" }, "job=s"],
  ] as const) {
    assert.equal(labels(resource), expected);
  }
  const [first, reordered, other] = [
    { ...pod, "k8s.cluster.name": "a", "host.name": "h" },
    { "host.name": "h", "k8s.cluster.name": "a", ...pod },
    { ...pod, "k8s.cluster.name": "b", "host.name": "h" },
  ].map(labels);
  assert.match(first ?? "", /^instance=n\.p\.c#[0-9a-f]{10}$/);
  assert.equal(reordered, first);
  assert.notEqual(other, first);
});

test("attributes that describe a pod, container or process are no part of its instance", () => {
  const instanceOf = (resource: Attributes): string | undefined =>
    run([resourceMetrics(resource, [gauge("m", {})])]).lines[0]?.match(/instance=(\S+)/)?.[1];
  const sdk = { "telemetry.sdk.name": "opentelemetry" };
  const described = { "k8s.deployment.name": "d", "os.type": "linux", "service.version": "2" };
  for (const [named, expected] of [
    [{ "k8s.pod.name": "p" }, "p"],
    [{ "container.id": "c" }, "c"],
    [{ "host.name": "h", "process.pid": "7" }, "h:7"],
  ] as const) {
    assert.equal(instanceOf({ ...named, ...described }), expected);
    assert.equal(instanceOf({ ...named, ...described, ...sdk, team: "a" }), expected);
    for (const key of ["postgresql.table.name", "k8s.volume.name", "deployment.environment.name"])
      assert.notEqual(instanceOf({ ...named, [key]: "a" }), instanceOf({ ...named, [key]: "b" }));
  }
  for (const key of ["__replica__", "prometheus.replica"])
    assert.equal(instanceOf({ db: "a", [key]: "1" }), instanceOf({ db: "a" }));
});

test("only an SDK that does not name its process has start samples for its totals and gauges", () => {
  const point = { asInt: 1, startTimeUnixNano: nanos(T - 5) };
  const labels = (resource: Attributes): string[] =>
    run([resourceMetrics(resource, [of("sum", point), gauge("g", point)])])
      .series.map((one) => labelText(one.labels))
      .filter((text) => !text.startsWith("target_info"));
  const sdk = { "telemetry.sdk.name": "opentelemetry" };
  assert.deepEqual(
    labels(sdk),
    ["m", "g"].flatMap((name) => [`${name} __otlp__=shared`, `${name} __otlp__=shared-starts`]),
  );
  assert.deepEqual(labels({}), ["m", "g"]);
  assert.equal(labels({ ...sdk, "service.instance.id": "i" })[0], "m instance=i");
  assert.equal(labels({ ...sdk, "host.name": "h", "process.pid": "1" })[0], "m instance=h:1");
});

test("no attribute can set the hidden label", () => {
  const hidden = { __otlp__: "deltas" };
  const scope = { attributes: attributes(hidden) };
  const { lines, omissions } = run([
    resourceMetrics({}, [gauge("own", { attributes: attributes(hidden) })]),
    resourceMetrics({ "service.name": "s", "..otlp..": "deltas" }, [gauge("resource", {})]),
    { scopeMetrics: [{ scope, metrics: [gauge("scope", {})] }] },
  ]);
  assert.deepEqual(lines, ["scope otel_scope___otlp__=deltas 1"]);
  assert.equal(omissions[0]?.points, 2);
  assert.match(omissions[0].text, /"own".*__otlp__, which is reserved/);
});

test("a resource that comes twice has one target_info, in order of time", () => {
  const at = (timeMs: number): object =>
    resourceMetrics({ "service.name": "s", a: "b" }, [
      gauge(`m${timeMs}`, { timeUnixNano: nanos(timeMs) }),
    ]);
  const { series } = run([at(9), at(5), at(9)]);
  assert.equal(series.length, 4);
  assert.deepEqual(
    series[3]?.samples.map(({ time }) => time),
    [5n, 9n],
  );
});

function targetRows(...resources: readonly number[][]): number[][] {
  const { series } = run(
    resources.map((timesMs) =>
      resourceMetrics({ "service.name": "s", a: "b" }, [
        gauge("m", ...timesMs.map((timeMs) => ({ timeUnixNano: nanos(timeMs) }))),
      ]),
    ),
  );
  return series
    .filter(({ labels }) => labels[0]?.value === "target_info")
    .map(({ samples }) => samples.map(({ time }) => Number(time)));
}

test("target_info goes from the earliest to the latest point, but not across hours without one", () => {
  const steps = [T, T + 150_000, T + 300_000, T + 400_000];
  assert.deepEqual(targetRows([T + 400_000, T, T + 1]), [steps]);
  assert.deepEqual(targetRows([T, 1, T + 400_000, 2 * T]), [[1], steps, [2 * T]]);
});

test("every point has a target_info within half the lookback before it [slow]", async () => {
  const times = fc.array(fc.integer({ min: T, max: T + 36_000_000 }), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(times, { minLength: 1, maxLength: 3 }), (resources) => {
      const targets = targetRows(...resources).flat();
      assert.deepEqual(
        targets,
        [...new Set(targets)].sort((a, b) => a - b),
      );
      for (const timeMs of resources.flat()) {
        assert.ok(targets.some((targetMs) => targetMs <= timeMs && timeMs - targetMs < 150_000));
      }
    }),
  );
});

test("le and quantile replace attributes of their name, in their own series only", () => {
  const own = { attributes: attributes({ le: "x", quantile: "y" }) };
  const summary = { ...own, count: 1, sum: 2, quantileValues: [{ quantile: 0.5, value: 3 }] };
  const buckets = { ...own, count: 1, explicitBounds: [1], bucketCounts: [1, 0] };
  assert.deepEqual(runMetrics([of("histogram", buckets), of("summary", summary)]).lines, [
    "m_count le=x quantile=y 1",
    "m_bucket le=1 quantile=y 1",
    "m_bucket le=+Inf quantile=y 1",
    "m_sum le=x quantile=y 2",
    "m_count le=x quantile=y 1",
    "m le=x quantile=0.5 3",
  ]);
});

test("an empty attribute replaces nothing", () => {
  const own = attributes({ job: "j", instance: "i", zone: "", "a.b": "", a_b: "2" });
  const resource = { "service.name": "", "service.instance.id": "", zone: "z" };
  const request = [resourceMetrics(resource, [gauge("m", { attributes: own })])];
  assert.deepEqual(run(request, { promoteOtelResourceAttributes: ["zone"] }).lines, [
    "m a_b=2 instance=i job=j zone=z 1",
  ]);
});

test("an exemplar's ids win over attributes of their name, which are kept where it has none", () => {
  const filteredAttributes = attributes({ trace_id: "x".repeat(80), span_id: "s" });
  const exemplars = [{ ...AT, asInt: 1, traceId: "ab".repeat(16), filteredAttributes }];
  assert.deepEqual(runMetrics([gauge("m", { exemplars })]).series[0]?.exemplars[0]?.labels, [
    { name: "trace_id", value: "ab".repeat(16) },
    { name: "span_id", value: "s" },
  ]);
});

test("scope labels, unless they are turned off", () => {
  const scope = { name: "lib", version: "1", attributes: attributes({ "a.b": "c", name: "lost" }) };
  const scopeMetrics = [
    { scope, schemaUrl: "u", metrics: [gauge("m", {})] },
    { metrics: [gauge("n", {})] },
  ];
  assert.deepEqual(run([{ scopeMetrics }], { otelPromoteScopeMetadata: false }).lines, [
    "m 1",
    "n 1",
  ]);
  assert.deepEqual(run([{ scopeMetrics }]).lines, [
    "m otel_scope_a_b=c otel_scope_name=lib otel_scope_schema_url=u otel_scope_version=1 1",
    "n 1",
  ]);
});

test("Mimir's options for underscores, and the text of bounds", () => {
  const names = (limits: Partial<OtlpLimits>): string[] =>
    ["_a", "a..b", "__a__b__", "1a"].map((key) =>
      labelName(key, nameRules({ ...DEFAULTS, ...limits })),
    );
  assert.deepEqual(names({}), ["key_a", "a__b", "__a__b__", "key_1a"]);
  assert.deepEqual(
    names({
      otelLabelNameUnderscoreSanitization: false,
      otelLabelNamePreserveMultipleUnderscores: false,
    }),
    ["_a", "a_b", "__a_b__", "key_1a"],
  );
  assert.deepEqual([1, -1.5e-7, 1.25e22, -Infinity].map(boundText), [
    "1",
    "-0.00000015",
    "12500000000000000000000",
    "-Inf",
  ]);
});

test("explicit histograms and summaries, with values and without", () => {
  const summary = { count: 2, sum: 3, quantileValues: [{ quantile: 0.5, value: 1 }] };
  const lines = (flags: number): string[] =>
    runMetrics([
      of("histogram", { ...EXPLICIT, flags }),
      of("summary", { ...summary, flags }),
      gauge("g", { flags }),
    ]).lines;
  const wanted = [
    "m_sum 9.5",
    "m_count 6",
    "m_bucket le=0.5 1",
    "m_bucket le=10 1",
    "m_bucket le=+Inf 6",
    "m_sum 3",
    "m_count 2",
    "m quantile=0.5 1",
    "g 1",
  ];
  assert.deepEqual(lines(0), wanted);
  assert.deepEqual(
    lines(1),
    wanted.map((line) => line.replace(/\S+$/, "stale")),
  );
  assert.equal(
    runMetrics([of("exponentialHistogram", { flags: 1, count: 3 })]).histograms[0]?.isStale,
    true,
  );
});

test("values of every length, and keys that differ in one character, keep their labels", () => {
  const labels = Array.from(
    { length: 140 },
    (_, length) => [`${"k".repeat(length % 9)}x`.padEnd(9, "k"), "v".repeat(length + 1)] as const,
  );
  const points = labels.map(([key, value]) => ({ attributes: attributes({ [key]: value }) }));
  assert.deepEqual(
    runMetrics([gauge("m", ...points)]).lines,
    labels.map(([key, value]) => `m ${key}=${value} 1`),
  );
});

test("series too long for the room kept for their length have the same labels", () => {
  for (let length = 16_300; length < 16_400; length += 3) {
    const long = "x".repeat(length);
    const quantileValues = [{ quantile: 0.5 }, { quantile: 0.123456789012345 }, { quantile: 1 }];
    const point = { ...EXPLICIT, quantileValues, attributes: attributes({ long }) };
    const { series } = runMetrics([of("histogram", point), of("summary", point)]);
    assert.equal(series.filter(({ labels }) => labels[1]?.value === long).length, 10);
  }
});

function bucketsOf(
  spans: Histogram["positiveSpans"],
  counts: readonly number[],
): Map<number, number> {
  let index = 0;
  const indexes = spans.flatMap(({ offset, length }) => {
    index += offset;
    return Array.from({ length }, () => index++);
  });
  assert.equal(indexes.length, counts.length);
  return new Map(
    indexes.map((at, i) => [at, counts[i] as number] as const).filter(([, count]) => count > 0),
  );
}

test("each observation of an exponential histogram stays in the bucket that holds its value", async () => {
  const side = fc.record({
    offset: fc.integer({ min: -2000, max: 2000 }),
    bucketCounts: fc.array(fc.constantFrom(0, 0, 0, 1, 7, 2 ** 40), { maxLength: 40, size: "max" }),
  });
  await fc.assert(
    fc.property(fc.integer({ min: -4, max: 20 }), side, side, (scale, positive, negative) => {
      const point = { scale, positive, negative, count: 5, sum: 2, zeroCount: 3 };
      const [got] = runMetrics([of("exponentialHistogram", point)]).histograms;
      const schema = Math.min(scale, 8);
      const wanted = ({ offset, bucketCounts }: typeof positive): Map<number, number> => {
        const all = new Map<number, number>();
        for (const [at, count] of bucketCounts.entries()) {
          const logOfMiddle = (offset + at + 0.5) / 2 ** scale;
          const index = Math.ceil(logOfMiddle * 2 ** schema) + 0;
          if (count > 0) all.set(index, (all.get(index) ?? 0) + count);
        }
        return all;
      };
      assert.ok(got !== undefined);
      assert.deepEqual([got.schema, got.count, got.sum, got.zeroCount], [schema, 5, 2, 3]);
      assert.deepEqual(bucketsOf(got.positiveSpans, got.positiveBuckets), wanted(positive));
      assert.deepEqual(bucketsOf(got.negativeSpans, got.negativeBuckets), wanted(negative));
    }),
  );
});

test("explicit histograms as custom buckets; deltas as gauges", () => {
  const metrics = [
    of("histogram", EXPLICIT),
    of("histogram", { count: 4 }, { aggregationTemporality: DELTA }),
  ];
  const { histograms } = runMetrics(metrics, {
    otelConvertHistogramsToNhcb: true,
    otelNativeDeltaIngestion: true,
  });
  assert.deepEqual(
    histograms.map((one) => [
      one.schema,
      one.resetHint,
      one.customValues,
      [...bucketsOf(one.positiveSpans, one.positiveBuckets)],
    ]),
    [
      [
        -53,
        0,
        [0.5, 10],
        [
          [0, 1],
          [2, 5],
        ],
      ],
      [-53, 3, [], [[0, 4]]],
    ],
  );
});

test("exemplars go to their bucket, and keep their ids if the attributes are too long", () => {
  const ids = { traceId: "ab".repeat(16), spanId: "cd".repeat(8) };
  const exemplars = [
    { ...AT, asDouble: 10, ...ids, filteredAttributes: attributes({ a: "x".repeat(65) }) },
    { ...AT, asInt: 11, traceId: "00".repeat(16), filteredAttributes: attributes({ "a.b": "c" }) },
  ];
  const { series } = runMetrics([of("histogram", { ...EXPLICIT, exemplars })]);
  assert.deepEqual(
    series.flatMap((one) =>
      one.exemplars.map(({ labels, value, time }) => [
        labelText(one.labels),
        labelText(labels),
        value,
        time,
      ]),
    ),
    [
      ["m_bucket le=10", `span_id=${ids.spanId} trace_id=${ids.traceId}`, 10, BigInt(T)],
      ["m_bucket le=+Inf", "a.b=c", 11, BigInt(T)],
    ],
  );
});

test("metadata once for each family, and recent start times of counters", () => {
  const started = (agoMs: number): object => ({ asInt: 1, startTimeUnixNano: nanos(T - agoMs) });
  const counter = (agoMs: number): object => ({
    ...of("sum", started(agoMs), { isMonotonic: true }),
    unit: "s",
    description: "d",
  });
  const metrics = [
    counter(1000),
    counter(3_600_001),
    counter(0),
    of("sum", started(1000)),
    gauge("g", started(1000)),
  ];
  const { series, metadata } = runMetrics(metrics, {
    otelMetricSuffixesEnabled: true,
  });
  assert.deepEqual(
    series.map(({ created }) => Number(created)),
    [T - 1000, 0, 0, 0, 0],
  );
  assert.deepEqual(metadata, [
    { type: 1, name: "m_seconds_total", help: "d", unit: "seconds" },
    { type: 2, name: "m", help: "", unit: "" },
    { type: 2, name: "g", help: "", unit: "" },
  ]);
  const withoutZeros = runMetrics(metrics, { otelCreatedTimestampZeroIngestionEnabled: false });
  assert.equal(withoutZeros.series[0]?.created, 0n);
});

test("a point that cannot be translated is named, and the others are kept", () => {
  const cases: readonly (readonly [object, RegExp])[] = [
    [
      of("sum", { asInt: 1 }, { aggregationTemporality: DELTA }),
      /"m": it has delta temporality.*otel-native-delta-ingestion/,
    ],
    [of("sum", { asInt: 1 }, { aggregationTemporality: 0 }), /temporality is not set/],
    [of("gauge", {}), /has no value/],
    [gauge("m", { timeUnixNano: 0 }), /has no time/],
    [gauge("", {}), /has no name/],
    [
      gauge("m", { attributes: attributes({ a: "x".repeat(2 ** 20) }) }),
      /longer than 1048576 bytes/,
    ],
    [of("histogram", { ...EXPLICIT, bucketCounts: [6] }), /1 bucket counts for 2 bounds/],
    [of("histogram", { ...EXPLICIT, explicitBounds: [2, 2] }), /bounds do not increase/],
    [of("exponentialHistogram", { scale: -5 }), /scale is -5/],
    [
      of("exponentialHistogram", { positive: { offset: 2 ** 31 - 1, bucketCounts: [1] } }),
      /out of range/,
    ],
    [of("exponentialHistogram", { count: "9007199254740993" }), /exceed 2\^53/],
  ];
  for (const [bad, text] of cases) {
    const { lines, omissions } = runMetrics([bad, gauge("good", {}), bad], {
      otelConvertDeltasToCumulative: false,
    });
    assert.deepEqual(lines, ["good 1"]);
    assert.deepEqual(
      omissions.map(({ points }) => points),
      [2],
    );
    assert.match(omissions[0]?.text ?? "", text);
  }
});

test("labels that multiply stop at the limit, and long work is cut into slices", () => {
  const points = Array.from({ length: 1000 }, () => ({}));
  const request = encodeOtlp({
    resourceMetrics: [
      resourceMetrics({ "service.name": "x".repeat(1000) }, [gauge("m", ...points)]),
    ],
  });
  assert.throws(() => finish(translate(request, optionsOf({}, 500_000))), /too large/);
  assert.ok([...translate(request, optionsOf({}))].length >= 900);
});
