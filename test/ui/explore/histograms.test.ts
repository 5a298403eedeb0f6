import assert from "node:assert/strict";
import { test } from "node:test";
import type { Bucket, HistogramSample } from "../../../src/ui/explore/client/answers.ts";
import { bucketText, heatMapData } from "../../../src/ui/explore/client/histograms.ts";
import { sortedRows, tableData } from "../../../src/ui/explore/client/table-rows.ts";

const WINDOW = { startMs: 0, endMs: 20_000, stepMs: 10_000 };

function sample(timeS: number, ...buckets: Bucket[]): HistogramSample {
  const count = buckets.reduce((sum, bucket) => sum + Number(bucket[3]), 0);
  return [timeS, { count: `${count}`, sum: "1.5", buckets }];
}

function rowsOf(samples: HistogramSample[]) {
  const { bounds, cells } = heatMapData(samples, WINDOW);
  return { bounds, cells: cells.map((all) => all.map(({ from, to, share }) => [from, to, share])) };
}

test("a bucket's text shows which bounds it includes", () => {
  const buckets: Bucket[] = [
    [0, "1", "1.4142135623730951", "1"],
    [1, "-2", "-1", "1"],
    [3, "-Inf", "0.1", "1"],
  ];
  assert.deepEqual(buckets.map(bucketText), ["(1, 1.414]", "[-2, -1)", "[-Inf, 0.1]"]);
});

test("after a change of schema a coarser bucket covers the rows of the finer ones", () => {
  const samples = [
    sample(0, [0, "1", "2", "1"], [0, "2", "4", "2"]),
    sample(20, [0, "1", "4", "4"]),
  ];
  assert.deepEqual(rowsOf(samples), {
    bounds: [1, 2, 4],
    cells: [
      [
        [0, 1, 0.25],
        [1, 2, 0.5],
      ],
      [],
      [[0, 2, 1]],
    ],
  });
});

test("infinite buckets and a zero bucket without width have a row", () => {
  const samples = [sample(0, [3, "-0", "0", "2"], [0, "5", "+Inf", "1"])];
  assert.deepEqual(rowsOf(samples), {
    bounds: [0, 0, 5, Infinity],
    cells: [
      [
        [0, 1, 1],
        [2, 3, 0.5],
      ],
      [],
      [],
    ],
  });
});

test("the table sorts histograms by count, and lists a range of both types in time order", () => {
  const histogram = sample(10, [0, "1", "2", "12"]);
  const { rows } = tableData({
    resultType: "vector",
    result: [
      { metric: { a: "h" }, histogram },
      { metric: { a: "f" }, value: [10, "3"] },
    ],
  });
  const sorted = sortedRows(rows, { label: undefined, isDescending: false });
  assert.deepEqual(
    sorted.map(({ value }) => value),
    ["3", "count 12, sum 1.5"],
  );
  const range = tableData({
    resultType: "matrix",
    result: [
      {
        metric: {},
        values: [
          [0, "1"],
          [20, "2"],
        ],
        histograms: [histogram],
      },
    ],
  });
  assert.equal(range.rows[0]?.value, "1 @0\ncount 12, sum 1.5 @10\n2 @20");
});
