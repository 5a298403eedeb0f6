import assert from "node:assert/strict";
import { test } from "node:test";
import { Turns } from "../../src/base/turns.ts";
import { packLabels } from "../../src/model/extras.ts";
import { ExemplarMerge } from "../../src/querier/sources/extras/merge-extras.ts";
import { BatchWriter } from "../../src/wire/extras-batch.ts";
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
  const share = new Turns(clock).shareOf("t", undefined);
  const merge = new ExemplarMerge(0);
  const view = { deleted: () => [], shown: <Labels>(stored: Labels): Labels => stored };
  const added = await clock.drive(share.run(merge.add([descendingBatch()], view)));
  const { result, iterations } = await clock.drive(share.run(merge.finish()));
  assert.ok(added.iterations >= COUNT - 1, `${added.iterations} slices`);
  assert.ok(iterations > 1, `${iterations} slices`);
  assert.deepEqual(
    result.map(({ exemplars }) => exemplars.map(({ timestampMs }) => timestampMs)),
    [Array.from({ length: COUNT }, (_, index) => index + 1)],
  );
});
