/** What a push may store, a rule may store too. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, World } from "./fixture.ts";

const HISTOGRAM = {
  isFloat: true,
  resetHint: 0,
  schema: 1,
  zeroThreshold: 0,
  zeroCount: 0,
  count: 63,
  sum: 1,
  // The indexes -2 to 1, and 6.
  positiveSpans: [
    { offset: -2, length: 4 },
    { offset: 4, length: 1 },
  ],
  positiveBuckets: [1, 2, 4, 8, 16],
  negativeSpans: [{ offset: 3, length: 1 }],
  negativeBuckets: [32],
  customValues: [],
} as const;

test("a histogram with too many buckets is reduced, unless that is off or cannot be done", async () => {
  const world = new World();
  world.scripts.set("h", () => [{ ...sample({}), value: HISTOGRAM }]);
  world.setLimits({ maxNativeHistogramBuckets: 5 });
  await world.start("a");
  await world.put([{ record: "r", expr: "h" }]);
  await world.until(15);
  world.setLimits({ reduceNativeHistogramOverMaxBuckets: false });
  await world.until(25);
  world.setLimits({ reduceNativeHistogramOverMaxBuckets: true, maxNativeHistogramBuckets: 2 });
  await world.until(35);
  const reduced = {
    ...HISTOGRAM,
    schema: 0,
    positiveSpans: [
      { offset: -1, length: 3 },
      { offset: 1, length: 1 },
    ],
    positiveBuckets: [1, 6, 8, 16],
    negativeSpans: [{ offset: 2, length: 1 }],
  };
  assert.deepEqual(world.samples("r"), [[10, reduced]]);
  assert.match(JSON.stringify(await world.status()), /its 6 buckets exceed/);
});

test("a histogram with custom bounds and a zero bucket is refused, like a pushed one", async () => {
  const world = new World();
  const custom = {
    ...HISTOGRAM,
    schema: -53,
    positiveSpans: [{ offset: 0, length: 5 }],
    negativeSpans: [],
    negativeBuckets: [],
    customValues: [1, 2, 3, 4],
  };
  // A division by zero makes the zero count NaN.
  const divided = { ...custom, zeroCount: Number.NaN, positiveSpans: [], positiveBuckets: [] };
  world.scripts.set("h", () => [
    { ...sample({ by: "one" }), value: custom },
    { ...sample({ by: "zero" }), value: divided },
  ]);
  await world.start("a");
  await world.put([{ record: "r", expr: "h" }]);
  await world.until(15);
  assert.deepEqual([...world.written.keys()], ['r{by="one"}']);
  assert.match(JSON.stringify(await world.status()), /custom bounds and a zero bucket/);
});

test("a label name that is empty or no UTF-8 is refused, like a pushed one", async () => {
  const world = new World();
  // As from absent(up{""="a"}) and absent(up{"\xfe"="a", "\xff"="b"}).
  world.scripts.set("empty", () => [sample({ "": "a" }), sample({ job: "a" })]);
  world.scripts.set("bytes", () => [sample({ "\udcfe": "a", "\udcff": "b" })]);
  await world.start("a");
  await world.put([
    { record: "r", expr: "empty" },
    { record: "s", expr: "bytes" },
    { alert: "A", expr: "bytes" },
  ]);
  await world.until(15);
  assert.deepEqual([...world.written.keys()], ['r{job="a"}']);
  const [group] = await world.status();
  assert.deepEqual(
    group?.rules.map(({ lastError }) => lastError.split(" is not stored: ")[1]),
    Array.from({ length: 3 }, () => "a label name is empty or not valid UTF-8"),
  );
});

test("info series and alerts have the label limit of info series", async () => {
  const world = new World();
  const labels = (length: number) =>
    Object.fromEntries(Array.from({ length }, (_, at) => [`l${at}`, "v"]));
  world.scripts.set("wide", () => [sample(labels(79))]);
  world.scripts.set("wider", () => [sample(labels(90))]);
  await world.start("a");
  await world.put([
    { record: "copy_info", expr: "wide" },
    { alert: "A", expr: "wide" },
    { record: "copy", expr: "wide" },
    { record: "other_info", expr: "wider" },
  ]);
  await world.until(15);
  const [group] = await world.status();
  assert.deepEqual(
    group?.rules.map(({ health }) => health),
    ["ok", "ok", "err", "err"],
  );
});
