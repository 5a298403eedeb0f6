/** Alerts on the series of a slow group, around a takeover. Times are in seconds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { readWith } from "../../src/ruler/eval/rule-inputs.ts";
import { groupOf, sample, secondOf, World } from "./fixture.ts";

const ONE = [sample({})];
/** Each has its own group, and copies the one before. */
const CHAIN = ["second", "copy", "copy2", "copy3"];

async function slowWorld(interval: number, duration: (time: number) => number, endsAt = Infinity) {
  const world = new World();
  world.dropsOutOfOrder = world.readsForState = true;
  const has = (name: string, time: number) => {
    const last = world.samples(name).findLast(([second]) => second <= time);
    return last !== undefined && last[1] !== "stale" && time - last[0] < 300;
  };
  world.scripts.set("slow", async (time) => {
    await new Promise<void>((done) => void world.clock.after(duration(time) * 500, done));
    return time < endsAt ? ONE : [];
  });
  const alerts = CHAIN.map((name) => {
    world.scripts.set(name, (time) => (has(name, time) ? ONE : []));
    world.scripts.set(`absent(${name})`, (time) => (time > 600 && !has(name, time) ? ONE : []));
    return { alert: name, expr: `absent(${name})` };
  });
  const group = { interval: "30s", query_offset: "1m" };
  const slow = ["first", "second"].map((record) => ({ record, expr: "slow" }));
  await world.start("a");
  await world.put(slow, { ...group, interval: `${interval}s` });
  for (const [at, name] of CHAIN.slice(1).entries()) {
    const hashed = { ...group, name, align_evaluation_time_on_interval: false };
    await world.put([{ record: name, expr: CHAIN[at] }], hashed);
  }
  await world.put(alerts, { ...group, name: "alerts" });
  return world;
}

async function takeOver(world: World, at: number, down: number) {
  await world.until(at);
  world.kill("a");
  await world.until(at + down);
  world.live.delete("a");
  await world.start("b");
}

const startsOf = (world: World) =>
  Object.fromEntries(
    world.sent.toReversed().map((one) => [one.labels[0]?.value, secondOf(one.startsAtMs)]),
  );

for (const [interval, duration, at, down] of [
  [15, 8, 962, 900],
  [30, 24, 963, 300],
  [60, 54, 1002, 300],
  [60, 70, 1009, 12],
  [120, 70, 972, 150],
  [120, 100, 1044, 12],
] as const) {
  test(`nothing is absent if a group that takes ${duration} of ${interval} s is down for ${down} s`, async () => {
    const world = await slowWorld(interval, () => duration);
    await takeOver(world, at, down);
    await world.until(2600);
    assert.deepEqual(startsOf(world), {});
    assert.ok(world.samples("copy").some(([time, value]) => time > 2400 && value === 1));
  });
}

test("a series that ends in the downtime is absent 5 minutes after its gap", async () => {
  const world = await slowWorld(60, () => 54, 1100);
  await takeOver(world, 1002, 300);
  await world.until(2100);
  // The slow group skips to 1380, and `copy` goes on without it until 1671.
  assert.deepEqual(startsOf(world), { second: 1710, copy: 1980, copy2: 1980, copy3: 1980 });
});

test("an input that never has a result delays the alert for ten minutes, with a warning", async () => {
  const world = await slowWorld(60, (time) => (time < 900 ? 1 : 10_000));
  await world.until(1700);
  assert.deepEqual(startsOf(world), {});
  const rules = world.processes.get("a")?.ruler.groups.flatMap(({ evaluator }) => evaluator.rules);
  assert.deepEqual(rules?.find(({ rule }) => rule.expr === "absent(second)")?.last?.warnings, [
    'new alerts wait for "second", whose evaluations are behind',
  ]);
  await world.until(1900);
  assert.deepEqual(Object.keys(startsOf(world)).sort(), CHAIN.toSorted());
});

for (const [expr, isNegated] of Object.entries({
  "absent(sum(a))": true,
  "absent_over_time(a[5m])": true,
  "b unless a > 1": true,
  "(a or vector(0)) < 1": true,
  "a > 1": false,
  "a unless b": false,
  "(a > 1 or b > 1) or absent(c)": false,
})) {
  test(`${expr} ${isNegated ? "may fire" : "does not fire"} because a is missing`, () => {
    const rules = [
      { alert: "A", expr },
      { record: "a", expr: "up" },
    ];
    const [reader, ...inputs] = groupOf({ name: "g", rules }).rules;
    const read = reader && readWith("isNegated", reader, inputs, defaultConfig().limits);
    assert.deepEqual(read, isNegated ? inputs : []);
  });
}
