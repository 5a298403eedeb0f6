/** The members that die may take both the owner of a group and the ingesters' quorum with them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

function worldDown(from: number, to: number) {
  const world = new World();
  const now = () => secondOf(world.clock.nowMs());
  world.failReads(from, to);
  Object.defineProperty(world, "hasQuorum", { get: () => !world.isUnreadable("") });
  return { world, now };
}

for (const hasAlert of [true, false]) {
  for (const end of [124, 135, 143, 155]) {
    test(`a group ${hasAlert ? "with" : "without"} alerts waits for senders after an outage until ${end}`, async () => {
      const { world, now } = worldDown(101, end);
      const deliveredAt = end + (end - 105) / 4 - 0.1;
      world.scripts.set("x", (at) => (at < 101 || now() > deliveredAt ? [sample({})] : []));
      await world.start("a");
      const alerts = hasAlert ? [{ alert: "A", expr: "x" }] : [];
      await world.put([{ record: "r", expr: "x" }, ...alerts], { interval: "5s" });
      await world.until(101);
      await world.stop("a");
      await world.until(115);
      await world.start("b");
      await world.until(301);
      assert.equal(world.samples("r").filter(([, value]) => value !== "stale").length, 60);
      assert.ok(!world.sent.some(({ isResolved }) => isResolved));
    });
  }
}

test("an alert does not expire while its ruler keeps crashing in the outage", async () => {
  const { world, now } = worldDown(130, 900);
  world.scripts.set("x", () => [sample({})]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }], { interval: "1m" });
  await world.until(500);
  while (now() < 800) {
    world.kill("a");
    await world.until(now() + 10);
    await world.start("a");
    await world.until(now() + 20);
    assert.ok(secondOf(world.sent.at(-1)!.endsAtMs) > now() + 30);
  }
});

for (const [interval, offset, end] of [
  [60, 60, 455],
  [60, 60, 417],
  [5, 2, 338],
  [5, 2, 345],
] as const) {
  test(`an owner that starts as an outage ends waits for senders (at ${end})`, async () => {
    const { world, now } = worldDown(310, end);
    world.scripts.set("x", (at) => (at < 310 || now() > end + 5 ? [sample({})] : []));
    await world.start("a");
    await world.put(
      [
        { record: "r", expr: "x" },
        { alert: "A", expr: "x" },
      ],
      { interval: `${interval}s`, query_offset: `${offset}s` },
    );
    await world.until(311);
    await world.stop("a");
    await world.until(320);
    await world.start("between");
    await world.until(end - 1);
    await world.stop("between");
    await world.until(end + 1);
    await world.start("b");
    await world.until(601);
    assert.equal(
      world.samples("r").filter(([, value]) => value !== "stale").length,
      600 / interval,
    );
    assert.ok(!world.sent.some(({ isResolved }) => isResolved));
  });
}

test("a time that fails a few times in a row after an outage is not given up", async () => {
  const { world, now } = worldDown(101, 170);
  let failures = 0;
  world.scripts.set("x", (at) => {
    if (at === 110 && now() > 170 && failures++ < 4) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start("a");
  await world.put([{ record: "r", expr: "x" }]);
  await world.until(301);
  assert.equal(world.samples("r").length, 30);
});

test("a range that stays unreadable does not use up the catch-up of other rules", async () => {
  const { world, now } = worldDown(150, 1900);
  world.scripts.set("x", async (at) => {
    await new Promise<void>((done) => world.clock.after(250, done));
    if (now() > 1900 && at < 1300) throw UNAVAILABLE;
    return [sample({})];
  });
  world.scripts.set("y", () => [sample({})]);
  await world.start("a");
  await world.put(
    [
      { record: "r", expr: "x" },
      { record: "s", expr: "y" },
    ],
    { interval: "1m" },
  );
  await world.until(2405);
  assert.equal(world.samples("r").filter(([second]) => second > 1300).length, 19);
  assert.equal(world.samples("s").length, 40);
});

const GROUP = { interval: "1m", query_offset: "1m" };

test("once the group has written, an alerting rule waits for senders before its first result", async () => {
  const world = new World();
  const now = () => secondOf(world.clock.nowMs());
  const isPartlyDelivered = () => now() >= 620 && now() < 680;
  world.scripts.set("x", () => [sample({})]);
  world.scripts.set("y unless z", () => (isPartlyDelivered() ? [sample({})] : []));
  await world.start("p0");
  await world.put(
    [
      { record: "r", expr: "x" },
      { alert: "A", expr: "y unless z" },
    ],
    GROUP,
  );
  await world.until(350);
  world.writeFault = UNAVAILABLE;
  for (const [from, to, second] of [
    ["p0", "p1", 620],
    ["p1", "p2", 640],
  ] as const) {
    await world.until(second);
    world.kill(from);
    world.live.delete(from);
    world.writeFault = undefined;
    await world.start(to);
  }
  await world.until(1200);
  assert.deepEqual(world.sent, []);
  assert.ok(world.queries.some(({ query, second }) => query === "y unless z" && second === 600));
});

test("a repeat that waits for the group's catch-up does not revive what another owner has resolved [slow]", async () => {
  for (let joinsAt = 526; joinsAt < 534; joinsAt++) {
    const world = new World();
    let isOut = false;
    world.isUnreadable = () => isOut;
    world.scripts.set("x", async (at) => {
      const isSlow = world.queries.at(-1)?.by === "p1" && secondOf(world.clock.nowMs()) > 600;
      await new Promise<void>((done) => world.clock.after(isSlow ? 8000 : 5, done));
      return at < 540 ? [sample({})] : [];
    });
    await world.start("p0");
    await world.put([{ alert: "A", expr: "x" }], GROUP);
    await world.until(230);
    isOut = true;
    await world.until(524);
    isOut = false;
    await world.until(joinsAt);
    world.views.set("p0", ["p0"]).set("p1", ["p1"]);
    await world.start("p1");
    await world.until(800);
    // Of one moment, the notifier's queue keeps the last.
    const states = [
      ...new Map(world.sent.map((one) => [one.second, one.isResolved ? "R" : "F"])).values(),
    ];
    assert.match(states.join(""), /^F+R+$/, `from ${joinsAt}`);
  }
});

for (const [when, second] of [
  ["in", 500],
  ["just after", 610],
] as const) {
  test(`a ruler that starts ${when} an outage which only distributors see resolves no alert`, async () => {
    const world = new World();
    const now = () => secondOf(world.clock.nowMs());
    world.scripts.set("x", (at) => (at < 160 || now() >= 700 ? [sample({})] : []));
    await world.start("a");
    await world.put([{ alert: "A", expr: "x" }]);
    // Another tenant's cursor shows that rulers have been running.
    await world.put([{ record: "r", expr: "none" }], {}, "u");
    for (let at = 5; at <= 900; at += 5) {
      await world.until(at);
      const fails = at > 100 && at < 600;
      world.writeFault = fails ? UNAVAILABLE : undefined;
      if (fails) world.failedPushes.note("t");
      else world.storePush();
      if (at !== second) continue;
      await world.stop("a");
      await world.start("a");
    }
    const states = world.sent.map(
      (one) => `${secondOf(one.startsAtMs)} ${one.isResolved ?? false}`,
    );
    assert.deepEqual(new Set(states), new Set(["10 false"]));
    assert.equal(world.samples('ALERTS{alertname="A", alertstate="firing"}').length, 90);
  });
}

test("a tenant whose pushes fail now and then does not hold up a late group", async () => {
  const world = new World();
  world.scripts.set("x", () => [sample({})]);
  await world.start("a");
  await world.put([{ record: "r", expr: "x" }]);
  for (let at = 5; at <= 400; at += 5) {
    await world.until(at);
    if (at % 60 === 0) world.storePush();
    else if (at % 60 === 30) world.failedPushes.note("t");
    if (at === 100) await world.stop("a");
    if (at === 300) await world.start("a");
  }
  assert.equal(world.samples("r").length, 40);
});

test("a ruler that dies a second after an edit leaves no time to be repeated with the new rule", async () => {
  const world = new World();
  world.scripts.set("x", () => [sample({})]);
  const put = (v: string) => world.put([{ record: "r", expr: "x", labels: { v } }]);
  await world.start("a");
  await put("old");
  await world.until(101);
  await put("new");
  await world.until(102);
  world.kill("a");
  await world.start("a");
  await world.until(130);
  assert.deepEqual(world.samples('r{v="new"}')[0], [110, 1]);
});
