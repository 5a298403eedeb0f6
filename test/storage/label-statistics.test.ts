import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { finish } from "../../src/base/work.ts";
import {
  type LabelStatistic,
  type LabelStatistics,
  mergeLabelStatistics,
  NO_STATISTICS,
} from "../../src/storage/label-statistics.ts";

async function merge(answers: readonly LabelStatistics[], copies: number) {
  return finish(mergeLabelStatistics(answers, copies));
}

/** What an ingester with series of one label says, its values in the order in which they come. */
function answerOf(series: readonly string[]): LabelStatistics {
  const values = [...Map.groupBy(series, (value) => value)];
  const label: LabelStatistic = {
    name: "pod",
    seriesCount: series.length,
    valueCount: values.length,
    valueBytes: series.join("").length,
    values: values.map(([value]) => value),
    valueSeriesCounts: values.map(([, those]) => those.length),
  };
  return {
    ...NO_STATISTICS,
    seriesCount: series.length,
    labels: series.length === 0 ? [] : [label],
  };
}

function withoutOrder({ labels, ...others }: LabelStatistics): object {
  const pairs = labels.map(({ values, valueSeriesCounts, ...label }) => ({
    ...label,
    values: Object.fromEntries(values.map((value, i) => [value, valueSeriesCounts[i]])),
  }));
  return { ...others, labels: pairs };
}

test("each series counts once, wherever its copies are", async () => {
  const ingesters = fc.integer({ min: 3, max: 6 });
  const series = fc.array(fc.tuple(fc.constantFrom("a", "b", "cc"), fc.nat({ max: 5 })));
  await fc.assert(
    fc.property(ingesters, series, async (count, all) => {
      const stored: string[][] = Array.from({ length: count }, () => []);
      for (const [value, first] of all) {
        for (const copy of [0, 1, 2]) stored[(first + copy) % count]?.push(value);
      }
      const merged = await merge(stored.map(answerOf), 3);
      assert.deepEqual(withoutOrder(merged), withoutOrder(answerOf(all.map(([value]) => value))));
    }),
  );
});

test("a copy that is missing makes no series less", async () => {
  const answers = [answerOf(["a", "a"]), answerOf(["a", "a"]), answerOf(["a"])];
  const merged = await merge(answers, 3);
  assert.deepEqual(merged.labels[0]?.valueSeriesCounts, [2]);
  assert.equal(merged.seriesCount, 2);
});

test("values that are not told are counted all the same", async () => {
  const [label] = answerOf(["a", "b"]).labels as [LabelStatistic];
  const cut = { ...NO_STATISTICS, labels: [{ ...label, valueCount: 90 }] };
  const merged = await merge([cut, cut, cut], 3);
  assert.equal(merged.labels[0]?.valueCount, 90);
});

test("times are those of all", async () => {
  const of = (minTimeMs: number | null, maxTimeMs: number | null) => ({
    ...NO_STATISTICS,
    minTimeMs,
    maxTimeMs,
  });
  const merged = await merge([of(5, 6), of(null, null), of(3, 4)], 3);
  assert.partialDeepStrictEqual(merged, { minTimeMs: 3, maxTimeMs: 6 });
  assert.deepEqual(await merge([], 1), NO_STATISTICS);
});

test("no count is below that of one ingester", async () => {
  const whole = answerOf(["a", "a", "a", "b", "b", "b"]);
  assert.deepEqual(await merge([whole, answerOf([]), whole], 3), whole);
});
