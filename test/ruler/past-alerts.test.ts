/** Alerts in the evaluations that are made up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { encodeAlert } from "../../src/ruler/notify/payload.ts";
import { AlertQueue } from "../../src/ruler/notify/queue.ts";
import { sample, secondOf, World } from "./fixture.ts";

const now = (world: World) => secondOf(world.clock.nowMs());

/** No ruler runs from second 105 to 800. The wait for senders ends at 920. */
async function afterDowntime({
  inputMs = 100,
  isOneGroup = false,
  more = {},
  fails = (_now: number): boolean => false,
  isSteady = (_at: number): boolean => true,
}): Promise<World> {
  const world = new World();
  world.isUnreadable = () => fails(now(world));
  world.scripts.set("up", async () => {
    await new Promise<void>((done) => world.clock.after(inputMs, done));
    return [sample({})];
  });
  world.scripts.set("r", (at) => [
    ...(isSteady(at) ? [sample({ i: "steady" })] : []),
    ...(at >= 200 && at < 850 ? [sample({ i: "over" })] : []),
    ...(at >= 250 ? [sample({ i: "now" })] : []),
  ]);
  await world.start("a");
  const [input, reader] = [
    { record: "r", expr: "up" },
    { alert: "A", expr: "r", ...more },
  ];
  await world.put(isOneGroup ? [input, reader] : [input]);
  if (!isOneGroup) await world.put([reader], { name: "reader" });
  await world.until(105);
  await world.stop("a");
  await world.until(800);
  await world.start("a");
  return world;
}

async function waitFor(world: World, isReached: () => boolean): Promise<void> {
  for (let turn = 0; turn < 2000 && !isReached(); turn++) await world.clock.advance(200);
  assert.ok(isReached());
}

const firing = (world: World) => world.sent.filter((one) => secondOf(one.endsAtMs) > one.second);
const starts = (world: World) => [...new Set(firing(world).map((one) => secondOf(one.startsAtMs)))];

test("an alert that is over is sent only as resolved, and one that goes on keeps its start", async () => {
  const world = await afterDowntime({});
  await world.until(940);
  assert.deepEqual(starts(world), [10, 250]);
  const isResolved = () => world.sent.some((one) => secondOf(one.endsAtMs) === 850);
  assert.ok(isResolved());
});

test("a past alert is not sent while it is held after a skip to the present", async () => {
  const world = await afterDowntime({ inputMs: 2_000, isOneGroup: true });
  await world.until(1500);
  assert.ok(world.samples("r").length < 120);
  assert.deepEqual(starts(world), [10, 250]);
});

test("nor is it by an owner that takes over the catch-up", async () => {
  const world = await afterDowntime({});
  await world.until(924);
  world.kill("a");
  await world.start("a");
  await world.until(1200);
  assert.deepEqual(starts(world), [10, 250]);
});

test("an alert that has fired again does not expire while an input interrupts the catch-up [slow]", async () => {
  const world = await afterDowntime({
    isOneGroup: true,
    fails: (second) => second > 924 && second < 1400,
    isSteady: (at) => at !== 150 && at !== 180,
  });
  await world.until(1700);
  const sent = firing(world).filter(
    ({ labels, second }) => second >= 800 && labels.some(({ value }) => value === "steady"),
  );
  assert.ok(sent.length > 0);
  for (const [at, { endsAtMs }] of sent.entries())
    assert.ok(secondOf(endsAtMs) > (sent[at + 1]?.second ?? 1700));
});

test("resolutions wait for the present, so a dip in the past resolves no alert", async () => {
  const world = await afterDowntime({ inputMs: 400, isSteady: (at) => at < 820 || at >= 870 });
  await world.until(1100);
  const resolved = world.sent.filter((one) => secondOf(one.endsAtMs) <= one.second);
  assert.deepEqual([...new Set(resolved.map((one) => secondOf(one.endsAtMs)))], [850]);
});

test("the time in which storage fails does not count as catching up", async () => {
  const world = await afterDowntime({});
  world.failReads(0, 1400);
  await world.until(1700);
  assert.deepEqual(starts(world), [10, 250]);
});

test("a past alert that keep_firing_for still keeps firing is sent", async () => {
  const world = await afterDowntime({ more: { keep_firing_for: "30m" } });
  await world.until(940);
  assert.deepEqual(new Set(starts(world)), new Set([10, 200, 250]));
});

