import assert from "node:assert/strict";
import { test } from "node:test";
import type { Histogram } from "../../src/model/histogram.ts";
import { histogram, STALE_HISTOGRAM } from "../testkit/histograms.ts";
import { bodyV1, bodyV2, type SentSeries } from "../testkit/remote-write-v2.ts";
import { Recording } from "./recording-fixture.ts";

const NOW = 1_700_000_000_000;
const GOOD = histogram({ positiveBuckets: [1, 2], sum: 3 });
const FLOAT: SentSeries = { labels: { __name__: "f" }, samples: [[NOW, 1]] };

function series(...samples: NonNullable<SentSeries["samples"]>): SentSeries {
  return { labels: { __name__: "h" }, samples };
}

function custom(fields: Partial<Histogram>): Histogram {
  return histogram({ schema: -53, customValues: [1, 2], positiveBuckets: [1, 1], ...fields });
}

test("an invalid histogram gets a 400 with its cause, and everything else is stored", async () => {
  const spans = (...all: number[][]) => all.map(([offset = 0, length = 0]) => ({ offset, length }));
  const cases: [Histogram | Uint8Array, string, RegExp][] = [
    [{ ...GOOD, schema: 53 }, "invalid-native-histogram-schema", /the schema 53/],
    [{ ...GOOD, schema: 9, count: 4 }, "native-histogram-count-mismatch", /count is 4/],
    [
      { ...GOOD, schema: 9, positiveSpans: spans([0, 3]) },
      "native-histogram-spans-buckets-mismatch",
      /need 3/,
    ],
    [
      custom({ customValues: [-Infinity, -Infinity] }),
      "native-histogram-custom-buckets-invalid",
      /Inf.* follows/,
    ],
    [custom({ customValues: [Number.NaN, 1] }), "native-histogram-custom-buckets-invalid", /NaN/],
    [{ ...GOOD, schema: -5 }, "invalid-native-histogram-schema", /the schema -5/],
    [{ ...GOOD, count: 4 }, "native-histogram-count-mismatch", /hold 3 .* count is 4/],
    [
      { ...GOOD, count: 2, sum: Number.NaN },
      "native-histogram-count-not-big-enough",
      /hold 3 .* count of 2/,
    ],
    [
      histogram({ negativeBuckets: [2, -1] }),
      "native-histogram-negative-bucket-count",
      /count is -1/,
    ],
    [
      histogram({ isFloat: true, positiveBuckets: [-0.5] }),
      "native-histogram-negative-bucket-count",
      /is -0.5/,
    ],
    [
      { ...GOOD, positiveSpans: spans([-3, 1], [-1, 1]) },
      "native-histogram-span-negative-offset",
      /span 2 .* -1/,
    ],
    [
      { ...GOOD, positiveSpans: spans([0, 3]) },
      "native-histogram-spans-buckets-mismatch",
      /need 3 .* has 2/,
    ],
    [
      { ...GOOD, negativeSpans: spans([0, 2 ** 32 - 1]) },
      "native-histogram-spans-buckets-mismatch",
      /need 4294967295/,
    ],
    [
      { ...GOOD, positiveSpans: spans([2 ** 31 - 1, 2]) },
      "native-histogram-invalid",
      /index out of range/,
    ],
    [
      { ...GOOD, customValues: [1] },
      "native-histogram-invalid",
      /exponential schema and custom bounds/,
    ],
    [custom({ positiveSpans: spans([-1, 2]) }), "native-histogram-span-negative-offset", /span 1/],
    [
      custom({ positiveSpans: spans([2, 2]) }),
      "native-histogram-custom-buckets-mismatch",
      /2 custom bounds .* 4 buckets/,
    ],
    [custom({ customValues: [2, 2] }), "native-histogram-custom-buckets-invalid", /2 follows 2/],
    [
      custom({ customValues: [1, Number.NaN] }),
      "native-histogram-custom-buckets-invalid",
      /NaN follows 1/,
    ],
    [custom({ customValues: [1, Infinity] }), "native-histogram-custom-buckets-infinite", /\+Inf/],
    [custom({ zeroCount: 1 }), "native-histogram-invalid", /a zero bucket/],
    [custom({ zeroThreshold: 0.1 }), "native-histogram-invalid", /a zero bucket/],
    [custom({ negativeBuckets: [1] }), "native-histogram-invalid", /negative buckets/],
    [Uint8Array.of(1, 2, 3), "native-histogram-invalid", /malformed/],
  ];
  for (const [version, body] of [
    ["1.0", bodyV1],
    ["2.0", bodyV2],
  ] as const) {
    const { distributor, stored } = new Recording();
    for (const [bad, id, cause] of cases) {
      const sent = body(series([NOW - 1, bad], [NOW, GOOD], [NOW + 1, bad]), FLOAT);
      const { status, message } = await distributor.push("t", sent, { format: version });
      assert.equal(status, 400, id);
      assert.match(message, cause);
      const end = `series: 'h' (err-mimir-${id}). Rejected in this request: 2 samples of 1 series (${id}); stored: 2 samples.`;
      assert.ok(message.endsWith(end), message);
      assert.deepEqual(
        [stored["h"]?.splice(0), stored["f"]?.splice(0)],
        [[[NOW, GOOD]], [[NOW, 1]]],
      );
    }
  }
});

