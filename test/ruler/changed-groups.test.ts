/** Groups that are changed, or deleted and created again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { parsedQuery } from "../../src/query/planning.ts";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const ONE = [sample({})];
const recording = (record: string) => ({ record, expr: "up" });

for (const [interval, restart] of [
  ["15m", 3250],
  ["1h", 5000],
  ["3h", 15_000],
] as const) {
  test(`alerts survive a restart that shortens the interval from ${interval} [slow]`, async () => {
    const world = new World();
    world.scripts.set("up", () => ONE);
    await world.start("a");
    const rules = [
      { alert: "Firing", expr: "up" },
      { alert: "Pending", expr: "up", for: "1d" },
    ];
    await world.put(rules, { interval });
    await world.until(restart);
    const starts = () =>
      world.processes
        .get("a")
        ?.ruler.groups[0]?.evaluator.rules.flatMap(({ alerts }) =>
          alerts.all.map((one) => [one.activeAtMs, one.firedAtMs]),
        );
    const before = starts();
    assert.equal(before?.length, 2);
    await world.stop("a");
    await world.put(rules, { interval: "1m" });
    const { ruler } = await world.start("a");
    await world.until(restart + 300);
    assert.deepEqual(starts(), before);
    assert.equal(ruler.groups[0]?.counts.missed, 0);
    assert.equal(ruler.groups[0]?.counts.iterations, 5);
  });
}

test("a group with a long interval that is deleted and created again loses no sample [slow]", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  await world.start("a");
  const put = () => world.put([{ record: "r", expr: "up" }], { interval: "15m" });
  await put();
  await world.until(700);
  await world.rules.remove("t");
  await world.all.sync("t");
  await world.until(720);
  await put();
  await world.until(2600);
  assert.deepEqual(world.samples("r"), [
    [600, 1],
    [1500, 1],
    [2400, 1],
  ]);
});

for (const end of ["lives", "is dead"]) {
  test(`a group that is created again ignores the progress of an earlier owner that ${end} [slow]`, async () => {
    const world = new World();
    world.scripts.set("up", () => ONE);
    const put = () => world.put([{ record: "r", expr: "up" }]);
    await world.start("a");
    await put();
    await world.until(100);
    world.views.set("a", ["b"]).set("b", ["b"]);
    const { ruler } = await world.start("b");
    await world.until(200);
    if (end === "is dead") world.kill("a");
    await world.until(1801);
    await world.rules.remove("t");
    await world.all.sync("t");
    await world.until(1815);
    await put();
    await world.until(1835);
    assert.deepEqual(world.samples("r").slice(-2), [
      [1820, 1],
      [1830, 1],
    ]);
    assert.equal(ruler.groups[0]?.counts.missed, 0);
  });
}

for (const owner of ["a", "b"]) {
  for (const name of ["g", "renamed"]) {
    for (const isContinued of [true, false]) {
      const effect = isContinued ? "loses no sample" : "only delays a stale marker";
      test(`a late successor ${name} on ruler ${owner} of a group deleted on a ${effect}`, async () => {
        const world = new World();
        world.scripts.set("up", () => ONE);
        world.scripts.set("new", () => {
          if (secondOf(world.clock.nowMs()) < 150) throw UNAVAILABLE;
          return isContinued ? ONE : [];
        });
        world.views.set("a", ["a"]).set("b", ["a"]);
        await world.start("a");
        await world.start("b");
        await world.put([{ record: "r", expr: "up" }]);
        await world.until(101);
        await world.rules.remove("t");
        await world.all.sync("t");
        world.views.set("a", [owner]).set("b", [owner]);
        await world.until(102);
        await world.put([{ record: "r", expr: "new" }], { name });
        await world.until(205);
        const ones = everyTen(10, isContinued ? 200 : 100).map((second) => [second, 1]);
        assert.deepEqual(world.samples("r"), isContinued ? ones : [...ones, [110, "stale"]]);
      });
    }
  }
}

test("a group that is deleted in the middle of an evaluation has its series marked stale", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  world.scripts.set("slow", () => new Promise((done) => world.clock.after(4000, () => done(ONE))));
  await world.start("a");
  await world.put([
    { record: "r", expr: "up" },
    { record: "s", expr: "slow" },
  ]);
  await world.until(102);
  await world.rules.remove("t");
  await world.all.sync("t");
  await world.until(200);
  assert.deepEqual(world.samples("r").slice(-2), [
    [100, 1],
    [110, "stale"],
  ]);
});

for (const when of ["during a write", "after its offset was raised", "after it was lowered"]) {
  test(`a group that is deleted ${when} has its marker an interval after its last sample`, async () => {
    const world = new World();
    world.scripts.set("up", () => ONE);
    if (when === "during a write") world.writeDelayMs = 3000;
    const rules = [{ record: "r", expr: "up" }];
    await world.start("a");
    await world.put(rules, { query_offset: "30s" });
    await world.until(101);
    if (when !== "during a write")
      await world.put(rules, { query_offset: when.endsWith("raised") ? "1m" : "0s" });
    await world.until(102);
    await world.rules.remove("t");
    await world.all.sync("t");
    await world.until(200);
    assert.deepEqual(world.samples("r").slice(-2), [
      [70, 1],
      [80, "stale"],
    ]);
  });
}

test("a deleted group's rule that is added to a busy group loses no sample", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  world.scripts.set("slow", (at) =>
    at === 100 ? new Promise((done) => world.clock.after(25_000, () => done(ONE))) : ONE,
  );
  const [moved, slow] = [
    { record: "r", expr: "up" },
    { record: "s", expr: "slow" },
  ];
  await world.start("a");
  await world.put([moved]);
  await world.put([slow], { name: "h" });
  await world.until(101);
  await world.rules.remove("t", "ns", "g");
  await world.put([slow, moved], { name: "h" });
  await world.until(205);
  assert.deepEqual(
    world.samples("r"),
    everyTen(10, 200).map((second) => [second, 1]),
  );
});

test("nor if that group is on another ruler, whose last report lacks the rule [slow]", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  world.scripts.set("new", () => {
    if (secondOf(world.clock.nowMs()) < 150) throw UNAVAILABLE;
    return ONE;
  });
  const { ruler } = await world.start("a");
  await world.start("b");
  const other = { record: "s", expr: "up" };
  // Reading `s` gives the first group's owner a report of the second.
  await world.put([
    { record: "r", expr: "up" },
    { record: "reader", expr: "s" },
  ]);
  await world.put([other], { name: "h" });
  await world.until(101);
  assert.equal(ruler.groups.length, 1);
  await world.rules.remove("t", "ns", "g");
  await world.put([other, { record: "r", expr: "new" }], { name: "h" });
  await world.until(205);
  assert.deepEqual(
    world.samples("r"),
    everyTen(10, 200).map((second) => [second, 1]),
  );
});

test("the queries for a rule's own series parse, whatever its name", async () => {
  const world = new World();
  const name = 'a"\\\n\ufffd';
  world.scripts.set("up", () => ONE);
  await world.start("a");
  await world.put([
    { record: name, expr: "up" },
    { alert: name, expr: "up" },
  ]);
  await world.until(21);
  await world.rules.remove("t");
  await world.all.sync("t");
  await world.until(60);
  const queries = world.queries.map(({ query }) => query).filter((query) => query.includes("\\n"));
  assert.equal(queries.length, 1, "that of the alerts to adopt");
  for (const query of queries)
    assert.doesNotThrow(() => parsedQuery(query, defaultConfig().limits));
});

for (const how of [
  "is on time",
  "is late",
  "is late, and the first is deleted",
  "lacks its series",
]) {
  test(`a rule moves to another group, which ${how}`, async () => {
    const world = new World();
    world.scripts.set("up", () => ONE);
    world.scripts.set("new", () => {
      if (how.includes("late") && secondOf(world.clock.nowMs()) < 150) throw UNAVAILABLE;
      if (how.includes("lacks")) return [];
      return new Promise((done) => world.clock.after(100, () => done(ONE)));
    });
    const [kept, other] = [recording("k"), recording("s")];
    await world.start("a");
    await world.put([kept, { record: "r", expr: "up" }]);
    await world.put([other], { name: "h" });
    await world.until(101);
    await world.put([kept]);
    await world.put([other, { record: "r", expr: "new" }], { name: "h" });
    await world.until(102);
    if (how.includes("deleted")) await world.rules.remove("t", "ns", "g");
    await world.all.sync("t");
    await world.until(205);
    const ones = everyTen(10, how.includes("lacks") ? 100 : 200).map((second) => [second, 1]);
    assert.deepEqual(world.samples("r"), how.includes("lacks") ? [...ones, [110, "stale"]] : ones);
  });
}

test("an alert on a recorded series does not resolve when its rule moves to another group", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  world.scripts.set("r", (at) =>
    world.samples("r").findLast(([second]) => second <= at)?.[1] === 1 ? ONE : [],
  );
  const [kept, other, moved] = [recording("k"), recording("s"), recording("r")];
  // The alert's times lie between those of g and h.
  const shifted = { align_evaluation_time_on_interval: false };
  await world.start("a");
  await world.put([kept, moved], shifted);
  await world.put([other], { ...shifted, name: "h" });
  await world.put([{ alert: "A", expr: "r" }], { name: "alerts" });
  await world.until(101);
  await world.put([other, moved], { ...shifted, name: "h" });
  await world.put([kept], shifted);
  await world.until(205);
  assert.deepEqual([...new Set(world.sent.map(({ startsAtMs }) => secondOf(startsAtMs)))], [10]);
  assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
});

for (const [when, createdAt, restarts] of [
  ["in the outage", 150, false],
  ["as the bucket recovers", 201, false],
  ["after a restart", 300, true],
] as const) {
  test(`a group that is deleted in a bucket outage starts anew if it is created ${when} [slow]`, async () => {
    const world = new World();
    const now = (): number => secondOf(world.clock.nowMs());
    world.scripts.set("up", () => [sample({})]);
    const rules = [
      { record: "r", expr: "up" },
      { alert: "A", expr: "up", for: "2m" },
    ];
    world.failState(() => now() > 135 && now() < 200);
    await world.put(rules);
    await world.start("a");
    await world.until(136);
    await world.rules.remove("t", "ns", "g");
    await world.all.sync("t");
    await world.until(createdAt);
    if (restarts) {
      await world.stop("a");
      await world.start("a");
    }
    await world.put(rules);
    await world.until(500);
    const later = world.sent.filter(({ second }) => second > 136);
    const [start = 0, ...others] = new Set(later.map(({ startsAtMs }) => secondOf(startsAtMs)));
    assert.deepEqual(others, []);
    assert.ok(Math.abs(start - createdAt - 120) <= 10, `it fires at ${start}`);
    const madeUp = world.samples("r").filter(([second]) => second > 140 && second < createdAt);
    assert.deepEqual(madeUp, []);
  });
}
