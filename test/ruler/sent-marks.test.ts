/** A next owner tells Alertmanager what the last one did, wherever that crashed and whenever its bucket failed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labelValue } from "../../src/model/labels.ts";
import { push } from "../app/app-fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const now = (world: World) => secondOf(world.clock.nowMs());
const marks = (world: World) => [...world.written.keys()].filter((one) => one.startsWith("MUNINN"));

/** By the last notification of each. */
function firing(sent: World["sent"]): string[] {
  const last = new Map(sent.map((one) => [labelValue(one.labels, "i"), one]));
  return [...last].flatMap(([i, { isResolved }]) => (isResolved ? [] : i)).sort();
}

const ALERTS: Record<string, (at: number) => boolean> = {
  steady: () => true,
  endsEarly: (at) => at < 180,
  beginsEarly: (at) => at >= 180,
  endsInOutage: (at) => at < 400,
  beginsInOutage: (at) => at >= 400,
  dip: (at) => at !== 1020 && at !== 540,
  blip: (at) => at === 1020 || at === 540,
  endsAfter: (at) => at < 1140,
  beginsAfter: (at) => at >= 1140,
};

/** Reads fail from second 190 to 970, and the catch-up begins at about 1090. */
async function crashAt(step: number, bucketFailsFrom: number, hasSecondOutage = false) {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  const names = Object.keys(ALERTS);
  world.scriptForState(
    "A",
    names.map((i) => ({ i })),
  );
  const run = { hasCrashed: false };
  world.scripts.set("x", async (at) => {
    if (now(world) > 190 && now(world) < 970) throw UNAVAILABLE;
    if (hasSecondOutage && now(world) > 1091 && now(world) < 1100) throw UNAVAILABLE;
    await new Promise<void>((done) => world.clock.after(100, done));
    if (at === step && !run.hasCrashed) {
      run.hasCrashed = true;
      world.kill("a");
    }
    return names.filter((i) => ALERTS[i]?.(at)).map((i) => sample({ i }));
  });
  world.failState(() => now(world) > bucketFailsFrom && !run.hasCrashed);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }], { interval: "1m" });
  while (!run.hasCrashed && now(world) < 2000) await world.until(now(world) + 5);
  assert.ok(run.hasCrashed);
  return world;
}

for (const bucketFailsFrom of [170, 1050, 1110, Infinity]) {
  for (const [step, hasSecondOutage] of [
    [600, false],
    [1080, false],
    [1140, false],
    [1200, false],
    [1320, true],
  ] as const) {
    test(`the same alerts fire after a crash at ${step}, with a bucket that fails from ${bucketFailsFrom}`, async () => {
      const world = await crashAt(step, bucketFailsFrom, hasSecondOutage);
      const before = firing(world.sent.splice(0));
      await world.until(now(world) + 120);
      await world.start("a");
      await world.until(now(world) + 10);
      assert.deepEqual(firing(world.sent), before);
      await world.until(2000);
      const present = Object.keys(ALERTS).filter((i) => ALERTS[i]?.(2000));
      assert.deepEqual(firing(world.sent), present.sort());
      const ever = firing(world.sent.filter(({ isResolved }) => !isResolved));
      assert.deepEqual(ever, [...new Set([...before, ...present])].sort());
      if (bucketFailsFrom === Infinity) assert.deepEqual(marks(world), []);
    });
  }
}

test("an end that was not stored holds across a quick hand-over, and only rules with alerts are marked", async () => {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  world.scriptForState("A");
  world.scripts.set("x", (at) => (at < 100 ? [sample({})] : []));
  world.failState(() => now(world) > 95 && now(world) < 103);
  await world.start("a");
  await world.put([
    { alert: "A", expr: "x" },
    { alert: "B", expr: "y" },
  ]);
  await world.until(104);
  assert.ok(world.sent.splice(0).at(-1)?.isResolved);
  world.kill("a");
  await world.start("a");
  await world.until(200);
  assert.ok(world.sent.length > 0 && world.sent.every(({ isResolved }) => isResolved));
  assert.equal(marks(world).length, 1);
});

test("a rule is marked although one of its series is refused", async () => {
  const world = new World();
  world.scripts.set("x", () => [sample({}), sample({ i: "x".repeat(5000) })]);
  world.failState(() => now(world) > 5);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(35);
  const [series = ""] = marks(world);
  assert.match(series, /^MUNINN_ALERTS_SENT\{rule="[0-9a-f]{16}_[0-9a-f]{8}"\}$/);
  assert.deepEqual(
    world.samples(series).map(([second]) => second),
    [10, 20, 30],
  );
});

