/** Recording rules that read an input which gives up part of a downtime. Times are in seconds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Gaps } from "../../src/ruler/eval/gaps.ts";
import { sample, World } from "./fixture.ts";

const GROUP = { interval: "1m", query_offset: "1m" };

/** Each query takes as many seconds as `durations` says. */
async function afterDowntime(
  groups: Record<string, Record<string, string>>,
  durations: Record<string, number>,
  down: number,
  more: {
    before?: (world: World) => Promise<unknown>;
    after?: (world: World) => Promise<unknown>;
  } = {},
) {
  const world = new World();
  await world.start("a");
  for (const [name, rules] of Object.entries(groups)) {
    for (const expr of Object.values(rules)) {
      world.scripts.set(expr, async () => {
        await new Promise<void>(
          (done) => void world.clock.after(1000 * (durations[expr] ?? 0), done),
        );
        return [sample({})];
      });
    }
    await world.put(
      Object.entries(rules).map(([record, expr]) => ({ record, expr })),
      { ...GROUP, name },
    );
  }
  await more.before?.(world);
  await world.until(630);
  world.kill("a");
  await world.until(630 + down);
  world.live.delete("a");
  await world.start("b");
  await more.after?.(world);
  await world.until(1800 + down);
  const times = Array.from({ length: (1500 + down) / 60 }, (_, at) => 60 * at + 60);
  const holes = (name: string) => times.filter((time) => !new Map(world.samples(name)).has(time));
  const missed = (name: string) =>
    world.processes.get("b")?.ruler.groups.find(({ plan }) => plan.stored.name === name)?.counts
      .missed;
  return { world, holes, missed };
}

test("a reader misses the times at which its window ends in the gap [slow]", async () => {
  const readers = {
    total: "sum(x)",
    before: "x offset 2m",
    inner: "max_over_time(x[1s:1s] offset 2m)",
    day: "avg_over_time(x[1d])",
    yesterday: "x offset 1d",
    other: "up",
  };
  const { holes } = await afterDowntime({ input: { x: "slow" }, readers }, { slow: 5 }, 1500);
  const gap = holes("x");
  assert.ok(gap.length > 10);
  // No rule waits for another group's evaluation of the same time.
  assert.deepEqual(
    holes("total"),
    gap.map((time) => time + 60),
  );
  assert.deepEqual(
    holes("before"),
    gap.map((time) => time + 120),
  );
  assert.deepEqual(holes("inner"), holes("before").slice(1));
  assert.deepEqual(["day", "yesterday", "other"].flatMap(holes), []);
});

test("a reader that comes to the gap late records the times before it, and counts the others [slow]", async () => {
  const groups = { input: { x: "slow" }, reader: { total: "sum(x)", other: "up" } };
  const { holes, missed } = await afterDowntime(groups, { slow: 5, up: 3 }, 1500);
  assert.equal(holes("total")[0], holes("x")[0]! + 60);
  assert.equal(missed("reader"), new Set([...holes("total"), ...holes("other")]).size);
});

test("rules that read each other resume after a gap [slow]", async () => {
  const { holes } = await afterDowntime(
    { a: { a: "up or b" }, b: { b: "a" }, c: { c: "up" } },
    {},
    2400,
  );
  for (const name of ["a", "b"]) assert.ok(holes(name).length <= holes("c").length + 8, name);
});

test("a next owner knows which rules have missed which times [slow]", async () => {
  const groups = {
    input: { x: "slow" },
    days: { day: "avg_over_time(x[1d])" },
    readers: { ofX: "x offset 20m", ofDay: "day offset 20m" },
  };
  const after = async (world: World) => {
    await world.until(2430);
    world.kill("b");
    await world.until(2730);
    world.live.delete("b");
    await world.start("c");
  };
  const { holes } = await afterDowntime(groups, { slow: 5 }, 1500, { after });
  assert.deepEqual(holes("ofDay"), []);
  assert.equal(holes("ofX")[0], holes("x")[0]! + 1200);
});