for (const event of [
  "a second outage",
  "a hand-over",
  "a crash",
  "a failed evaluation and a second outage",
]) {
  test(`after ${event} in a catch-up, no past alert fires and none expires in a past dip`, async () => {
    const world = new World();
    world.readsForState = world.dropsOutOfOrder = true;
    const outage = { untilSecond: 1000, reached: 0 };
    world.isUnreadable = () => now(world) > 130 && now(world) < outage.untilSecond;
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(500, done));
      outage.reached = at;
      if (at === 360 && event.includes("failed")) throw new OpError("execution", "many-to-many");
      return [
        ...(at < 250 || at >= 600 ? [sample({ i: "dip" })] : []),
        ...(at >= 200 && at < 700 ? [sample({ i: "over" })] : []),
      ];
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "x" }], { interval: "1m" });
    await world.until(1000);
    await waitFor(world, () => outage.reached === 420);
    if (event.includes("outage")) outage.untilSecond = 1500;
    else {
      if (event === "a crash") world.kill("a");
      else await Promise.all([world.stop("a"), world.clock.advance(1000)]);
      await world.start("a");
    }
    await world.until(2000);
    // A process that starts takes the outage for a downtime, over which an alert counts as uninterrupted.
    assert.deepEqual(starts(world), /^a (crash|hand-over)$/.test(event) ? [60] : [60, 600]);
    const sent = world.sent.filter(({ labels }) => labels.some(({ value }) => value === "dip"));
    for (const [at, { endsAtMs }] of sent.entries())
      assert.ok(secondOf(endsAtMs) > (sent[at + 1]?.second ?? 2000));
  });
}

for (const [name, crashes, outageSeconds] of [
  ["where it begins to fire", [260], 0],
  ["just before that", [250], 0],
  ["in each of its episodes", [300, 520], 0],
  ["and again in an outage", [300], 100],
] as const) {
  test(`a past alert is not sent after a crash ${name} [slow]`, async () => {
    const world = new World();
    world.readsForState = world.dropsOutOfOrder = true;
    world.scriptForState("A", [{ i: "steady" }, { i: "twice" }]);
    const storage = { reached: 0, downUntil: 1000 };
    world.isUnreadable = () => now(world) > 130 && now(world) < storage.downUntil;
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(400, done));
      storage.reached = at;
      const isOn = (at >= 200 && at < 400) || at >= 500;
      return [sample({ i: "steady" }), ...(isOn ? [sample({ i: "twice" })] : [])];
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "x", for: "1m" }]);
    await world.until(1000);
    for (const second of crashes) {
      await waitFor(world, () => storage.reached === second);
      storage.downUntil = now(world) + outageSeconds;
      world.kill("a");
      await world.start("a");
    }
    if (outageSeconds > 0) {
      await world.until(storage.downUntil);
      world.kill("a");
      await world.start("a");
    }
    await world.until(2000);
    // An alert that was pending before a downtime does not wait for its `for` again.
    assert.deepEqual(starts(world), [70, crashes.length > 1 ? 500 : 560]);
  });
}

for (const isOneGroup of [true, false]) {
  for (const hasOthers of [true, false]) {
    test(`nor after a crash with its input in ${isOneGroup ? "its" : "another"} group, ${hasOthers ? "with" : "without"} earlier alerts`, async () => {
      const world = await afterDowntime({ isOneGroup, inputMs: 400, isSteady: () => hasOthers });
      world.readsForState = true;
      world.scriptForState("A", [{ i: "steady" }, { i: "over" }, { i: "now" }]);
      // The state is as if the crash had come between the write of an alert's series and its own.
      world.failState(() => world.samples("r").length >= 18 && now(world) < 930);
      await world.until(930);
      world.kill("a");
      await world.start("a");
      await world.until(1300);
      assert.deepEqual(starts(world), hasOthers ? [10, 250] : [250]);
    });
  }
}

