/** A group's `limit`, and the tenant's limits on what a rule may store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const TOO_MANY = ["same", "x", "y"];

async function withLimitOfTwo(names: (at: number) => string[], rule = {}): Promise<World> {
  const world = new World();
  world.scripts.set("up", (at) => names(at).map((i) => sample({ i })));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", ...rule }], { interval: "1m", limit: 2 });
  await world.until(150);
  return world;
}

const sentOf = (world: World, name: string) =>
  world.sent.filter(({ labels }) => labels[1]?.value === name);
const startsOf = (world: World, name: string): number[] => [
  ...new Set(sentOf(world, name).map(({ startsAtMs }) => secondOf(startsAtMs))),
];

/** The seconds at which Alertmanager takes the alert for resolved, until now. */
function endsOf(world: World, name: string): number[] {
  const sent = sentOf(world, name);
  const now = secondOf(world.clock.nowMs());
  return sent
    .map(({ endsAtMs }) => secondOf(endsAtMs))
    .filter((end, at) => end <= (sent[at + 1]?.second ?? now));
}

test("without a gap, an alert in keep_firing_for counts, and the limit drops all alerts", async () => {
  const world = await withLimitOfTwo((at) => ["same", at < 150 ? "old" : "new"], {
    keep_firing_for: "5m",
  });
  await world.until(250);
  assert.deepEqual(startsOf(world, "same"), [60, 240]);
  assert.deepEqual(startsOf(world, "new"), [240]);
});

test("while writes fail, a result over the limit neither drops an alert nor lets it expire [slow]", async () => {
  const world = await withLimitOfTwo((at) => (at >= 240 && at <= 720 ? TOO_MANY : ["same"]));
  world.writeFault = UNAVAILABLE;
  await world.until(970);
  assert.deepEqual(startsOf(world, "same"), [60]);
  assert.deepEqual(endsOf(world, "same"), []);
  assert.deepEqual(startsOf(world, "x"), []);
});

test("once writes succeed, it drops them", async () => {
  const world = await withLimitOfTwo((at) => (at >= 240 && at <= 480 ? TOO_MANY : ["same"]));
  world.writeFault = UNAVAILABLE;
  await world.until(310);
  world.writeFault = undefined;
  await world.until(550);
  assert.deepEqual(startsOf(world, "same"), [60, 540]);
});

test("a query that fails by itself is no sign that writes succeed again", async () => {
  const world = await withLimitOfTwo((at) => {
    if (at === 240) throw new OpError("execution", "many-to-many matching not allowed");
    return at < 240 ? ["same"] : [];
  });
  world.writeFault = UNAVAILABLE;
  await world.until(610);
  assert.deepEqual(endsOf(world, "same"), []);
});

test("nor is a query that succeeds after some have failed", async () => {
  const world: World = await withLimitOfTwo((at) => {
    if (at === 240 && secondOf(world.clock.nowMs()) < 270) throw UNAVAILABLE;
    return at < 240 ? ["same"] : [];
  });
  world.writeFault = UNAVAILABLE;
  await world.until(610);
  assert.deepEqual(endsOf(world, "same"), []);
});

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
  world.setLimits({ maxLabelNamesPerSeries: 30, maxLabelNamesPerInfoSeries: 80 });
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
