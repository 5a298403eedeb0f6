import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { bitsOf, STALE_NAN_BITS } from "../testkit/xor.ts";
import { xor2Fixtures } from "../testkit/xor2.ts";

test("queries read what Prometheus appended to XOR2 chunks, with any start times", () => {
  const kernel = new QueryKernel();
  const range = { fromChunk: 0, toChunk: 1, minTimeMs: -Infinity, maxTimeMs: Infinity };
  for (const chunk of xor2Fixtures()) {
    const set = seriesSet([{ labels: { a: "b" }, chunks: [chunk] }]);
    const bits = bitsOf(chunk.columns.values);
    kernel.load(set, { ...range, keepStale: true });
    const { times, values } = kernel.columns();
    assert.deepEqual([...times], Array.from(chunk.columns.timestampsMs, Number), chunk.name);
    assert.deepEqual(bitsOf(values.slice()), bits, chunk.name);
    const live = bits.filter((value) => value !== STALE_NAN_BITS);
    assert.equal(kernel.load(set, { ...range, keepStale: false }), live.length, chunk.name);
  }
});
