/** A ruler that starts while it cannot read its state, and can read it later. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const startsOf = (world: World, rule: string): number[] => [
  ...new Set(
    world.sent.filter((one) => one.generatorUrl === rule).map((one) => secondOf(one.startsAtMs)),
  ),
];

for (const [unreadable, prefix] of [
  ["all state", ""],
  ["only the alerts", "alerts/"],
] as const) {
  test(`downtime does not count towards for, and firing alerts go on: ${unreadable} unreadable`, async () => {
    const world = new World();
    const now = (): number => secondOf(world.clock.nowMs());
    for (const name of ["Spike", "Lasting", "Firing"]) {
      world.scripts.set(name, (at) => {
        if (now() > 1800 && now() < 1850) throw UNAVAILABLE;
        return name !== "Spike" || at < 30 || (at >= 1000 && at < 1300) ? [sample({})] : [];
      });
    }
    await world.put([
      { alert: "Spike", expr: "Spike", for: "10m" },
      { alert: "Lasting", expr: "Lasting", for: "20m" },
      { alert: "Firing", expr: "Firing" },
    ]);
    await world.start("a");
    await world.until(25);
    await world.stop("a");
    await world.until(1801);
    world.failState(() => now() < 1830, prefix);
    await world.start("a", { maxCatchUpMs: 600_000 });
    await world.until(3200);
    assert.deepEqual(startsOf(world, "Spike"), []);
    assert.deepEqual(startsOf(world, "Firing"), [10]);
    // `for` stops at second 20, and goes on 10 minutes before the catch-up at 1830 and the wait for senders.
    assert.deepEqual(startsOf(world, "Lasting"), [2410]);
  });
}

test("alerts from before its start do not replace those that it has evaluated since", async () => {
  const world = new World();
  world.scripts.set("Steady", () => [sample({})]);
  world.scripts.set("New", (at) => (at >= 60 ? [sample({})] : []));
  await world.put([
    { alert: "Steady", expr: "Steady" },
    { alert: "New", expr: "New", for: "1m" },
  ]);
  await world.start("a");
  await world.until(55);
  world.kill("a");
  world.live.delete("a");
  world.writeFault = UNAVAILABLE;
  world.failState(() => secondOf(world.clock.nowMs()) < 200);
  await world.start("b");
  await world.until(400);
  assert.deepEqual(startsOf(world, "New"), [120]);
});

test("it does not overwrite the state between a slow read that fails and the next", async () => {
  const world = new World();
  const now = (): number => secondOf(world.clock.nowMs());
  world.scripts.set("Firing", () => {
    if (now() > 100) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.put([{ alert: "Firing", expr: "Firing" }]);
  await world.start("a");
  await world.until(25);
  await world.stop("a");
  await world.until(101);
  const get = world.bucket.get.bind(world.bucket);
  const failing: typeof get = async (...request) => {
    if (!request[0].includes("/alerts/") || now() > 150) return await get(...request);
    await new Promise<void>((done) => world.clock.after(3_000, done));
    throw UNAVAILABLE;
  };
  Object.assign(world.bucket, { get: failing });
  await world.start("a");
  await world.until(400);
  assert.deepEqual(startsOf(world, "Firing"), [10]);
  assert.ok((world.sent.at(-1)?.second ?? 0) > 300);
});

test("a pending alert fires on time if the state cannot be read for a while", async () => {
  for (const stopAt of [65, 305]) {
    const world = new World();
    const now = (): number => secondOf(world.clock.nowMs());
    const isDown = (): boolean => now() > stopAt && now() < stopAt + 30;
    world.scripts.set("A", () => {
      if (isDown()) throw UNAVAILABLE;
      return [sample({})];
    });
    await world.put([{ alert: "A", expr: "A", for: "10m" }]);
    await world.start("a");
    await world.until(stopAt);
    await world.stop("a");
    await world.until(stopAt + 1);
    world.failState(isDown);
    await world.start("a");
    await world.until(1000);
    assert.deepEqual(startsOf(world, "A"), [610], `stopped at ${stopAt}`);
  }
});

test("a group whose progress cannot be read has a gap, which holds its readers' alerts", async () => {
  const world = new World();
  world.scripts.set("one", () => [sample({})]);
  // The new owner's first samples come too late for the reader.
  world.scripts.set("r", (at) => (at >= 160 && at < 180 ? [] : [sample({})]));
  await world.put([{ record: "r", expr: "one" }], { name: "input" });
  await world.put([{ alert: "A", expr: "r" }]);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(105);
  world.failState(() => secondOf(world.clock.nowMs()) < 400, "progress/");
  await world.start("a");
  await world.until(600);
  assert.deepEqual(startsOf(world, "r"), [10]);
});

const ONE = [sample({})];
const nowOf = (world: World): number => secondOf(world.clock.nowMs());
const secondsOf = (world: World, series: string) => world.samples(series).map(([second]) => second);

/** The starts and resolutions of a rule's alert as they were sent, without repeats. */
function changesOf(world: World, rule: string): string[] {
  return world.sent
    .filter(({ generatorUrl }) => generatorUrl === rule)
    .map(({ startsAtMs, endsAtMs, second }) =>
      secondOf(endsAtMs) <= second ? `end ${secondOf(endsAtMs)}` : `start ${secondOf(startsAtMs)}`,
    )
    .filter((change, at, all) => change !== all[at - 1]);
}

