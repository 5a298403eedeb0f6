/** A change of the interval that meets a restart or a catch-up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, UNAVAILABLE, World } from "./fixture.ts";

const RECORDING = [{ record: "r", expr: "a" }];

test("an alert keeps its start if the interval grows and is set back just before a restart [slow]", async () => {
  const world = new World();
  const rules = [{ alert: "A", expr: "up", for: "2m" }];
  world.scripts.set("up", () => [sample({})]);
  await world.start("a");
  await world.put(rules, { interval: "1m" });
  await world.until(1300);
  await world.put(rules, { interval: "2h" });
  await world.until(4300);
  await world.put(rules, { interval: "1m" });
  await world.stop("a");
  await world.start("a");
  await world.until(5800);
  assert.equal(new Set(world.sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
  assert.ok((world.sent.at(-1)?.second ?? 0) > 5600);
});

test("an edit of the interval during a catch-up drops no owed evaluation", async () => {
  const world = new World();
  world.scripts.set(
    "a",
    () => new Promise((end) => world.clock.after(400, () => end([sample({})]))),
  );
  await world.start("a");
  await world.put(RECORDING, { query_offset: "1m" });
  await world.until(105);
  await world.stop("a");
  await world.until(195);
  await world.start("a");
  await world.until(195.5);
  await world.put(RECORDING, { interval: "20s", query_offset: "1m" });
  await world.until(600);
  const seconds = world.samples("r").map(([second]) => second);
  assert.deepEqual(
    seconds.filter((second, at) => (seconds[at + 1] ?? 0) - second > 20),
    [],
  );
  assert.ok((seconds.at(-1) ?? 0) >= 500);
});

test("a restart in an outage writes nothing at a past time of a longer interval", async () => {
  const world = new World();
  let isDown = false;
  world.scripts.set("a", () => (isDown ? Promise.reject(UNAVAILABLE) : [sample({})]));
  await world.start("a");
  await world.put(RECORDING, { interval: "70s" });
  await world.until(1000);
  const before = world.samples("r");
  isDown = true;
  await world.until(1100);
  await world.put(RECORDING, { interval: "23m" });
  await world.until(1200);
  await world.stop("a");
  await world.start("a");
  isDown = false;
  await world.until(3000);
  assert.deepEqual(world.samples("r"), [...before, [2280, 1]]);
});

test("a slow group whose interval grew in a downtime is not restarted for its own progress", async () => {
  const world = new World();
  world.scripts.set("x", async () => {
    await new Promise<void>((done) => world.clock.after(5000, done));
    return [sample({})];
  });
  world.scripts.set("y", () => [sample({})]);
  const rules = [
    { record: "r", expr: "y" },
    { alert: "A", expr: "x" },
  ];
  await world.start("a");
  await world.put(rules, { interval: "1m" });
  await world.until(500);
  await world.stop("a");
  await world.put(rules, { interval: "5m" });
  await world.until(700);
  await world.start("a");
  await world.until(1000);
  assert.deepEqual(world.samples("r").slice(-2), [
    [600, 1],
    [900, 1],
  ]);
});
