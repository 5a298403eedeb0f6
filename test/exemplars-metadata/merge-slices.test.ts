import assert from "node:assert/strict";
import { test } from "node:test";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { packLabels } from "../../src/model/exemplars-metadata.ts";
import { ExemplarMerge } from "../../src/querier/sources/exemplars-metadata/merge.ts";
import { BatchWriter } from "../../src/wire/exemplar-metadata-batch.ts";
import { SteppingClock } from "../testkit/stepping-clock.ts";

const COUNT = 1000;

function descendingBatch(): Uint8Array {
  const batch = new BatchWriter();
  const series = packLabels([{ name: "__name__", value: "a" }]);
  for (let timestampMs = COUNT; timestampMs > 0; timestampMs--) {
    batch.exemplar({ series, timestampMs, value: 1, labels: packLabels([]) });
  }
  return batch.written;
}

test("exemplars are merged and sorted in slices of the shared scheduler", async () => {
  const clock = new SteppingClock(1);
  const budget = new TimeSlicer(clock).budgetFor("t", undefined);
  const merge = new ExemplarMerge(0);
  const view = { deleted: () => [], shown: <Labels>(stored: Labels): Labels => stored };
  const added = await clock.drive(budget.run(merge.add([descendingBatch()], view)));
  const { result, iterations } = await clock.drive(budget.run(merge.finish()));
  assert.ok(added.iterations >= COUNT - 1, `${added.iterations} slices`);
  assert.ok(iterations > 1, `${iterations} slices`);
  assert.deepEqual(
    result.map(({ exemplars }) => exemplars.map(({ timestampMs }) => timestampMs)),
    [Array.from({ length: COUNT }, (_, index) => index + 1)],
  );
});
