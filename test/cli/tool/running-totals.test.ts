import assert from "node:assert/strict";
import { test } from "node:test";
import { RunningTotal } from "../../../src/cli/tool/export/running-totals.ts";
import { RESET_HINT } from "../../../src/model/histogram.ts";
import { sampleAt } from "../../../src/promql/points/point.ts";
import { samplesOf } from "../../../src/querier/remote-read/visible-points.ts";
import { histogramAt, SampleCodec } from "../../../src/tsdb/block/sample-codec.ts";
import { decodeHistogram, encodeHistogram } from "../../../src/wire/histogram.ts";
import { histogram, meaningOf } from "../../testkit/histograms.ts";

test("histogram deltas add up to one counter, at the lowest schema so far", () => {
  const resetHint = RESET_HINT.gauge;
  const deltas = [
    histogram({ resetHint, schema: 1, sum: 5, positiveBuckets: [1, 2, 3] }),
    histogram({ resetHint, schema: -4, zeroCount: 1 }),
    histogram({ resetHint, schema: 0, sum: 2, positiveBuckets: [1, 0, 1] }),
  ].map((one, at) => ({
    ...sampleAt(10 * (at + 1), one.count, encodeHistogram(one)),
    startMs: 10 * at,
  }));
  const samples = samplesOf(new RunningTotal().add(deltas, [], 5));
  assert.deepEqual([...samples.times], [5, 10, 20, 30]);
  assert.deepEqual(
    [0, 1, 2, 3].map((at) => meaningOf(decodeHistogram(histogramAt(samples, at)!).histogram)),
    [
      histogram({ schema: 1 }),
      histogram({ schema: 1, sum: 5, positiveBuckets: [1, 2, 3] }),
      histogram({ schema: 1, sum: 5, zeroCount: 1, positiveBuckets: [1, 2, 3] }),
      histogram({ schema: 0, sum: 7, zeroCount: 1, positiveBuckets: [2, 5, 1] }),
    ].map(meaningOf),
  );
  // The change of schema begins a chunk, and nothing reads as a reset before it.
  assert.equal(new SampleCodec().encode(samples).length, 2);
});
