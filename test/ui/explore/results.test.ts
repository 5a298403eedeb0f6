import assert from "node:assert/strict";
import { test } from "node:test";
import { markersOf, traceLink } from "../../../src/ui/explore/client/exemplars.ts";
import { drawable, graphData, lonePoints } from "../../../src/ui/explore/client/graph-data.ts";
import { pickLabels, seriesText, sortLabels } from "../../../src/ui/explore/client/labels.ts";
import { formatValue, parseValue, roundedText } from "../../../src/ui/explore/client/numbers.ts";
import { capped, withLastStep } from "../../../src/ui/explore/client/results.ts";
import { statisticsRows, summaryText } from "../../../src/ui/explore/client/statistics.ts";
import { sortedRows, tableData } from "../../../src/ui/explore/client/table-rows.ts";
import { tenantNames } from "../../../src/ui/explore/client/tenants.ts";

test("series stand on one time axis; gaps stay, and what is no number has no place", () => {
  const window = { startMs: 10_000, endMs: 50_000, stepMs: 10_000 };
  const values = [
    [10, "1"],
    [20, "NaN"],
    [40, "+Inf"],
    [50, "-2.5e3"],
    [60, "9"],
  ] as const;
  const { times, values: columns } = graphData([{ metric: {}, values }, { metric: {} }], window);
  assert.deepEqual(times, [10, 20, 30, 40, 50]);
  assert.deepEqual(columns[0], [1, Number.NaN, null, Number.POSITIVE_INFINITY, -2500]);
  assert.deepEqual(drawable(columns[0] ?? []), [1, null, null, null, -2500]);
  assert.deepEqual(columns[1], [null, null, null, null, null]);
});

test("a sample alone between gaps is a point", () => {
  assert.deepEqual(lonePoints([1, null, 2, 3, null, 4, null]), [0, 5]);
});

test("labels that all series share are said once", () => {
  const all = [
    { __name__: "up", job: "api", instance: "a" },
    { __name__: "up", job: "api", instance: "b", zone: "z" },
  ];
  const { common, differing } = sortLabels(all);
  assert.deepEqual(common, { __name__: "up", job: "api" });
  assert.deepEqual(differing, ["instance", "zone"]);
  assert.deepEqual(pickLabels(all[0] ?? {}, differing), { instance: "a" });
  assert.deepEqual(sortLabels(all.slice(0, 1)).differing, ["__name__", "instance", "job"]);
});

test("a series is written as in PromQL", () => {
  assert.equal(seriesText({ __name__: "up", job: 'a"b' }), 'up{job="a\\"b"}');
  assert.equal(seriesText({ __name__: "http.status", "k.8": "x" }), '{"http.status", "k.8"="x"}');
  assert.equal(seriesText({}), "{}");
  assert.equal(seriesText({ __name__: "up" }), "up");
});

test("values are short", () => {
  const texts = [0, 1234.5678, 12_345, 1_234_567, -2.5e9, 3e18, 0.000012, 0.25, 999_999].map(
    (value) => formatValue(value),
  );
  assert.deepEqual(texts, [
    "0",
    "1235",
    "12.35k",
    "1.235M",
    "-2.5G",
    "3e+18",
    "1.2e-5",
    "0.25",
    "1000k",
  ]);
  for (const text of ["NaN", "+Inf", "-Inf"]) assert.equal(formatValue(parseValue(text)), text);
});

test("the table sorts numbers as numbers, and is as the server sent it at first", () => {
  const series = [
    ["node-2", "10"],
    ["node-10", "9"],
    ["node-1", "NaN"],
    ["node-3", "+Inf"],
  ] as const;
  const { rows, columns } = tableData({
    resultType: "vector",
    result: series.map(([node, value]) => ({ metric: { node }, value: [1, value] })),
  });
  const nodes = (order?: Parameters<typeof sortedRows>[1]): (string | undefined)[] =>
    sortedRows(rows, order).map(({ labels }) => labels["node"]);
  assert.deepEqual(columns, ["node"]);
  assert.deepEqual(nodes(), ["node-2", "node-10", "node-1", "node-3"]);
  assert.deepEqual(nodes({ label: undefined, isDescending: true }), [
    ...["node-3", "node-2", "node-10", "node-1"],
  ]);
  assert.deepEqual(nodes({ label: "node", isDescending: false }), [
    ...["node-1", "node-2", "node-3", "node-10"],
  ]);
});

test("ranges of samples, scalars and strings are rows too", () => {
  const values = Array.from({ length: 102 }, (_, index) => [index, String(index)] as const);
  const matrix = tableData({ resultType: "matrix", result: [{ metric: {}, values }] });
  const lines = matrix.rows[0]?.value.split("\n") ?? [];
  assert.deepEqual([lines[0], lines.at(-1), lines.length], ["2 @2", "and 2 before", 101]);
  const scalar = tableData({ resultType: "scalar", result: [1, "42"] });
  assert.deepEqual(scalar.rows, [{ labels: {}, value: "42" }]);
});

