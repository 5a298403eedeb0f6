/** Alerts on the series of a slow group, around a takeover. Times are in seconds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { negatedReads } from "../../src/ruler/eval/rule-inputs.ts";
import { groupOf, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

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
    for (const query of [name, `count({__name__="${name}"})`])
      world.scripts.set(query, (time) => (has(name, time) ? ONE : []));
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
  test(`nothing is absent if a group that takes ${duration} of ${interval} s is down for ${down} s [slow]`, async () => {
    const world = await slowWorld(interval, () => duration);
    await takeOver(world, at, down);
    await world.until(2600);
    assert.deepEqual(startsOf(world), {});
    assert.ok(world.samples("copy").some(([time, value]) => time > 2400 && value === 1));
  });
}

test("a series that ends in the downtime is absent 5 minutes after its gap [slow]", async () => {
  const world = await slowWorld(60, () => 54, 1100);
  await takeOver(world, 1002, 300);
  await world.until(2100);
  // The slow group skips to 1380, and `copy` goes on without it until 1671.
  assert.deepEqual(startsOf(world), { second: 1710, copy: 1980, copy2: 1980, copy3: 1980 });
});

test("a default delays no alert once the input is back [slow]", async () => {
  const world = await slowWorld(60, () => 6);
  const high = "(second or vector(0)) > 5";
  world.scripts.set(high, (time) => (time >= 2400 && time < 2500 ? ONE : []));
  await world.put([{ alert: "High", expr: high }], {
    name: "high",
    interval: "30s",
    query_offset: "1m",
  });
  await takeOver(world, 1002, 1200);
  await world.until(2800);
  assert.deepEqual(startsOf(world), { High: 2460 });
});

for (const [input, other, duration, down] of [
  ["second", "vector(0)", 6, 1500],
  ["second", "up * 0", 54, 600],
  ["copy3", "vector(0)", 6, 1500],
  ["copy", "vector(0)", 0, 2400],
] as const) {
  const expr = `${input} or ${other}`;
  test(`${expr} misses the times that its input gave up after ${down} s [slow]`, async () => {
    const world = await slowWorld(60, () => duration);
    world.scripts.set(expr, async (time, tenant) => {
      const found = await world.scripts.get(input)!(time, tenant);
      return [sample({}, time < 600 ? 1 : found.length)];
    });
    await world.put([{ record: "filled", expr }], {
      name: "f",
      interval: "30s",
      query_offset: "1m",
    });
    await takeOver(world, 1002, down);
    await world.until(1002 + down + 900);
    const samples = new Map(world.samples("filled"));
    assert.deepEqual(
      [...samples].filter(([, value]) => value !== 1),
      [],
    );
    const last = Math.max(...samples.keys());
    // The reader stops waiting for the first results of a very slow input.
    const from = duration > 15 ? 1002 + down + 240 : 0;
    for (const [time, value] of world.samples(input))
      if (value === 1 && time > from && time < last)
        assert.ok(samples.has(Math.floor(time / 30) * 30 + 30), `${time}`);
    const group = world.processes
      .get("b")
      ?.ruler.groups.find(({ plan }) => plan.stored.name === "f");
    assert.equal(
      group?.counts.missed,
      (last - Math.min(...samples.keys())) / 30 + 1 - samples.size,
    );
  });
}

test("a group with a long interval starts no alert at a time that its input gave up [slow]", async () => {
  const world = await slowWorld(60, () => 6);
  await world.put([{ alert: "Long", expr: "absent(second)" }], {
    name: "long",
    interval: "20m",
    query_offset: "1m",
  });
  await takeOver(world, 1002, 1600);
  await world.until(3700);
  assert.deepEqual(startsOf(world), {});
});

test("a default is recorded for an input that is always slow and empty [slow]", async () => {
  const world = await slowWorld(60, () => 140, 0);
  world.scripts.set("second or vector(0)", () => ONE);
  const group = { name: "defaults", interval: "1m", query_offset: "1m" };
  await world.put([{ record: "filled", expr: "second or vector(0)" }], group);
  await world.until(3000);
  assert.equal(world.samples("filled").filter(([time]) => time < 2400).length, 40);
});

for (const [why, script] of Object.entries({
  "has long been empty": () => ONE,
  "cannot be checked": () => Promise.reject(UNAVAILABLE),
})) {
  test(`an alert does not wait for an input that ${why}`, async () => {
    const world = await slowWorld(60, (time) => (time < 900 ? 1 : 10_000));
    world.scripts.set('absent_over_time({__name__="second"}[7200000ms])', script);
    await world.until(1300);
    assert.deepEqual(startsOf(world), { second: 1200 });
  });
}

test("an input that gets its first series while it is slow is waited for from then on [slow]", async () => {
  const world = await slowWorld(60, (time) => (time < 2400 ? 250 : 10_000));
  const slow = world.scripts.get("slow")!;
  world.scripts.set("slow", async (time, tenant) =>
    (await slow(time, tenant)).filter(() => time >= 1500),
  );
  world.scripts.set('absent_over_time({__name__="second"}[7200000ms])', (time) =>
    world.samples("second").some(([second]) => second <= time) ? [] : ONE,
  );
  const expr = "absent(second) > 0";
  world.scripts.set(expr, (time, tenant) =>
    time > 2200 ? world.scripts.get("absent(second)")!(time, tenant) : [],
  );
  await world.put([{ alert: "Late", expr }], { name: "late", interval: "30s", query_offset: "1m" });
  await world.until(2800);
  assert.equal(startsOf(world).Late, undefined);
  await world.until(3600);
  assert.ok(startsOf(world).Late);
});

test("a second owner knows of the gap too [slow]", async () => {
  const world = await slowWorld(60, () => 6);
  await takeOver(world, 1002, 1200);
  await world.until(2420);
  const slowOf = async (id: string) =>
    (await world.processes.get(id)?.ruler.progress("t"))
      ?.flatMap(({ rules }) => rules)
      .every(({ slowMs = 0 }) => secondOf(slowMs) > 2200);
  await world.stop("b");
  await world.start("c");
  await world.until(2421);
  assert.equal(await slowOf("c"), true);
});

test("groups that read each other do not renew a gap [slow]", async () => {
  const world = new World();
  const script = (isDown: () => boolean) => async () => {
    if (isDown()) throw UNAVAILABLE;
    await new Promise<void>((done) => void world.clock.after(700, done));
    return ONE;
  };
  const isDown = () => Math.abs(secondOf(world.clock.nowMs()) - 450) < 150;
  world.scripts.set("up or b", script(isDown));
  world.scripts.set(
    "a",
    script(() => false),
  );
  world.scripts.set("b > 0", (time) => (time < 700 ? ONE : []));
  await world.start("a");
  const hashed = { interval: "1s", align_evaluation_time_on_interval: false };
  await world.put([{ record: "a", expr: "up or b" }], { ...hashed, name: "a" });
  await world.put([{ record: "b", expr: "a" }], { ...hashed, name: "b" });
  await world.put([{ alert: "A", expr: "b > 0" }]);
  await world.until(600 + 11 * 60);
  assert.equal(world.sent.at(-1)?.isResolved, true);
});

test("an input that never has a result delays the alert for ten minutes, with a warning", async () => {
  const world = await slowWorld(60, (time) => (time < 900 ? 1 : 10_000));
  await world.until(1700);
  assert.deepEqual(startsOf(world), {});
  const rules = world.processes.get("a")?.ruler.groups.flatMap(({ evaluator }) => evaluator.rules);
  assert.deepEqual(rules?.find(({ rule }) => rule.expr === "absent(second)")?.last?.warnings, [
    'no new alert starts: count({__name__="second"}) is empty, and its rule was behind',
  ]);
  await world.until(1900);
  assert.deepEqual(Object.keys(startsOf(world)).sort(), CHAIN.toSorted());
});

const ANY = { selector: '{__name__="a"}', rangeMs: 0 };
for (const [expr, negated] of Object.entries({
  'absent(sum(a{b="c"}))': [ANY],
  "absent_over_time(a[5m])": [{ ...ANY, rangeMs: 300_000 }],
  "b unless a > 1": [ANY],
  "(a or vector(0)) < 1": [ANY],
  "a or vector(0)": [ANY],
  "a > 1": [],
  "absent(a offset 1h)": [],
  "absent_over_time(a[1h:1m])": [],
  "a unless b": [],
  "(a > 1 or b > 1) or absent(c)": [],
})) {
  test(`${expr} ${negated.length > 0 ? "checks" : "does not check"} whether a is missing`, () => {
    const rules = [
      { alert: "A", expr },
      { record: "a", expr: "up" },
    ];
    const [reader, input] = groupOf({ name: "g", rules }).rules;
    assert.deepEqual(
      reader && input && negatedReads(reader, input, defaultConfig().limits),
      negated,
    );
  });
}