test("what Prometheus takes for valid is stored", async () => {
  const { distributor, stored } = new Recording();
  const valid = [
    { ...GOOD, count: 4, sum: Number.NaN },
    { ...GOOD, isFloat: true, count: 2.9 },
    custom({ positiveBuckets: [1, 1, 1] }),
    custom({ customValues: [-Infinity, 1] }),
    custom({ customValues: [], positiveBuckets: [1] }),
    STALE_HISTOGRAM,
  ].map((one, at) => [NOW + at, one] as const);
  const empty = [0, new Uint8Array(0)] as const;
  assert.equal((await distributor.push("t", bodyV1(series(empty, ...valid)))).status, 200);
  assert.deepEqual(stored["h"], [[0, histogram()], ...valid]);
});

test("floats and histograms of one series are merged by time, and duplicates and future ones fall out", async () => {
  const { distributor, stored } = new Recording();
  const other = histogram({ positiveBuckets: [9] });
  const sent = series(
    [NOW, GOOD],
    [NOW + 1, 1],
    [NOW + 1, GOOD],
    [NOW + 2, other],
    [NOW + 3, 3],
    [2 * NOW, GOOD],
  );
  const { message } = await distributor.push("t", bodyV1(sent));
  assert.match(
    message,
    /\(too-far-in-future\), 1 sample of 1 series \(sample-duplicate-timestamp\); stored: 4/,
  );
  assert.deepEqual(stored["h"], [
    [NOW, GOOD],
    [NOW + 1, 1],
    [NOW + 2, other],
    [NOW + 3, 3],
  ]);
});

test("a schema above 8 is reduced to 8, and only then checked against the bucket limit", async () => {
  const { distributor, stored, base } = new Recording();
  const push = async (one: Histogram) => {
    const { status } = await distributor.push("t", bodyV2(series([NOW, one])), { format: "2.0" });
    return stored["h"]?.pop()?.[1] ?? status;
  };
  for (const isFloat of [false, true]) {
    // Indexes 0 to 5 end at 1, and at the next two bounds of schema 8.
    const sides = (buckets: number[]) => ({
      isFloat,
      positiveBuckets: buckets,
      negativeBuckets: buckets,
    });
    const fine = histogram({ schema: 10, ...sides([1, 2, 3, 4, 5, 6]) });
    base.setLimits({ maxNativeHistogramBuckets: 6, reduceNativeHistogramOverMaxBuckets: false });
    assert.deepEqual(await push(fine), histogram({ schema: 8, ...sides([1, 14, 6]) }));
    assert.deepEqual(
      await push({ ...fine, schema: 52 }),
      histogram({ schema: 8, ...sides([1, 20]) }),
    );
    base.setLimits({ maxNativeHistogramBuckets: 4 });
    assert.equal(await push(fine), 400);
    base.setLimits({ reduceNativeHistogramOverMaxBuckets: true });
    assert.deepEqual(await push(fine), histogram({ schema: 7, ...sides([1, 20]) }));
  }
  const far = { ...GOOD, schema: 20, positiveSpans: [{ offset: 2 ** 30, length: 2 }] };
  assert.deepEqual(await push(far), {
    ...GOOD,
    schema: 8,
    positiveSpans: [{ offset: 2 ** 18, length: 2 }],
  });
  assert.deepEqual(await push(histogram({ schema: 9 })), histogram({ schema: 8 }));
});

