/** What reads of a label with many long values hold at once, and what they announce to the memory budget. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { finish, type Work } from "../../../src/base/work.ts";
import { PairBatch } from "../../../src/kernel/host/pair-batch.ts";
import { FirstTexts } from "../../../src/tsdb/head/first-texts.ts";
import { labelValues } from "../../../src/tsdb/head/label-queries.ts";
import { labelStatistics } from "../../../src/tsdb/head/label-statistics.ts";
import { selectRefs } from "../../../src/tsdb/head/select-refs.ts";
import { compileAll, headOf } from "./head-index-fixture.ts";

const VALUES = Array.from({ length: 2000 }, (_, i) => `${i}-`.padEnd(125, "x"));
const kernel = headOf(VALUES.map((value) => ({ labels: [{ name: "text", value }], timeMs: 1000 })));
const { reader } = kernel;

function announcedBytes(work: Work<unknown>): number {
  return [...work].reduce<number>((sum, bytes) => sum + (bytes ?? 0), 0);
}

test("a pattern and a list of values copy about 64 KiB at a time", (t) => {
  const copy = t.mock.method(PairBatch.prototype, "values");
  const matchers = compileAll([{ type: "=~", name: "text", value: ".*77-.*" }]);
  const refs = finish(selectRefs(reader, matchers));
  assert.deepEqual([...refs], [...VALUES.keys().filter((i) => i % 100 === 77)]);
  assert.deepEqual(finish(labelValues(reader, "text", [], { limit: 0 })), VALUES.toSorted());
  const sizes = copy.mock.calls.map(({ result }) => result?.bytes.length ?? 0);
  assert.ok(sizes.length > 0 && Math.max(...sizes) < 65 * 1024, String(sizes));
});

test("statistics announce the texts that they return", () => {
  const request = { names: [], valuesMax: 1000, sizeMaxBytes: 0 };
  assert.ok(announcedBytes(labelStatistics(kernel, [[]], request)) >= 1000 * 125);
});

test("the first of many long texts take little memory", () => {
  const first = new FirstTexts(1);
  let bytes = 0;
  for (let i = 250; i > 50; i--) {
    const text = { bytes: new Uint8Array(30_000).fill(i), offsets: Uint32Array.of(0, 30_000) };
    bytes += announcedBytes(first.add(text, Uint32Array.of(i)));
  }
  assert.deepEqual([...finish(first.tags())], [51]);
  assert.ok(bytes < 2 * 2 ** 20, String(bytes));
});