/** A ruler stops at second 55, and starts again while the state cannot be read. */
async function restarted(
  rules: readonly (Record<string, string> & { expr: string })[],
  results: Record<string, (at: number, now: number) => boolean>,
  { startAt = 65, readableAt = Infinity, maxCatchUpMs = 1_800_000 },
): Promise<World> {
  const world = new World();
  world.dropsOutOfOrder = true;
  for (const [expr, has] of Object.entries(results)) {
    world.scripts.set(expr, (at) => (has(at, nowOf(world)) ? ONE : []));
  }
  for (const { alert } of rules) if (alert !== undefined) world.scriptForState(alert);
  await world.put(rules);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(startAt);
  world.failState(() => nowOf(world) < readableAt);
  await world.start("a", { maxCatchUpMs });
  return world;
}

test("it waits for its state, and then makes up what it has missed", async () => {
  const rules = [
    { record: "r", expr: "up" },
    { alert: "A", expr: "A" },
  ];
  const results = { up: () => true, A: (at: number) => at < 80 };
  const world = await restarted(rules, results, { startAt: 90, readableAt: 116 });
  await world.until(115);
  assert.deepEqual(secondsOf(world, "r"), everyTen(10, 50));
  await world.until(150);
  assert.deepEqual(secondsOf(world, "r"), everyTen(10, 150));
  assert.deepEqual(changesOf(world, "A"), ["start 10", "end 80"]);
});

test("after 30 s it runs without its state, stores none, and does not wait again", async () => {
  const world = await restarted([{ record: "r", expr: "up" }], { up: () => true }, {});
  await world.until(130);
  assert.deepEqual(secondsOf(world, "r"), everyTen(10, 130));
  await world.put([{ alert: "New", expr: "up" }], { name: "new" });
  await world.until(140);
  assert.deepEqual(changesOf(world, "up"), ["start 130"]);
});

test("it does not overwrite state that it cannot read", async () => {
  const world = new World();
  world.scripts.set("A", () => ONE);
  await world.put([{ alert: "A", expr: "A" }]);
  const changed: string[] = [];
  world.bucket.before = ({ operation, key }) => {
    if (!key.includes("/muninn-ruler/")) return undefined;
    // A bucket that hangs must not prolong the wait.
    if (operation === "get" || operation === "list") return new Promise(() => undefined);
    return void changed.push(key);
  };
  await world.start("a");
  await world.until(31);
  assert.deepEqual(changesOf(world, "A"), ["start 0"]);
  await world.until(150);
  await world.stop("a");
  assert.deepEqual(changed, []);
});

