/** The `limit` of an alerting rule, together with `keep_firing_for` and queries that may lack samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const TOO_MANY = ["same", "x", "y"];

async function withLimitOfTwo(names: (at: number) => string[], rule = {}): Promise<World> {
  const world = new World();
  world.scripts.set("up", (at) => names(at).map((i) => sample({ i })));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", ...rule }], { interval: "1m", limit: 2 });
  await world.until(150);
  return world;
}

const sentOf = (world: World, name: string) =>
  world.sent.filter(({ labels }) => labels[1]?.value === name);
const startsOf = (world: World, name: string): number[] => [
  ...new Set(sentOf(world, name).map(({ startsAtMs }) => secondOf(startsAtMs))),
];

/** The seconds at which Alertmanager takes the alert for resolved, until now. */
function endsOf(world: World, name: string): number[] {
  const sent = sentOf(world, name);
  const now = secondOf(world.clock.nowMs());
  return sent
    .map(({ endsAtMs }) => secondOf(endsAtMs))
    .filter((end, at) => end <= (sent[at + 1]?.second ?? now));
}

test("without a gap, an alert in keep_firing_for counts, and the limit drops all alerts", async () => {
  const world = await withLimitOfTwo((at) => ["same", at < 150 ? "old" : "new"], {
    keep_firing_for: "5m",
  });
  await world.until(250);
  assert.deepEqual(startsOf(world, "same"), [60, 240]);
  assert.deepEqual(startsOf(world, "new"), [240]);
});

test("while writes fail, a result over the limit neither drops an alert nor lets it expire [slow]", async () => {
  const world = await withLimitOfTwo((at) => (at >= 240 && at <= 720 ? TOO_MANY : ["same"]));
  world.writeFault = UNAVAILABLE;
  await world.until(970);
  assert.deepEqual(startsOf(world, "same"), [60]);
  assert.deepEqual(endsOf(world, "same"), []);
  assert.deepEqual(startsOf(world, "x"), []);
});

test("once writes succeed, it drops them", async () => {
  const world = await withLimitOfTwo((at) => (at >= 240 && at <= 480 ? TOO_MANY : ["same"]));
  world.writeFault = UNAVAILABLE;
  await world.until(310);
  world.writeFault = undefined;
  await world.until(550);
  assert.deepEqual(startsOf(world, "same"), [60, 540]);
});

test("a query that fails by itself is no sign that writes succeed again", async () => {
  const world = await withLimitOfTwo((at) => {
    if (at === 240) throw new OpError("execution", "many-to-many matching not allowed");
    return at < 240 ? ["same"] : [];
  });
  world.writeFault = UNAVAILABLE;
  await world.until(610);
  assert.deepEqual(endsOf(world, "same"), []);
});

test("nor is a query that succeeds after some have failed", async () => {
  const world: World = await withLimitOfTwo((at) => {
    if (at === 240 && secondOf(world.clock.nowMs()) < 270) throw UNAVAILABLE;
    return at < 240 ? ["same"] : [];
  });
  world.writeFault = UNAVAILABLE;
  await world.until(610);
  assert.deepEqual(endsOf(world, "same"), []);
});

test("a gap holds alerts even if every result after it is over the limit", async () => {
  const world = await withLimitOfTwo(
    (at) => (at < 150 ? ["same", "old"] : at <= 780 ? TOO_MANY : ["same", "new"]),
    { keep_firing_for: "1m" },
  );
  await world.stop("a");
  await world.until(750);
  await world.start("b", { maxCatchUpMs: 300_000 });
  await world.until(970);
  assert.deepEqual(startsOf(world, "same"), [60]);
  assert.deepEqual(startsOf(world, "new"), [840]);
});