test("marks alone may pass the tenant's series limit, within a bound", async () => {
  const { server, clock, stop } = await start(["-ingester.max-global-series-per-user=2"]);
  const statusOf = async (names: readonly string[], first: number) => {
    const series = names.map((name, at) =>
      namedSeries(name, { rule: String(first + at).padStart(25, "0") }, [[clock.nowMs(), 1]]),
    );
    return (await push(server, "t", clock.nowMs(), series)).status;
  };
  const [mark, other] = ["MUNINN_ALERTS_SENT", "MUNINN_ALERTS_SEND"];
  assert.equal(await statusOf([other], 0), 200);
  assert.equal(await statusOf([mark], 4000), 200);
  assert.equal(await statusOf([other], 4000), 200, "a mark takes no room of other series");
  assert.equal(await statusOf([mark, other], 1), 400);
  assert.equal(
    await statusOf(
      Array.from({ length: 1999 }, () => mark),
      3,
    ),
    200,
  );
  assert.equal(await statusOf([mark], 3000), 400);
  await stop();
});

test("a past alert that a next owner finds in its series is not sent again", async () => {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  world.scriptForState("A");
  world.scripts.set("x", async (at) => {
    await new Promise<void>((done) => world.clock.after(1500, done));
    return at >= 300 && at < 420 ? [sample({})] : [];
  });
  world.failState(() => now(world) > 295 && now(world) < 1200);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }], { interval: "30s" });
  await world.until(1199);
  world.kill("a");
  assert.ok(world.sent.splice(0).at(-1)?.isResolved);
  await world.until(1215);
  await world.start("a");
  await world.until(1600);
  assert.deepEqual(
    world.sent.filter(({ isResolved }) => !isResolved),
    [],
  );
});

for (const [name, count, i] of [
  ["of many rules, whose check takes long", 20, "x"],
  ["whose series were refused", 1, "x".repeat(5000)],
] as const) {
  test(`ended alerts ${name} do not fire again`, async () => {
    const world = new World();
    world.readsForState = world.dropsOutOfOrder = true;
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(200, done));
      return at < 300 ? [sample({ i })] : [];
    });
    world.failState(() => now(world) > 200 && now(world) < 500);
    await world.start("a");
    const rules = Array.from({ length: count }, (_, at) => ({ alert: `A${at}`, expr: "x" }));
    await world.put(rules, { interval: "1m" });
    await world.until(499);
    world.kill("a");
    assert.ok(world.sent.splice(0).at(-1)?.isResolved);
    await world.until(515);
    await world.start("a");
    await world.until(900);
    assert.deepEqual([...new Set(world.sent.map(({ endsAtMs }) => secondOf(endsAtMs)))], [300]);
  });
}

test("nor do refused ones with different starts, whose check waits for its turn", async () => {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  const series = Array.from({ length: 20 }, (_, at) => sample({ i: String(at).repeat(3000) }));
  world.scripts.set("x", (at) => (at < 300 ? series.slice(0, at / 10) : []));
  world.scripts.set("slow", async () => {
    if (now(world) > 400 && now(world) < 420)
      await new Promise<void>((done) => world.clock.after(10_000, done));
    return [];
  });
  world.failState(() => now(world) > 250 && now(world) < 400);
  await world.start("a");
  await world.put([{ record: "r", expr: "slow" }], { name: "busy" });
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(399);
  world.kill("a");
  world.sent.length = 0;
  await world.until(415);
  await world.start("a", { maxConcurrent: 1 });
  await world.until(700);
  assert.deepEqual([...new Set(world.sent.map(({ endsAtMs }) => secondOf(endsAtMs)))], [300]);
});

test("alerts that are about to expire do not wait long for their check", async () => {
  const world = new World();
  world.scripts.get = (query) => async () => {
    if (query.includes("MUNINN")) await new Promise<void>((done) => world.clock.after(4000, done));
    return query === "x" ? [sample({})] : [];
  };
  await world.start("a");
  for (const name of "abcde")
    await world.put([{ alert: name, expr: "x" }], { name, interval: "1m" });
  await world.until(175);
  await world.stop("a");
  assert.equal(secondOf(world.sent.splice(0).at(-1)!.endsAtMs), 300);
  await world.until(290);
  await world.start("a", { maxConcurrent: 1 });
  await world.until(299);
  assert.equal(world.sent.length, 5);
});

test("the groups of a takeover share one query for their marks, and its retry", async () => {
  const world = new World();
  world.scripts.set('{__name__="MUNINN_ALERTS_SENT"}', async () => {
    await new Promise<void>((done) => world.clock.after(300, done));
    if (now(world) < 70.5) throw UNAVAILABLE;
    return [];
  });
  world.scripts.set("x", () => [sample({})]);
  await world.start("a");
  for (const name of "abcde") await world.put([{ alert: name, expr: "x" }], { name });
  await world.until(55);
  await world.stop("a");
  await world.until(70);
  await world.start("a");
  await world.until(100);
  assert.equal(world.queries.filter(({ query }) => query.includes("MUNINN")).length, 2);
});

test("a read of marks that hangs costs a hand-over no sample", async () => {
  const world = new World();
  world.scripts.get = (query) => async () => {
    if (query.includes("MUNINN")) await new Promise(() => undefined);
    return query === "x" ? [sample({})] : [];
  };
  await world.start("a");
  await world.put([
    { alert: "A", expr: "x" },
    { record: "r", expr: "x" },
  ]);
  await world.until(55);
  await world.stop("a");
  await world.until(70);
  await world.start("a");
  await world.until(105);
  assert.equal(world.samples("r").length, 10);
});

