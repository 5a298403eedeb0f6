import assert from "node:assert/strict";
import test from "node:test";
import { type SeriesStore, withExternalLabels } from "../../src/storage/external-labels.ts";
import { labelSetsOf } from "../testkit/memory-queryable.ts";
import { seriesSet } from "../testkit/series-set.ts";

const ALL = { matcherSets: [], minTimeMs: 0, maxTimeMs: 1, seriesMax: 0 };

/** Honours `limit`, as heads and blocks do. */
function storeOf(labelSets: readonly Record<string, string>[]): SeriesStore {
  const unused = () => Promise.reject(new Error("not used"));
  const series = labelSets.map((labels) => ({ labels, chunks: [] }));
  return {
    select: unused,
    labelNames: unused,
    labelValues: unused,
    series: async ({ limit }) => seriesSet(series.slice(0, limit || undefined)),
  };
}

test("series that an external label makes equal count once towards the limit", async () => {
  const jobs = ["a", "b", "c"];
  const stored = jobs.flatMap((job) =>
    Array.from({ length: 10 }, (_, i) => ({ job, replica: `${i}` })),
  );
  const store = withExternalLabels(storeOf(stored), { replica: "external" });
  for (const limit of [0, 1, 2, 3, 4, 30, 31]) {
    const found = labelSetsOf(await store.series({ ...ALL, limit }));
    const expected = jobs.map((job) => [
      { name: "job", value: job },
      { name: "replica", value: "external" },
    ]);
    assert.ok(found.length >= Math.min(limit || 3, 3), `limit ${limit}: ${found.length} series`);
    assert.deepEqual(found, expected.slice(0, found.length));
  }
});
