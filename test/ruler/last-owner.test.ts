/** What a new owner takes from the series that the last one has written. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

/** A ruler records 1 up to second 100, and ends without storing all of its progress. */
async function repeated(how: "killed" | "unstored" | "unreadable", downAt = 25): Promise<World> {
  const world = new World();
  world.overwrites = true;
  world.scripts.set("before", () => [sample({ i: "a" }), sample({ i: "b" })]);
  await world.put([{ record: "r", expr: "before" }]);
  await world.start("a");
  await world.until(downAt);
  let isDown = how === "unstored";
  world.failState(() => isDown);
  await world.until(100);
  world.kill("a");
  await world.until(105);
  isDown = how === "unreadable";
  return world;
}

for (const how of ["killed", "unstored", "unreadable"] as const) {
  test(`an edited rule leaves the samples of the last owner as they are: ${how}`, async () => {
    const world = await repeated(how);
    world.scripts.set("after", (at) =>
      (at < 100 ? ["a", "b"] : ["a"]).map((i) => sample({ i }, 2)),
    );
    await world.put([{ record: "r", expr: "after" }]);
    await world.start("a");
    await world.until(150);
    const before = everyTen(10, 100).map((second) => [second, 1]);
    const after = everyTen(110, 150).map((second) => [second, 2]);
    assert.deepEqual(world.samples('r{i="a"}'), [...before, ...after]);
    assert.deepEqual(world.samples('r{i="b"}'), [...before, [110, "stale"]]);
  });
}

for (const how of ["killed", "unstored", "unreadable"] as const) {
  test(`a rule with new labels adds no series to the times of the last owner: ${how}`, async () => {
    const world = await repeated(how);
    await world.put([{ record: "r", expr: "before", labels: { env: "x" } }]);
    await world.start("a");
    await world.until(150);
    const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
    assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, "stale"]]);
    assert.deepEqual(world.samples('r{env="x", i="a"}'), ones(110, 150));
  });
}

for (const emptyAt of [30, 60]) {
  test(`a rule with new labels and no result at ${emptyAt} keeps the last owner's samples`, async () => {
    const world = await repeated("unstored");
    world.scripts.set("after", (at) => (at === emptyAt ? [] : [sample({ i: "a" })]));
    await world.put([{ record: "r", expr: "after", labels: { env: "x" } }]);
    await world.start("a");
    await world.until(150);
    const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
    assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, "stale"]]);
    assert.deepEqual(world.samples('r{env="x", i="a"}'), ones(110, 150));
  });
}

for (const change of ["gets new labels", "is removed"]) {
  test(`a rule that ${change} while it repeats times keeps the last owner's samples`, async () => {
    const world = await repeated("unstored", 75);
    world.writeDelayMs = 700;
    await world.start("a");
    await world.until(106);
    const edited = { record: "r", expr: "before", labels: { env: "x" } };
    await world.put([change === "is removed" ? { record: "other", expr: "before" } : edited]);
    await world.until(109);
    assert.equal(world.samples('r{i="a"}').at(-1)?.[0], 100, "no marker is in the future");
    await world.until(155);
    const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
    assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, "stale"]]);
    if (change !== "is removed")
      assert.deepEqual(world.samples('r{env="x", i="a"}'), ones(110, 150));
  });
}

/** `r{i="a"}` has every sample from 10 on, and is marked stale where `r{env="x", i="a"}` begins. */
function assertSucceeded(world: World, lastSecond: number): void {
  const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
  const [old, next] = [world.samples('r{i="a"}'), world.samples('r{env="x", i="a"}')];
  const first = next[0]?.[0] ?? NaN;
  assert.deepEqual(next, ones(first, lastSecond));
  assert.deepEqual(
    old.filter(([, value]) => value !== "stale"),
    ones(10, first - 10),
  );
  assert.equal(old.find(([, value]) => value === "stale")?.[0], first);
}

for (const [change, edit] of [
  ["labels", { expr: "before", labels: { env: "x" } }],
  ["results", { expr: "after" }],
] as const) {
  test(`old series end where new ones begin, whenever a catch-up meets new ${change} [slow]`, async () => {
    for (let editAt = 135; editAt < 143; editAt += 0.5) {
      const world = await repeated("unstored", 95);
      world.scripts.set("after", () => [sample({ env: "x", i: "a" })]);
      await world.until(135);
      world.writeDelayMs = 700;
      await world.start("a");
      await world.until(editAt);
      await world.put([{ record: "r", ...edit }]);
      await world.until(205);
      assertSucceeded(world, 200);
    }
  });

  for (const cause of ["a downtime", "failed queries", "failed writes"]) {
    test(`a rule that gets new ${change} after ${cause} makes up its times, each once`, async () => {
      const world = await repeated("killed");
      world.scripts.set("after", () => [sample({ env: "x", i: "a" })]);
      if (cause !== "a downtime") await world.start("a");
      const before = world.scripts.get("before") ?? assert.fail();
      if (cause === "failed queries")
        world.scripts.set("before", () => Promise.reject(UNAVAILABLE));
      if (cause === "failed writes") world.writeFault = UNAVAILABLE;
      await world.until(225);
      world.scripts.set("before", before);
      world.writeFault = undefined;
      if (cause === "a downtime") await world.start("a");
      await world.until(235);
      await world.put([{ record: "r", ...edit }]);
      await world.until(305);
      assertSucceeded(world, 300);
    });
  }
}