test("the bucket limit reduces, or rejects and names its flag", async () => {
  const recording = new Recording();
  const { distributor, stored, base } = recording;
  const wide = histogram({ schema: 1, positiveBuckets: [1, 2, 3] });
  const push = (one: Histogram) => distributor.push("t", bodyV1(series([NOW, one])));
  base.setLimits({ maxNativeHistogramBuckets: 2 });
  assert.equal((await push(wide)).status, 200);
  assert.deepEqual(stored["h"], [[NOW, histogram({ positiveBuckets: [1, 5] })]]);
  assert.match(await recording.registry.metrics(), /reduced_histograms_total\{user="t"\} 1/);
  const limit = String.raw`\). .* -validation.max-native-histogram-buckets`;
  const check = async (one: Histogram, id: string) =>
    assert.match((await push(one)).message, new RegExp(`with 3 .*err-mimir-${id}${limit}`));
  await check({ ...wide, schema: -4 }, "not-reducible-native-histogram");
  await check(
    custom({ positiveBuckets: [1, 1, 1] }),
    "native-histogram-custom-buckets-not-reducible",
  );
  base.setLimits({ reduceNativeHistogramOverMaxBuckets: false });
  await check(wide, "max-native-histogram-buckets");
  assert.deepEqual(await recording.discarded(), { max_native_histogram_buckets: 3 });
});

test("with ingestion off, 1.0 drops histograms and 2.0 rejects them", async () => {
  const recording = new Recording();
  recording.base.setLimits({ nativeHistogramsIngestionEnabled: false });
  const sent = [series([NOW, GOOD]), FLOAT];
  assert.equal((await recording.post("1.0", bodyV1(...sent))).status, 200);
  const { status, text, written } = await recording.post("2.0", bodyV2(...sent));
  assert.deepEqual([status, written], [400, "1,0,0"]);
  assert.match(text, /-ingester.native-histograms-ingestion-enabled/);
  assert.deepEqual(Object.keys(recording.stored), ["f"]);
  assert.deepEqual(await recording.discarded(), { native_histograms_disabled: 2 });
});

test("histograms count against the rate limit", async () => {
  const { distributor, base } = new Recording();
  base.setLimits({ ingestionRate: 1, ingestionBurstSize: 1 });
  assert.equal((await distributor.push("t", bodyV1(series([NOW, GOOD]), FLOAT))).status, 400);
});

test("a push in pieces stores what it does whole, without the standby of an HA pair", async () => {
  const run = (seed: number) =>
    Array.from({ length: 30 }, (_, i) => {
      const value = (seed + i) % 7 === 0 ? i : histogram({ positiveBuckets: Array(i).fill(seed) });
      return [NOW - (30 - i) * 600_000, value] as const;
    });
  const ofPair = (replica: string) => ({ __name__: "ha", cluster: "c", __replica__: replica });
  const sent = [ofPair("a"), ofPair("b"), { __name__: "m" }].map((labels, at) => ({
    labels,
    samples: run(at),
  }));
  for (const [format, body] of [
    ["1.0", bodyV1],
    ["2.0", bodyV2],
  ] as const) {
    for (const frameBytesMax of [400, 2 ** 30]) {
      const { distributor, stored, frameSizes } = new Recording({ frameBytesMax });
      assert.equal((await distributor.push("t", body(...sent), { format })).status, 200);
      const sorted = Object.values(stored).map((all) => all.sort(([a], [b]) => a - b));
      assert.deepEqual(sorted, [run(0), run(2)]);
      assert.ok(Math.max(...frameSizes) <= frameBytesMax);
    }
  }
});
