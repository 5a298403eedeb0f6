/** A ruler that starts while it cannot read its state, and can read it later. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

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
    // Without the progress, `for` stops at second 10, when the alerts were stored, and goes on at
    // 1800. With it, it stops at 20, and the last 10 minutes are made up.
    assert.deepEqual(startsOf(world, "Lasting"), [prefix === "" ? 3000 : 2380]);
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

test("a pending alert fires at most a minute late if the progress cannot be read", async () => {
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
    const [start = Infinity, ...others] = startsOf(world, "A");
    assert.ok(start >= 610 && start <= 670, `stopped at ${stopAt}, fired at ${start}`);
    assert.deepEqual(others, []);
  }
});

test("a group whose progress cannot be read has a gap, which holds its readers' alerts", async () => {
  const world = new World();
  world.scripts.set("one", () => [sample({})]);
  // The new owner's first samples come too late for the reader.
  world.scripts.set("r", (at) => (at >= 110 && at < 130 ? [] : [sample({})]));
  await world.put([{ record: "r", expr: "one" }], { name: "input" });
  await world.put([{ alert: "A", expr: "r" }]);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(105);
  world.failState(() => secondOf(world.clock.nowMs()) < 150, "progress/");
  await world.start("a");
  await world.until(600);
  assert.deepEqual(startsOf(world, "r"), [10]);
});