test("a group that is deleted while it repeats times keeps the last owner's samples", async () => {
  const world = await repeated("unstored", 75);
  world.writeDelayMs = 700;
  await world.start("a");
  await world.until(106);
  await world.rules.remove("t", "ns", "g");
  await world.all.sync("t");
  await world.until(155);
  const ones = everyTen(10, 100).map((second) => [second, 1]);
  assert.deepEqual(world.samples('r{i="a"}'), [...ones, [110, "stale"]]);
});

test("old series end if a rule gets new labels and a new owner during an evaluation", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.put([{ record: "r", expr: "up" }]);
  await world.start("a");
  await world.until(95);
  world.scripts.set("up", () => new Promise((done) => world.clock.after(3_000, () => done([]))));
  await world.until(101);
  world.scripts.set("up", () => [sample({})]);
  await world.put([{ record: "r", expr: "up", labels: { env: "x" } }]);
  world.views.set("a", ["b"]).set("b", ["b"]);
  await world.start("b");
  await world.all.sync("t");
  await world.until(200);
  assert.equal(world.queries.at(-1)?.by, "b");
  assert.deepEqual(world.samples("r").at(-1), [100, "stale"]);
});

/** A ruler takes a group with a firing alert over, and the alerting rule is removed at once. */
async function withRemovedAlert(): Promise<World> {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  const record = { record: "r", expr: "up" };
  await world.put([record, { alert: "A", expr: "up" }]);
  await world.start("a");
  await world.until(105);
  await world.stop("a");
  await world.until(135);
  world.writeDelayMs = 700;
  world.failState(() => secondOf(world.clock.nowMs()) < 136);
  await world.start("a");
  await world.put([record]);
  return world;
}

test("an alert does not start anew while its removal waits for a catch-up", async () => {
  const world = await withRemovedAlert();
  await world.until(200);
  assert.deepEqual(new Set(world.sent.map((one) => secondOf(one.startsAtMs))), new Set([10]));
  assert.deepEqual(world.samples('ALERTS{alertname="A", alertstate="firing"}').at(-1), [
    140,
    "stale",
  ]);
});

test("a deleted group's alerts are deleted if their removal still waits for a catch-up", async () => {
  const world = await withRemovedAlert();
  await world.until(138);
  await world.rules.remove("t", "ns", "g");
  await world.all.sync("t");
  await world.until(200);
  const stored = world.bucket.list("__mimir_cluster/muninn-ruler/alerts/");
  assert.deepEqual(await Array.fromAsync(stored), []);
});

test("a rule that gets new labels while the state is read adds no series to repeated times", async () => {
  const world = await repeated("killed");
  world.failState(() => secondOf(world.clock.nowMs()) < 108);
  await world.start("a");
  await world.put([{ record: "r", expr: "before", labels: { env: "x" } }]);
  await world.until(150);
  assert.equal(world.samples('r{env="x", i="a"}')[0]?.[0], 110);
  assert.deepEqual(world.samples('r{i="a"}').at(-1), [110, "stale"]);
});

test("an alert that follows its input to new labels is not resolved at the repeated times", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  const put = (env: string) => {
    const expr = `sum(r{env="${env}"})`;
    world.scripts.set(expr, (at) =>
      world.written.get(`r{env="${env}"}`)?.get(at) === 1 ? [sample({})] : [],
    );
    return world.put([
      { record: "r", expr: "up", labels: { env } },
      { alert: "A", expr, for: "30s" },
    ]);
  };
  await put("x");
  await world.start("a");
  await world.until(100);
  world.kill("a");
  await put("y");
  await world.start("a");
  await world.until(200);
  assert.deepEqual(new Set(world.sent.map((one) => secondOf(one.startsAtMs))), new Set([40]));
  assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
});