test("statistics say what the server says, and nothing else", () => {
  const stats = {
    samples: { totalQueryableSamples: 1234, peakSamples: 12 },
    timings: { execTotalTime: 0.0123, innerEvalTime: 0.001 },
    storage: {
      ingesters: { series: 3, chunks: 4, chunkBytes: 2048 },
      blocks: { series: 1, chunks: 2, chunkBytes: 10, count: 5, resolutions: ["raw", "5m"] },
      bucket: { requests: 0, bytes: 0 },
    },
    pieces: 2,
    resultsCache: { hitSteps: 1000, missSteps: 440 },
  };
  assert.equal(summaryText(2, stats), "2 series · 1,234 samples read · 12 ms");
  assert.deepEqual(statisticsRows(stats), [
    ["Evaluated", "1.0 ms"],
    ["Split queries", "2"],
    ["From the results cache", "1,000 of 1,440 steps"],
    ["Samples read", "1,234"],
    ["Peak samples", "12"],
    ["From ingesters", "3 series, 4 chunks, 2.00 KiB"],
    ["From blocks", "5 blocks, raw, 5m, 1 series, 2 chunks, 10 B"],
  ]);
  assert.equal(summaryText(0, {}), "0 series");
  assert.deepEqual(statisticsRows({}), []);
});

test("tenants are found in the JSON of each page that names them", () => {
  assert.deepEqual(tenantNames({ tenants: ["a", { tenant: "b" }] }), ["a", "b"]);
  assert.deepEqual(tenantNames({ stats: [{ userID: "c" }] }), ["c"]);
  assert.deepEqual(tenantNames({}), []);
});

test("rounding removes noise, and keeps counters and timestamps whole", () => {
  const noisy = ["0.19999999999999998", "-2.9999999999999996", "1.0000000000000002e-07"];
  assert.deepEqual(noisy.map(roundedText), ["0.2", "-3", "1e-7"]);
  const kept = ["9007199254740991", "1799415735.123", "1234567890123.5", "NaN", "+Inf", "1e+21"];
  assert.deepEqual(kept.map(roundedText), kept);
});

test("the last step joins its series, and the cap holds for both responses together", () => {
  const answer = (timeS: number, ...pods: string[]) => {
    const result = pods.map((pod) => ({ metric: { pod }, values: [[timeS, "1"] as const] }));
    return { data: { resultType: "matrix" as const, result }, warnings: ["late"] };
  };
  const both = withLastStep(answer(60, "a", "b"), answer(70, "b", "c"));
  assert.deepEqual(both.warnings, ["late"]);
  assert.equal(capped(both, { name: "cap", seriesMax: 3 }).isCut, false);
  const { data, isCut, warnings = [] } = capped(both, { name: "cap", seriesMax: 2 });
  assert.deepEqual(data.result, [
    { metric: { pod: "a" }, values: [[60, "1"]] },
    {
      metric: { pod: "b" },
      values: [
        [60, "1"],
        [70, "1"],
      ],
    },
  ]);
  assert.ok(isCut);
  assert.match(warnings.join(), /more than 2 series, which is Explore's cap.*late/);
});

test("a graph whose steps were cached shows what its newest point cost", () => {
  const answer = (totalQueryableSamples: number, execTotalTime: number) => {
    const stats = { samples: { totalQueryableSamples }, timings: { execTotalTime } };
    return { data: { resultType: "matrix" as const, result: [], stats } };
  };
  const { stats = {} } = withLastStep(answer(0, 0), answer(2, 0.012)).data;
  assert.equal(summaryText(2, stats), "2 series · 2 samples read · 12 ms");
});

test("an exemplar belongs to its query's line that agrees with its series", () => {
  const of = (job: string) => ({
    seriesLabels: { __name__: "wait_bucket", job, le: "1" },
    exemplars: [{ labels: {}, value: job, timestamp: 1 }],
  });
  const markers = markersOf({ ofQuery: new Map([[1, [of("api"), of("db")]]]), notes: [] }, [
    { at: 0, metric: {}, colour: "red" },
    { at: 1, metric: { job: "api", added: "x" }, colour: "blue" },
  ]);
  assert.deepEqual(
    markers.map(({ value, colour }) => [value, colour]),
    [["api", "blue"]],
  );
});

test("a trace link needs a pattern and an ID, which stays one value", () => {
  const pattern = "https://traces/?id={trace_id}";
  assert.equal(traceLink(pattern, { traceID: "$&#" }), "https://traces/?id=%24%26%23");
  assert.equal(traceLink(pattern, { span_id: "1" }), undefined);
  assert.equal(traceLink("", { trace_id: "1" }), undefined);
});