test("no alert starts at a time that an input has missed, but at the present [slow]", async () => {
  const rules = [
    { alert: "Few", expr: "count(x) < 2" },
    { alert: "Live", expr: "up unless x offset 15m" },
  ];
  const before = (world: World) => {
    world.scripts.set("count(x) < 2", (time) => (time > 1700 && time < 2100 ? [sample({})] : []));
    world.scripts.set("up unless x offset 15m", (time) =>
      time > 2300 && time < 2400 ? [sample({})] : [],
    );
    return world.put(rules, { ...GROUP, name: "alerts" });
  };
  const groups = { input: { x: "slow" }, reader: { past: "x offset 15m" } };
  const { world, holes } = await afterDowntime(groups, { slow: 5 }, 1500, { before });
  assert.deepEqual(new Set(world.sent.map(({ labels }) => labels[0]?.value)), new Set(["Live"]));
  assert.deepEqual(holes("past"), []);
});

test("rules with one name and other labels do not share missed times [slow]", async () => {
  const exprs = { a: "x", b: "up", c: 'y{s="a"}' };
  const before = (world: World) => {
    for (const expr of Object.values(exprs)) world.scripts.set(expr, () => [sample({})]);
    const rules = Object.entries(exprs).map(([s, expr]) => ({ record: "y", expr, labels: { s } }));
    return world.put(rules, { ...GROUP, name: "same" });
  };
  const groups = { input: { x: "slow" }, reader: { ofB: 'y{s="b"}' } };
  const { holes } = await afterDowntime(groups, { slow: 5 }, 1500, { before });
  assert.deepEqual(holes("ofB"), []);
  assert.equal(holes('y{s="a"}').length, holes("x").length);
  assert.deepEqual(holes('y{s="c"}'), holes('y{s="a"}'));
});

test("in a gap, a pending alert does not fire, a firing one goes on, and ALERTS is not recorded [slow]", async () => {
  const rules = [
    { alert: "Pending", expr: "up unless x", for: "20m" },
    { alert: "Long", expr: "x", for: "30m" },
    { alert: "Firing", expr: "x" },
  ];
  const before = (world: World) => {
    world.scripts.set("up unless x", (time) => (time > 500 && time < 2100 ? [sample({})] : []));
    world.scripts.set("x", () => [sample({})]);
    return world.put(rules, { ...GROUP, name: "alerts" });
  };
  const groups = { input: { x: "slow" }, reader: { alerts: 'count(ALERTS{alertname="Pending"})' } };
  const { world, holes } = await afterDowntime(groups, { slow: 5 }, 1500, { before });
  const sent = world.sent.map(({ labels, isResolved }) => isResolved ?? labels[0]?.value);
  assert.deepEqual(new Set(sent), new Set(["Firing", "Long"]));
  assert.ok(holes("alerts").includes(1800));
});

test("an alert that may read its own series does not start in a gap either [slow]", async () => {
  const expr = "count(x) < 2 unless on() ALERTS";
  const before = (world: World) => {
    world.scripts.set(expr, (time) => (time > 1700 && time < 2100 ? [sample({})] : []));
    return world.put([{ alert: "Few", expr }], { ...GROUP, name: "alerts" });
  };
  const { world } = await afterDowntime({ input: { x: "slow" } }, { slow: 5 }, 1500, { before });
  assert.deepEqual(world.sent, []);
});

test("short skips of a slow group do not displace a long one", () => {
  const gaps = new Gaps();
  gaps.skip(0, 590_000, 10_000);
  for (let at = 700_000; at < 2_000_000; at += 70_000) gaps.skip(at, at, 10_000);
  assert.deepEqual(gaps.missed, [{ fromMs: 0, toMs: 600_000, depth: 0 }]);
});

test("old long skips leave room for short ones to merge", () => {
  const gaps = new Gaps();
  for (let at = 0; at < 7_000_000; at += 1_000_000) gaps.skip(at, at + 590_000, 10_000);
  for (const at of [8_140_000, 8_000_000, 8_070_000]) gaps.skip(at, at + 60_000, 10_000);
  assert.deepEqual(gaps.missed?.at(-1), { fromMs: 8_000_000, toMs: 8_210_000, depth: 0 });
});
