import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { SortedExemplars } from "../../src/ingester/exemplars-metadata/sorted-exemplars.ts";
import { compareExemplars, type Exemplar } from "../../src/model/exemplars-metadata.ts";
import { SEED } from "../testkit/seed.ts";

test("a series of many chunks stays sorted and without duplicates as it grows and empties", () => {
  const random = new SeededRandom(SEED);
  const sorted = new SortedExemplars();
  const model = new Map<string, Exemplar>();
  const check = (): void => {
    const all = [...model.values()].sort(compareExemplars);
    assert.deepEqual(sorted.between(-Infinity, Infinity), all);
    const inRange = all.filter(({ timestampMs }) => timestampMs >= 100 && timestampMs <= 300);
    assert.deepEqual(sorted.between(100, 300), inRange);
  };
  for (let i = 0; i < 3000; i++) {
    const timestampMs = random.uint32() % 500;
    const value = [1, Infinity, Number.NaN][random.uint32() % 3] as number;
    const exemplar = { series: "s", timestampMs, value, labels: `${random.uint32() % 2}` };
    const key = `${timestampMs} ${value} ${exemplar.labels}`;
    assert.equal(sorted.add(exemplar), !model.has(key));
    model.set(key, exemplar);
  }
  for (const [key, exemplar] of model) {
    if (model.size % 400 === 1) check();
    sorted.remove(exemplar);
    model.delete(key);
  }
  assert.ok(sorted.isEmpty);
});