test("a rule that has lost a label adds no series to the times of the last owner", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  const other = { record: "r", expr: "up", labels: { env: "y" } };
  await world.put([other, { record: "r", expr: "up", labels: { env: "x" } }]);
  await world.start("a");
  await world.until(100);
  world.kill("a");
  await world.put([other, { record: "r", expr: "up" }]);
  await world.start("a");
  await world.until(120);
  assert.deepEqual(world.samples("r"), [
    [110, 1],
    [120, 1],
  ]);
  assert.deepEqual(world.samples('r{env="x"}').at(-1), [110, "stale"]);
  assert.deepEqual(world.samples('r{env="y"}').at(-1), [120, 1]);
});

for (const [other, from] of [
  ["stays", 60],
  ["is removed", 10],
] as const) {
  test(`a rule that was behind another with its name is made up if that ${other}`, async () => {
    const world = new World();
    world.scripts.set("ahead", () => [sample({ i: "a" })]);
    world.scripts.set("behind", (at) => {
      const now = secondOf(world.clock.nowMs());
      if (now > 45 && now < 105) throw UNAVAILABLE;
      return at >= from ? [sample({ i: "b" })] : [];
    });
    const rules = ["ahead", "behind"].map((expr) => ({ record: "r", expr }));
    await world.put(rules);
    await world.start("a");
    await world.until(105);
    await world.stop("a");
    await world.put(rules.slice(other === "stays" ? 0 : 1));
    await world.start("a");
    await world.until(150);
    assert.deepEqual(
      world.samples('r{i="b"}').map(([second]) => second),
      everyTen(from, 150),
    );
  });
}

test("a series that the last owner has not written is made up", async () => {
  const world = await repeated("unstored");
  world.written.get('r{i="b"}')?.delete(100);
  await world.start("a");
  await world.until(150);
  assert.deepEqual(
    world.samples('r{i="b"}').map(([second]) => second),
    everyTen(10, 150),
  );
});

test("series are read back up to the first time that the last owner has not written", async () => {
  const world = await repeated("killed");
  await world.until(145);
  await world.start("a");
  await world.until(200);
  const reads = world.queries.filter(({ query }) => query === '{__name__="r"}');
  assert.equal(reads.at(-1)?.second, 110);
});

test("evaluations are made up if the series cannot be read back", async () => {
  const world = await repeated("killed");
  world.scripts.set('{__name__="r"}', () => Promise.reject(UNAVAILABLE));
  await world.until(125);
  await world.start("a");
  await world.until(150);
  assert.deepEqual(
    world.samples('r{i="a"}'),
    everyTen(10, 150).map((second) => [second, 1]),
  );
});

for (const by of ["labels", "results"]) {
  test(`a rule continues from its own last sample, not that of another with other ${by}`, async () => {
    const world = new World();
    const rule = (g: string) => {
      world.scripts.set(g, () => [sample(by === "labels" ? {} : { g })]);
      return { record: "r", expr: g, labels: by === "labels" ? { g } : {} };
    };
    await world.put([rule("a")], { name: "a" });
    await world.put([rule("b")], { name: "b", query_offset: "2m" });
    await world.start("a");
    await world.until(205);
    await world.stop("a");
    await world.until(305);
    world.failState(() => true);
    await world.start("a");
    await world.until(400);
    assert.deepEqual(
      world.samples('r{g="b"}').map(([second]) => second),
      everyTen(-110, 280),
    );
  });
}

/** Its alerts begin at second 100, after the bucket has failed. The next owner waits for senders. */
async function withUnstoredAlerts(by = "labels"): Promise<World> {
  const world = new World();
  world.readsForState = true;
  const rule = (severity: string) => {
    const [fixed, found] = by === "labels" ? [{ severity }, {}] : [{}, { severity }];
    world.scripts.set(severity, (at) => (at >= 100 ? [sample({ i: "x", ...found })] : []));
    return { alert: "A", expr: severity, labels: { ...fixed, host: "{{ $labels.i }}" } };
  };
  await world.put([rule("warning")], { name: "a" });
  await world.put([rule("critical")], { name: "b", query_offset: "30s" });
  await world.start("a");
  await world.until(55);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(205);
  world.kill("a");
  await world.until(300);
  isDown = false;
  await world.start("a");
  await world.until(305);
  return world;
}

for (const by of ["labels", "results"]) {
  test(`unstored alerts are found beside those of a rule with their name and other ${by}`, async () => {
    const { sent } = await withUnstoredAlerts(by);
    const starts = sent
      .filter(({ second }) => second >= 300)
      .map((one) => secondOf(one.startsAtMs));
    assert.deepEqual(new Set(starts), new Set([100, 130]));
  });
}

test("the API lists the unstored alerts that are sent", async () => {
  const world = await withUnstoredAlerts();
  const rules = (await world.status()).flatMap((group) => group.rules);
  assert.deepEqual(
    rules.map((one) => "state" in one && [one.state, one.alerts?.length]),
    [
      ["firing", 1],
      ["firing", 1],
    ],
  );
});