test("it stores the alerts that it has read while the progress is unreadable", async () => {
  const world = new World();
  world.scripts.set("A", (at) => (at >= 150 ? ["old", "new"] : ["old"]).map((i) => sample({ i })));
  await world.put([{ alert: "A", expr: "A" }]);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  world.failState(() => true, "progress/");
  await world.start("a");
  await world.until(155);
  const [stored] = await Array.fromAsync(world.bucket.list("__mimir_cluster/muninn-ruler/alerts/"));
  const bytes = await world.bucket.get(stored?.key ?? "", 1 << 20);
  assert.match(new TextDecoder().decode(bytes), /"value":"new"/);
});

test("an invalid object is not waited for, and is replaced", async () => {
  const world = new World();
  world.scripts.set("A", () => ONE);
  await world.put([{ alert: "A", expr: "A" }]);
  await world.start("a");
  await world.until(15);
  await world.stop("a");
  const objects = await Array.fromAsync(world.bucket.list("__mimir_cluster/muninn-ruler/"));
  assert.equal(objects.length, 2);
  for (const { key } of objects) await world.bucket.put(key, Buffer.from("{"));
  await world.start("a");
  await world.until(35);
  assert.deepEqual(changesOf(world, "A"), ["start 10", "start 20"]);
  for (const { key } of objects)
    assert.ok(((await world.bucket.get(key, 1 << 20))?.length ?? 0) > 1);
});

test("after a long downtime a provisional run continues firing alerts, also if senders are late", async () => {
  const rules = [
    { alert: "Firing", expr: "Firing", for: "30s" },
    { alert: "Pending", expr: "Pending", for: "10m" },
  ];
  const results = {
    Firing: (at: number, now: number) => at < 60 || now > 700,
    Pending: () => true,
  };
  const world = await restarted(rules, results, { startAt: 600 });
  await world.until(720);
  assert.deepEqual(changesOf(world, "Firing"), ["start 40"]);
  const sentAt = world.sent.map(({ second }) => second).filter((second) => second > 600);
  assert.deepEqual(sentAt, [630, 700]);
  assert.deepEqual(changesOf(world, "Pending"), []);
});

test("a provisional run resolves no alert while senders may be behind", async () => {
  const results = { A: (at: number) => at < 150 || at > 250 };
  const world = await restarted([{ alert: "A", expr: "A" }], results, {});
  await world.until(450);
  assert.deepEqual(changesOf(world, "A"), ["start 10"]);
});

for (const maxCatchUpMs of [1_800_000, 60_000]) {
  test(`reading the state revives and restarts no alert: ${maxCatchUpMs} ms are made up`, async () => {
    const rules = [
      { alert: "Ended", expr: "Ended" },
      { alert: "New", expr: "New", for: "4m" },
      { alert: "Unseen", expr: "Unseen" },
    ];
    const results = {
      Ended: (at: number) => at < 450,
      New: (at: number) => at >= 200,
      Unseen: (at: number) => at < 60,
    };
    const world = await restarted(rules, results, { readableAt: 500, maxCatchUpMs });
    await world.until(560);
    assert.deepEqual(changesOf(world, "Ended"), ["start 10", "end 450"]);
    assert.deepEqual(changesOf(world, "New"), ["start 440"]);
    assert.match(changesOf(world, "Unseen").join(), /^start 10,end \d+$/);
    await world.stop("a");
    await world.start("b");
    await world.until(580);
    assert.deepEqual(changesOf(world, "New"), ["start 440"]);
  });
}

