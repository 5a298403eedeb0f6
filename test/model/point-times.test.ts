import assert from "node:assert/strict";
import { test } from "node:test";
import { OTLP_PART } from "../../src/model/hidden-labels.ts";
import { moved, packTimes, SHIFT_MS_MAX, unpackTimes } from "../../src/model/point-times.ts";

const END_MS = 1_800_000_000_000;
const { deltaStarts, sharedStarts } = OTLP_PART;

test("a start sample gives back the start and the end, wherever its point is moved", () => {
  for (const part of [deltaStarts, sharedStarts]) {
    for (const startMs of [undefined, END_MS, END_MS - 60_001, END_MS - 2 ** 29]) {
      const isFromZero = part === sharedStarts && startMs === END_MS;
      const point = { startMs, endMs: END_MS, tag: -12_345, isFromZero };
      let [storedMs, value] = [END_MS - 7, packTimes(part, END_MS - 7, point)];
      const shifts = new Set<number>();
      for (let move = 0; move <= SHIFT_MS_MAX; move++) {
        const read = unpackTimes(part, storedMs, value);
        assert.ok(read.startMs === startMs && read.endMs === END_MS);
        assert.equal(read.isFromZero, isFromZero);
        shifts.add(END_MS - storedMs);
        [storedMs, value] = moved(storedMs, value);
      }
      assert.deepEqual([shifts.size, Math.min(...shifts), Math.max(...shifts)], [1024, 0, 1023]);
    }
  }
});

test("start samples have the bits that the format describes", () => {
  const hexOf = (value: number): string =>
    Buffer.from(Float64Array.of(value).buffer).reverse().toString("hex");
  const point = { startMs: END_MS - 60_000, endMs: END_MS, tag: 5, isFromZero: true };
  assert.equal(hexOf(packTimes(deltaStarts, END_MS - 3, point)), "0010ea6100001403");
  const shared = { ...point, startMs: 0x1a3185c5122 };
  assert.equal(hexOf(packTimes(sharedStarts, END_MS - 3, shared)), "1a4185c512381403");
});

test("a delta of over 12 days is taken as that long", () => {
  const value = packTimes(deltaStarts, END_MS, { startMs: 1, endMs: END_MS, tag: 0 });
  assert.equal(unpackTimes(deltaStarts, END_MS, value).startMs, END_MS - 2 ** 30 + 2);
});
