import assert from "node:assert/strict";
import { test } from "node:test";
import { TimeSlicer } from "../../../src/base/time-slicer.ts";
import { labelValue } from "../../../src/model/labels.ts";
import type { Matcher } from "../../../src/model/matchers.ts";
import type { EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import { labelSetsOf } from "../../testkit/memory-queryable.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { SteppingClock } from "../../testkit/stepping-clock.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, NO_LIMITS } from "./fixtures.ts";

const ALL_TIME = { minTimeMs: 0, maxTimeMs: 10_000 };
const IDS = Array.from({ length: 3000 }, (_, i) => String(i).padStart(4, "0"));

const block = await blockOf(
  IDS.map((id, i) => ({
    labels: { id, job: `j${i % 2}` },
    chunks: cutChunks(columnsOf([[i < 10 ? 5 : 5000, 1]])),
  })),
  { batchSize: 1000 },
);

function idsOf(set: EncodedSeriesSet): string[] {
  return labelSetsOf(set).map((labels) => labelValue(labels, "id"));
}

test("matchers over thousands of values are evaluated in slices [slow]", async () => {
  const clock = new SteppingClock(10);
  const budget = new TimeSlicer(clock).budgetFor("a", undefined);
  const matchers: Matcher[] = [
    { type: "=~", name: "id", value: "[01].*" },
    { type: "!~", name: "id", value: ".*[0-4]" },
    { type: "=", name: "job", value: "j1" },
  ];
  const expected = IDS.filter((id) => /^[01]..[579]$/.test(id));
  const selected = await clock.drive(
    block.select({ ...ALL_TIME, matchers, limits: NO_LIMITS, budget }),
  );
  assert.deepEqual(idsOf(selected.result), expected);
  assert.ok(selected.iterations > 100, `${selected.iterations} slices`);
  const request = { ...ALL_TIME, matcherSets: [matchers], limit: 0, budget };
  assert.deepEqual((await clock.drive(block.labelValues("id", request))).result, expected);
});

test("with a limit, a block returns the first series that have samples in the range", async () => {
  const request = { ...ALL_TIME, minTimeMs: 100, matcherSets: [], seriesMax: 0, limit: 5 };
  assert.deepEqual(idsOf(await block.series(request)), IDS.slice(10, 15));
});
