import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { decodeHistogram, encodeHistogram } from "../../src/wire/histogram.ts";
import { histogram, histogramRuns } from "../testkit/histograms.ts";
import { SEED } from "../testkit/seed.ts";

test("an integer histogram has packed deltas, and a count even when that is 0", () => {
  const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
  assert.equal(
    hex(encodeHistogram(histogram({ schema: -1, sum: 2, positiveBuckets: [3, 1] }), 1000)),
    "0804 190000000000000040 2001 3000 5a021002 62020603 78e807".replaceAll(" ", ""),
  );
  assert.match(hex(encodeHistogram(histogram())), /^0800/);
});

test("histograms and stale markers survive encoding", async () => {
  await fc.assert(
    fc.property(histogramRuns(), fc.maxSafeInteger(), (run, timestampMs) => {
      for (const one of run) {
        const decoded = decodeHistogram(encodeHistogram(one, timestampMs));
        assert.deepEqual(decoded, { timestampMs, histogram: one });
      }
    }),
    { seed: SEED, numRuns: 30 },
  );
});
