/** A group is edited after its owner has died and before the next one has it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labelValue } from "../../src/model/labels.ts";
import { sample, secondOf, World } from "./fixture.ts";

const HASHED = { align_evaluation_time_on_interval: false };

/** The owner dies at second 100, and has stored no state after `storedUntil`. */
async function killed(world: World, storedUntil = 75): Promise<void> {
  world.dropsOutOfOrder = true;
  world.scripts.set("up", () => [sample({})]);
  await world.start("a");
  await world.until(storedUntil);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(100);
  world.kill("a");
  isDown = false;
}

for (const [change, edit] of [
  ["threshold", { expr: "up > 5" }],
  ["`for`", { expr: "up", for: "9m" }],
] as const) {
  test(`a firing series ends after the last owner's samples if the ${change} is raised`, async () => {
    const world = new World();
    await world.put([{ alert: "A", expr: "up" }]);
    await killed(world);
    await world.put([{ alert: "A", ...edit }]);
    await world.start("a");
    await world.until(150);
    assert.deepEqual(world.samples('ALERTS{alertname="A", alertstate="firing"}').slice(-2), [
      [100, 1],
      [110, "stale"],
    ]);
  });
}

const record = (env: string) => ({ record: "r", expr: "up", labels: { env } });

for (const [change, edit, storedUntil] of [
  ["a longer interval", { interval: "17s" }, 75],
  ["a shorter interval", { interval: "7s" }, 75],
  ["a longer offset", { query_offset: "53s" }, 75],
  ["a shorter offset", { query_offset: "7s" }, 75],
  ["no time to repeat", {}, 100],
] as const) {
  test(`old series end where new labels begin, with ${change}`, async () => {
    const world = new World();
    const group = { ...HASHED, query_offset: "20s", interval: storedUntil === 100 ? "1m" : "10s" };
    await world.put([record("old")], group);
    await world.put([record("other")], { ...group, name: "other" });
    await killed(world, storedUntil);
    const old = world.samples('r{env="old"}');
    world.push({ __name__: "r", env: "sender" }, [55, 65, 75]);
    await world.put([record("new")], { ...group, ...edit });
    await world.start("a");
    await world.until(250);
    const first = world.samples('r{env="new"}')[0]?.[0];
    assert.deepEqual(world.samples('r{env="old"}'), [...old, [first, "stale"]]);
    for (const env of ["other", "sender"])
      assert.ok(world.samples(`r{env="${env}"}`).every(([, value]) => value === 1));
  });
}

for (const [which, group, later] of [
  ["an aligned group", {}, []],
  ["a group, and later", HASHED, [99]],
] as const) {
  test(`new labels end no series of a sender that writes at the times of ${which}`, async () => {
    const world = new World();
    const more = { ...group, interval: "1m", query_offset: "20s" };
    await world.put([record("old")], more);
    await killed(world, 100);
    const seconds = [...world.samples('r{env="old"}').map(([second]) => second), ...later];
    world.push({ __name__: "r", env: "sender" }, seconds);
    await world.put([record("new")], more);
    await world.start("a");
    await world.until(250);
    assert.deepEqual(
      world.samples('r{env="sender"}'),
      seconds.map((second) => [second, 1]),
    );
  });
}