test("a gap that a provisional run has left ends no alert of the next owner", async () => {
  const rules = [
    { record: "r", expr: "up" },
    { alert: "A", expr: "r" },
  ];
  const results = { up: () => true, r: () => true };
  const world = await restarted(rules, results, { startAt: 600, readableAt: 705 });
  // So the provisional run cannot tell where the series end.
  world.scripts.set('timestamp({__name__="r"})', () => Promise.reject(UNAVAILABLE));
  world.scripts.set("r", (at) =>
    secondsOf(world, "r").some((second) => at - 300 < second && second <= at) ? ONE : [],
  );
  await world.until(700);
  await world.stop("a");
  await world.until(710);
  await world.start("a");
  await world.until(900);
  assert.deepEqual(secondsOf(world, "r"), [...everyTen(10, 50), ...everyTen(560, 900)]);
  assert.deepEqual(changesOf(world, "r"), ["start 10"]);
});

test("a next owner continues the alerts of a provisional run that storage fails", async () => {
  const New = (at: number, now: number): boolean => {
    if (now > 205 && now < 700) throw UNAVAILABLE;
    return at >= 150;
  };
  const world = await restarted([{ alert: "New", expr: "New" }], { New }, { readableAt: 206 });
  await world.until(300);
  await world.stop("a");
  await world.start("b", { maxCatchUpMs: 300_000 });
  await world.until(690);
  assert.ok(secondOf(world.sent.at(-1)?.endsAtMs ?? 0) > 690, "it has not expired");
  await world.until(900);
  assert.deepEqual(changesOf(world, "New"), ["start 150"]);
});

for (const maxCatchUpMs of [1_800_000, 180_000]) {
  test(`a next owner continues alerts that were never stored: ${maxCatchUpMs} ms are made up`, async () => {
    const rules = [
      { alert: "Firing", expr: "Firing" },
      { alert: "Pending", expr: "Pending", for: "10m" },
    ];
    const results = { Firing: (at: number) => at >= 150, Pending: (at: number) => at >= 150 };
    const world = await restarted(rules, results, { readableAt: 640 });
    await world.until(505);
    world.kill("a");
    await world.until(640);
    await world.start("a", { maxCatchUpMs });
    await world.until(690);
    assert.ok(secondOf(world.sent.at(-1)?.endsAtMs ?? 0) > 800, "it is sent during the wait");
    await world.until(1000);
    assert.deepEqual(changesOf(world, "Firing"), ["start 150"]);
    assert.deepEqual(changesOf(world, "Pending"), ["start 750"]);
  });
}

for (const prefix of ["", "alerts/"]) {
  test(`a provisional run makes up a downtime after the wait for senders: "${prefix}" unreadable`, async () => {
    const world = new World();
    world.dropsOutOfOrder = true;
    world.scripts.set("up", (at) => (at < 60 || nowOf(world) > 690 ? ONE : []));
    await world.put([
      { record: "r", expr: "up" },
      { alert: "A", expr: "A" },
    ]);
    await world.start("a");
    await world.until(55);
    await world.stop("a");
    await world.until(600);
    world.failState(() => true, prefix);
    await world.start("a");
    await world.until(800);
    assert.deepEqual(secondsOf(world, "r"), everyTen(10, 800));
  });
}

test("a provisional run starts an alert that began in the hand-over on time", async () => {
  const world = await restarted([{ alert: "A", expr: "A" }], { A: (at) => at >= 60 }, {});
  await world.until(130);
  assert.deepEqual(changesOf(world, "A"), ["start 60"]);
});

test("a new group fires no alert for the time before it existed", async () => {
  const world = new World();
  world.scripts.set("A", (at) => (at >= 40 && at <= 70 ? ONE : []));
  world.scriptForState("A");
  await world.put([{ record: "r", expr: "x" }], { name: "older" });
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(65);
  world.failState(() => true);
  await world.put([{ alert: "A", expr: "A", for: "30s" }]);
  await world.start("a");
  await world.until(500);
  assert.deepEqual(world.samples('ALERTS{alertname="A", alertstate="pending"}')[0], [60, 1]);
  assert.deepEqual(world.sent, []);
});