for (const [kept, queryMs] of [
  [0, 2000],
  [20, 10],
] as const) {
  test(`alerts that ended at many different times do not fire again (kept for ${kept} s)`, async () => {
    const world = new World();
    world.readsForState = world.dropsOutOfOrder = true;
    const series = Array.from({ length: 30 }, (_, at) => ({ i: String(at) }));
    world.scriptForState("A", series);
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(queryMs, done));
      return series.filter(({ i }) => at < 100 + 10 * Number(i)).map((one) => sample(one));
    });
    world.failState(() => now(world) > 95 && now(world) < 450);
    await world.start("a");
    await world.put([{ alert: "A", expr: "x", keep_firing_for: `${kept}s` }]);
    await world.until(449);
    world.kill("a");
    assert.deepEqual(firing(world.sent.splice(0)), []);
    await world.until(460);
    await world.start("a");
    await world.until(900);
    assert.deepEqual(firing(world.sent.filter(({ isResolved }) => !isResolved)), []);
  });
}

test("the limit of series per metric refuses no mark", async () => {
  const { server, clock, stop } = await start(["-ingester.max-global-series-per-metric=1"]);
  const statuses: number[] = [];
  for (const name of ["MUNINN_ALERTS_SENT", "other"]) {
    const series = ["a", "b"].map((rule) => namedSeries(name, { rule }, [[clock.nowMs(), 1]]));
    statuses.push((await push(server, "t", clock.nowMs(), series)).status);
  }
  await stop();
  assert.deepEqual(statuses, [200, 400]);
});

test("an end that was not stored holds if queries fail for some seconds at the takeover", async () => {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  world.scriptForState("A");
  world.scripts.set("x", (at) => (at < 100 ? [sample({})] : []));
  const get = world.scripts.get.bind(world.scripts);
  world.scripts.get = (query) =>
    now(world) > 130 && now(world) < 145 ? () => Promise.reject(UNAVAILABLE) : get(query);
  world.failState(() => now(world) > 95 && now(world) < 130);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(129);
  world.kill("a");
  assert.ok(world.sent.splice(0).at(-1)?.isResolved);
  await world.until(135);
  await world.start("a");
  await world.until(300);
  assert.ok(world.sent.length > 0 && world.sent.every(({ isResolved }) => isResolved));
});

test("an alert whose last samples an outage has refused is not sent as firing after its end", async () => {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  world.scripts.set("x", (at) => (at < 540 ? [sample({ i: "a" })] : []));
  await world.put([{ alert: "A", expr: "x" }], { interval: "1m", query_offset: "1m" });
  await world.start("a");
  world.failState(() => now(world) > 400 && now(world) < 720);
  await world.until(515);
  world.writeFault = UNAVAILABLE;
  await world.until(592);
  world.writeFault = undefined;
  await world.until(711);
  world.kill("a");
  assert.equal(world.sent.splice(0).at(-1)?.isResolved, true);
  await world.until(723);
  await world.start("a");
  await world.until(900);
  assert.deepEqual(
    world.sent.filter(({ isResolved }) => !isResolved),
    [],
  );
});

test("a recent mark does not end the wait for senders after a write outage", async () => {
  const world = new World();
  world.dropsOutOfOrder = true;
  world.scripts.set("x", (at) => (at < 205 || now(world) >= 470 ? [sample({})] : []));
  // Its resolved alert gets marks, and has no series to write.
  world.scripts.set("y", (at) => (at === 20 ? [sample({})] : []));
  await world.start("a");
  await world.put([
    { record: "r", expr: "x" },
    { alert: "A", expr: "y" },
  ]);
  world.failState(() => now(world) > 15 && now(world) < 442);
  await world.until(205);
  world.writeFault = UNAVAILABLE;
  await world.until(425);
  world.writeFault = undefined;
  await world.until(442);
  world.kill("a");
  await world.start("a");
  await world.until(800);
  assert.deepEqual(
    world.samples("r"),
    everyTen(10, 800).map((second) => [second, 1]),
  );
});

test("an alert that ended before the times that are made up is not written as firing again", async () => {
  const world = new World();
  world.dropsOutOfOrder = world.readsForState = true;
  world.scripts.set("x", (at) => [
    ...(at < 100 ? [sample({ i: "ends" })] : []),
    ...(at >= 200 ? [sample({ i: "begins" })] : []),
  ]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  world.failState(() => now(world) > 55 && now(world) < 905);
  await world.until(905);
  world.kill("a");
  await world.start("a", { maxCatchUpMs: 600_000 });
  await world.until(1200);
  const firing = (i: string): number[] =>
    world
      .samples(`ALERTS{alertname="A", alertstate="firing", i="${i}"}`)
      .flatMap(([second, value]) => (value === 1 ? second : []));
  assert.deepEqual(firing("ends"), everyTen(10, 90));
  assert.deepEqual(firing("begins"), everyTen(200, 1200));
});