test("a downtime is taken out of `for` once, however often the ruler restarts", async () => {
  const world = new World();
  world.scripts.set("x", () => [sample({})]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x", for: "10m" }]);
  await world.until(25);
  await world.stop("a");
  world.failState(() => now(world) > 3400 && now(world) < 3402, "progress");
  for (const second of [3400, 3402]) {
    await world.until(second);
    if (second > 3400) world.kill("a");
    await world.start("a");
  }
  await world.until(3600);
  assert.deepEqual(starts(world), [2300]);
});

test("nor does it count towards `for` after a start with a clock that was ahead", async () => {
  const world = new World();
  world.scripts.set("x", () => [sample({})]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x", for: "30m" }]);
  for (const [stopSecond, startSecond, skewMs] of [
    [25, 25, 7_200_000],
    [30, 30, 0],
    [400, 3400, 0],
  ] as const) {
    await world.until(stopSecond);
    await world.stop("a");
    await world.until(startSecond);
    await world.start("a", { skewMs, maxCatchUpMs: 180_000 });
  }
  await world.until(3700);
  assert.deepEqual(starts(world), []);
});

test("an alert that ends during a slow catch-up is not sent as firing", async () => {
  const world = new World();
  world.scripts.set("x", async (at) => {
    await new Promise<void>((done) => world.clock.after(600, done));
    return [
      ...(at >= 200 && at < 940 ? [sample({ i: "over" })] : []),
      ...(at >= 250 ? [sample({ i: "now" })] : []),
    ];
  });
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(105);
  await world.stop("a");
  await world.until(800);
  await world.start("a");
  await world.until(990);
  assert.deepEqual(starts(world), [250]);
});

test("a slow group does not withhold its alerts for a second catch-up", async () => {
  const world = await afterDowntime({ inputMs: 4_900, isOneGroup: true });
  await world.until(1020);
  assert.ok(firing(world).some(({ labels }) => labels.at(-1)?.value === "now"));
});

for (const hasOther of [false, true]) {
  test(`a dip at the end of a catch-up that broke off ends no alert${hasOther ? ", beside one that goes on" : ""}`, async () => {
    const world = new World();
    world.readsForState = world.dropsOutOfOrder = true;
    world.scriptForState("A", [{ i: "dip" }, { i: "other" }]);
    world.failReads(190, 970);
    world.scripts.set("x", (at) => {
      if (at === 1080 && now(world) < 1120) world.kill("a");
      const names = [...(at === 1020 ? [] : ["dip"]), ...(hasOther ? ["other"] : [])];
      return names.map((i) => sample({ i }));
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "x" }], { interval: "1m" });
    await world.until(1120);
    await world.start("a");
    await world.until(1130);
    const sent = firing(world).filter(({ second }) => second >= 1120);
    assert.ok(sent.some(({ labels }) => labels.at(-1)?.value === "dip"));
  });
}

test("of the episodes of an alert in an outage, only the last is sent", async () => {
  const world = new World();
  world.failReads(15, 80);
  world.scripts.set("x", (at) => (at === 30 || at === 50 || at >= 70 ? [sample({})] : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(110);
  const spans = world.sent.map(({ startsAtMs, endsAtMs, second }) => {
    const end = secondOf(endsAtMs);
    return `${secondOf(startsAtMs)}-${end > second ? "" : end}`;
  });
  assert.deepEqual([...new Set(spans)], ["70-"]);
});

for (const order of [
  ["ends", "goes_on"],
  ["goes_on", "ends"],
]) {
  test(`the end of an alert is not sent while an equal one fires: ${order.join()}`, async () => {
    const world = new World();
    world.scripts.set("ends", (at) => (at < 50 ? [sample({})] : []));
    world.scripts.set("goes_on", (at) => (at >= 30 && at < 300 ? [sample({})] : []));
    await world.start("a");
    await world.put(order.map((expr) => ({ alert: "A", expr })));
    await world.until(135);
    world.kill("a");
    await world.until(150);
    await world.start("a");
    await world.until(400);
    const labelling = { externalLabels: [], relabel: () => true };
    for (const [second, alerts] of Map.groupBy(world.sent, (one) => one.second)) {
      const queue = new AlertQueue(100, () => {});
      queue.add(alerts.map((one) => encodeAlert(one, labelling, { wallMs: 0, monotonicMs: 0 })!));
      const states = new Set(queue.takeAll().map(({ isFiring }) => isFiring));
      assert.deepEqual([...states], [second < 300], `at ${second}`);
    }
    const ends = world.sent.flatMap((one) => (one.isResolved ? secondOf(one.endsAtMs) : []));
    assert.deepEqual([...new Set(ends)], [300]);
  });
}

// Alertmanager would replace the firing alert with the earlier one, and notify of its end.
test("a next owner does not send an earlier end of an alert that fires again", async () => {
  const world = new World();
  world.scripts.set("x", (at) => (at === 20 || at >= 40 ? [sample({})] : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(45);
  world.kill("a");
  const before = world.sent.length;
  await world.start("a");
  await world.until(120);
  const sent = world.sent.slice(before).map((one) => [secondOf(one.startsAtMs), one.isResolved]);
  assert.deepEqual(sent, [
    [40, undefined],
    [40, undefined],
  ]);
});

for (const crashes of [false, true]) {
  test(`a takeover ${crashes ? "with" : "without"} a crash delivers only the last episode of its catch-up`, async () => {
    const world = new World();
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(200, done));
      return at === 20 || at >= 40 ? [sample({})] : [];
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "x" }]);
    await world.until(15);
    await world.stop("a");
    await world.until(52);
    await world.start("a");
    await world.until(52.7);
    if (crashes) {
      world.kill("a");
      await world.start("a");
    }
    await world.until(100);
    assert.deepEqual(
      world.sent.map(({ startsAtMs }) => secondOf(startsAtMs)),
      [40],
    );
  });
}