/** Each alert is sent with its first start, and without a pause that would let it expire. */
function assertContinued(world: World, alertname: string, sinceSecond: number): void {
  const sent = world.sent.filter(({ labels }) => labelValue(labels, "alertname") === alertname);
  assert.equal(new Set(sent.map(({ startsAtMs }) => startsAtMs)).size, 1, alertname);
  assert.ok(sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
  assert.ok(
    sent.some(({ second }) => second > sinceSecond),
    `${alertname} is sent`,
  );
}

async function withUnreadAlerts(edit: object, unreadable: string): Promise<World> {
  const world = new World();
  world.readsForState = true;
  for (const name of ["A", "Kept"]) world.scriptForState(name);
  world.scripts.set("brief", (at) => (at > 10 && at <= 20 ? [sample({})] : []));
  const rules = [
    { alert: "A", expr: "up", for: "15s" },
    { alert: "Kept", expr: "brief", keep_firing_for: "1h" },
  ];
  const group = { ...HASHED, query_offset: "20s" };
  await world.put(rules, group);
  await killed(world, 100);
  await world.put(rules, { ...group, ...edit });
  world.failState(() => true, unreadable);
  await world.start("a");
  await world.until(200);
  return world;
}

for (const edit of [
  { interval: "17s" },
  { interval: "3s" },
  { query_offset: "53s" },
  { query_offset: "7s" },
]) {
  test(`two owners continue unreadable alerts after ${JSON.stringify(edit)}`, async () => {
    const world = await withUnreadAlerts(edit, "alerts/");
    for (const name of ["A", "Kept"]) assertContinued(world, name, 100);
    world.kill("a");
    await world.start("a");
    await world.until(300);
    for (const name of ["A", "Kept"]) assertContinued(world, name, 200);
  });
}

for (const interval of ["17s", "3s"]) {
  test(`an alert is kept firing without any state, after an edit to ${interval}`, async () => {
    assertContinued(await withUnreadAlerts({ interval }, ""), "Kept", 100);
  });
}

for (const [before, edit] of [
  [{ interval: "15s" }, { interval: "2s" }],
  [{ interval: "2s" }, { interval: "1500ms" }],
  [{ interval: "2s" }, { interval: "1m" }],
  [{ interval: "2s", align_evaluation_time_on_interval: true }, { interval: "2s" }],
  [{ interval: "2s" }, { interval: "2s", align_evaluation_time_on_interval: true }],
  [
    { interval: "2s", query_offset: "4s" },
    { interval: "2s", query_offset: "1s" },
  ],
]) {
  test(`a crash soon after new labels and ${JSON.stringify(edit)} doubles no time [slow]`, async () => {
    for (let second = 100; second < 115; second += 2) {
      const world = new World();
      world.scripts.set("up", () => [sample({})]);
      await world.put([record("old")], { ...HASHED, ...before });
      await world.start("a");
      await world.until(second);
      await world.put([record("new")], { ...HASHED, ...edit });
      await world.until(second + 3);
      world.kill("a");
      await world.start("a");
      await world.until(200);
      const old = world.samples('r{env="old"}');
      const first = world.samples('r{env="new"}')[0]?.[0];
      assert.deepEqual(old.at(-1), [first, "stale"], `edited at ${second}`);
    }
  });
}

for (const edit of [{ interval: "1500ms" }, { query_offset: "1s" }]) {
  for (const who of ["first", "second"]) {
    test(`no new series precedes the ${who} owner's marker after ${JSON.stringify(edit)}`, async () => {
      const world = new World();
      const group = { ...HASHED, interval: "2s", query_offset: "4s" };
      world.scripts.set("up", () => [sample({})]);
      await world.put([record("old")], group);
      await world.start("a");
      await world.until(85);
      const put = world.bucket.put.bind(world.bucket);
      world.bucket.put = async (key, ...rest) =>
        key.includes("progress/") ? undefined : await put(key, ...rest);
      await world.until(95);
      if (who === "first") await world.put([record("new")], group);
      await world.until(100);
      world.kill("a");
      await world.put([record("new")], { ...group, ...edit });
      if (who === "second") {
        await world.start("a");
        await world.until(105);
        world.kill("a");
      }
      await world.start("a");
      await world.until(150);
      const times = world.samples('r{env="new"}').map(([second]) => second);
      assert.deepEqual(world.samples('r{env="old"}').at(-1), [Math.min(...times), "stale"]);
      assert.ok(Math.max(...times) > 140);
    });
  }
}

test("old series with a type label end where new labels begin", async () => {
  const world = new World();
  await world.put([{ ...record("old"), expr: "typed" }], HASHED);
  world.scripts.set("typed", () => [sample({ __type__: "gauge" })]);
  await killed(world);
  const old = world.samples('r{__type__="gauge", env="old"}');
  await world.until(140);
  await world.put([{ ...record("new"), expr: "typed" }], HASHED);
  await world.start("a");
  await world.until(200);
  const first = world.samples('r{__type__="gauge", env="new"}')[0]?.[0] ?? 0;
  assert.equal(Math.round(first - (old.at(-1)?.[0] ?? 0)), 10);
  assert.deepEqual(world.samples('r{__type__="gauge", env="old"}'), [...old, [first, "stale"]]);
});

test("a change of alignment leaves at most an interval between samples", async () => {
  for (let second = 100; second < 110; second++) {
    const world = new World();
    world.scripts.set("up", () => [sample({})]);
    await world.put([record("old")], HASHED);
    await world.start("a");
    await world.until(second + 0.5);
    await world.put([record("old")]);
    await world.until(150);
    const times = world.samples('r{env="old"}').map(([time]) => time);
    assert.ok(
      times.every((time, at) => time - (times[at - 1] ?? time) < 10.001),
      times.join(),
    );
  }
});

test("an alert that ended unstored stays resolved after a shorter offset and unread state", async () => {
  const world = new World();
  world.readsForState = true;
  world.scriptForState("A");
  world.scripts.set("brief", (at) => (at > 0 && at <= 20 ? [sample({})] : []));
  const rules = [{ alert: "A", expr: "brief" }];
  await world.put(rules, { ...HASHED, query_offset: "60s" });
  await world.start("a");
  await world.until(75);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(110);
  world.kill("a");
  const sentBefore = world.sent.length;
  assert.ok(secondOf(world.sent.at(-1)?.endsAtMs ?? Infinity) < 110, "it was resolved");
  await world.put(rules, { ...HASHED, query_offset: "1s" });
  await world.start("a");
  await world.until(170);
  isDown = false;
  await world.until(260);
  const later = world.sent.slice(sentBefore);
  assert.ok(later.length > 0);
  assert.ok(later.every(({ endsAtMs, second }) => secondOf(endsAtMs) <= second));
});
