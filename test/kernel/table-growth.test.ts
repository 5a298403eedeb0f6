import assert from "node:assert/strict";
import { test } from "node:test";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { batchOf, CHUNK_RANGE_MS, LoggedHead } from "./head-kernel-fixture.ts";
import { LIMITS, NOW, newKernel, rowsOf } from "./intake-fixture.ts";

const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

function append(head: LoggedHead, numbers: number[], ranges: number): number {
  const samples = [{ time: BigInt(ranges * CHUNK_RANGE_MS), bits: 0n }];
  const rows = numbers.map((series) => ({ series, samples }));
  return head.append(batchOf(rows, true)).createdSeries;
}

// Tables of 256 slots get a successor at 193 entries, and switch to it before 215.
for (const ended of [3, 100]) {
  test(`${ended} series that end at any point of a table's growth are gone, and all others found [slow]`, () => {
    for (let count = 186; count < 218; count++) {
      const head = new LoggedHead();
      const all = range(count);
      const live = all.filter((series) => series % 2 === 1 || series >= 2 * ended);
      assert.equal(append(head, all, 1), count);
      assert.equal(append(head, live, 2), 0);
      assert.equal(head.truncate(2 * CHUNK_RANGE_MS, 50), count - live.length);
      assert.equal(append(head, range(450).reverse(), 3), 450 - live.length, `at ${count}`);
      assert.equal(append(head, range(450), 4), 0);
      // Two metric names, one job and a pod for each series.
      assert.equal(head.kernel.labelPairCount, 453);
    }
  });
}

test("known series that are swept at any point of the table's growth leave their entries to others", () => {
  for (let count = 186; count < 218; count++) {
    const kernel = newKernel();
    const unknown = (keys: number[]): number => {
      const body = writeBody(...keys.map((key) => namedSeries("m", { k: `${key}` }, [[NOW, 1]])));
      return rowsOf(kernel.decode("t", body, LIMITS)).counts.unknownToTable;
    };
    const live = range(count).filter((key) => key % 3 !== 0);
    assert.equal(unknown(range(count)), count);
    kernel.sweep(0, 1);
    assert.equal(unknown(live), 0);
    assert.equal(kernel.sweep(0, 1), count - live.length);
    assert.equal(unknown(range(450).reverse()), 450 - live.length);
    assert.equal(unknown(range(450)), 0, `at ${count}`);
    kernel.sweep(0, 1);
    assert.equal(kernel.sweep(0, 1), 450);
  }
});
