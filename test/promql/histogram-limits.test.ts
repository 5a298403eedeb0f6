/** What the histogram operators of Prometheus 3.14 count against the limits of a query. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryBudget } from "../../src/promql/engine/budget.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import { withQuantileLabel } from "../../src/promql/functions/quantile-labels.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { histogramData } from "./generator/histogram-data.ts";
import { run } from "./histogram-fixture.ts";

const SERIES = (await histogramData(2, 0)).map(({ labels, samples }) => ({
  labels,
  chunks: mixedChunks(samples),
}));
const RANGE = { startMs: 7000, endMs: 600_000, stepMs: 5000 };

test("a compensated sum fits the limit that release 0.2.0 needs for a plain one", () => {
  for (const [query, samplesMax] of [
    ["sum by (pod) (steady)", 4000],
    ["timestamp(avg by (pod) (sum_over_time(steady[50s])))", 3826],
    ["sum(sum_over_time(wild[2m])) / 0", 1599],
  ] as const) {
    const fits = (limit: number): boolean =>
      run({ query, ...RANGE, limits: { samplesMax: limit } }, SERIES).ok;
    assert.deepEqual([fits(samplesMax), fits(samplesMax / 2)], [true, false], query);
  }
});

test("histogram_quantiles makes no object for each value of a quantile that changes", () => {
  const quantiles = new Float64Array(300_000).map((_, step) => step / 300_000);
  const context = { budget: new QueryBudget({ samplesMax: 0 }, 0), labels: new LabelTable() };
  const before = process.memoryUsage().heapUsed;
  withQuantileLabel(context, "q", quantiles, () => {});
  const grownBytes = process.memoryUsage().heapUsed - before;
  assert.ok(grownBytes < 16 * quantiles.length, `${grownBytes} bytes`);
});
