/** Downsampled blocks that overlap and of which neither replaces the other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../src/base/work.ts";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { mergeSelected } from "../../src/storage/merge-answers.ts";
import { queryWindows } from "../../src/tsdb/downsample/query-windows.ts";
import { downsampled, type Sample } from "../tsdb/downsample/fixtures.ts";
import { MINUTE, rowsOf, setOfAll } from "./downsampled-fixture.ts";

const WINDOW_MS = 5 * MINUTE;
const OPTIONS = {
  ...{ startMs: WINDOW_MS, endMs: 4 * WINDOW_MS, stepMs: WINDOW_MS },
  ...{
    lookbackMs: WINDOW_MS,
    subqueryStepMs: MINUTE,
    delayedNameRemoval: false,
    resolutionMaxMs: WINDOW_MS,
  },
};

/** So many samples in each window, with the values 1, 2 and so on. */
function samplesOf(counts: readonly number[]): Sample[] {
  return counts.flatMap((count, window) =>
    Array.from(
      { length: count },
      (_, i): Sample => [window * WINDOW_MS + 1000 + i * MINUTE, i + 1],
    ),
  );
}

test("each window counts from the copy with the most samples in it", async () => {
  const kernel = new QueryKernel();
  const copies = await Promise.all(
    [
      [5, 1, 2, 0],
      [2, 4, 1, 1],
      [1, 3, 3, 2],
    ].map((counts) => {
      const raw = setOfAll([samplesOf(counts)], () => ({ __name__: "m" }));
      return downsampled(raw, { fromMs: 0, toMs: WINDOW_MS });
    }),
  );
  for (const [query, values] of [
    ["count_over_time(m[5m])", [5, 4, 3, 2]],
    ["sum_over_time(m[5m])", [15, 10, 6, 3]],
    ["max_over_time(m[5m])", [5, 4, 3, 2]],
    ["avg_over_time(m[5m])", [3, 2.5, 2, 1.5]],
  ] as const) {
    for (const order of [copies, copies.toReversed()]) {
      const plan = planQuery(parseExpr(query), OPTIONS);
      const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
      const sets = await Promise.all(
        plan.selectors.map(({ hints }) => {
          const read = order.map((copy) => finish(queryWindows(copy, WINDOW_MS, hints.aggregates)));
          return mergeSelected(read, { limits });
        }),
      );
      const result = evaluate(query, plan, sets, kernel, { samplesMax: 0 });
      assert.deepEqual(rowsOf(result), [values], query);
      kernel.release();
    }
  }
});
