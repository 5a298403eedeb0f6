import assert from "node:assert/strict";
import { test } from "node:test";
import { finish } from "../../src/base/work.ts";
import { readSeriesSet } from "../../src/sidecar/read-series-set.ts";

const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

test("a series that goes on in the next frame is one; limits hold; chunks keep their encoding", () => {
  const chunk = (minTimeMs: number, encoding = 1) => ({
    minTimeMs,
    maxTimeMs: minTimeMs + 1,
    encoding,
    data: Uint8Array.of(0, 1, minTimeMs),
  });
  const a = [{ name: "job", value: "a" }];
  const b = [{ name: "job", value: "b" }];
  const answer = [
    { labels: a, chunks: [chunk(1), chunk(2)] },
    { labels: a, chunks: [chunk(3)] },
    { labels: b, chunks: [chunk(4, 2), chunk(5)] },
  ];
  const set = finish(readSeriesSet(answer, NO_LIMITS));
  assert.deepEqual([set.seriesCount, [...set.chunkOffsets]], [2, [0, 3, 5]]);
  assert.deepEqual([...set.data], [0, 1, 1, 0, 1, 2, 0, 1, 3, 0, 1, 4, 0, 1, 5]);
  assert.deepEqual([...set.chunkEncodings], [1, 1, 1, 2, 1]);
  assert.throws(() => finish(readSeriesSet(answer, { ...NO_LIMITS, seriesMax: 1 })), {
    code: "max-series-per-query",
  });
  assert.throws(() => finish(readSeriesSet(answer, { ...NO_LIMITS, chunksMax: 3 })), {
    code: "max-chunks-per-query",
  });
  // Prometheus adds its external labels, which can make two of its series equal.
  const twice = [[chunk(1), chunk(3)], [chunk(2)]].map((chunks) => ({ labels: a, chunks }));
  assert.deepEqual([...finish(readSeriesSet(twice, NO_LIMITS)).chunkOffsets], [0, 2, 3]);
  assert.equal(finish(readSeriesSet([], NO_LIMITS)).seriesCount, 0);
});

test("ignored external labels are left out, and a series' own label of that name is not", () => {
  const answer = ["", "1"].map((value) => ({
    labels: [
      { name: "job", value: "a" },
      { name: "replica", value },
    ],
    chunks: [],
  }));
  const set = finish(readSeriesSet(answer, NO_LIMITS, new Map([["replica", ""]])));
  assert.deepEqual([...set.labelOffsets], [0, 1, 3]);
});
