/** A new owner whose stored alerts are outdated, because the last one could not store their ends. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { START_MS, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

function newWorld(): World {
  const world = new World();
  world.readsForState = world.dropsOutOfOrder = true;
  return world;
}

/** The starts of the alerts of `x` that were sent as firing from this second on, and their ends. */
function sentFrom(world: World, second: number): string[] {
  const sent = world.sent.filter((one) => one.second >= second && one.generatorUrl === "x");
  const texts = sent.map(({ startsAtMs, endsAtMs, second: at }) =>
    secondOf(endsAtMs) > at
      ? `${secondOf(startsAtMs)}-`
      : `${secondOf(startsAtMs)}-${secondOf(endsAtMs)}`,
  );
  return [...new Set(texts)];
}

/** The owner cannot store from second 45 on and dies at 105. Returns before the next one starts, at 700. */
async function afterUnstored(isOn: (second: number) => boolean, more = {}): Promise<World> {
  const world = newWorld();
  let isDown = false;
  world.failState(() => isDown);
  world.scripts.set("x", (at) => (isOn(at) ? [sample({})] : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "x", for: "20s", ...more }]);
  await world.until(45);
  isDown = true;
  await world.until(105);
  world.kill("a");
  world.live.delete("a");
  await world.until(700);
  isDown = false;
  return world;
}

for (const [name, isOn, expected] of [
  ["has not ended", () => true, ["30-"]],
  ["has ended", (at) => at < 70, ["30-70"]],
  ["has ended, and fires again in the downtime", (at) => at < 70 || at >= 200, ["220-"]],
  ["has ended and is pending again", (at) => at < 70 || (at >= 90 && at < 110), ["30-70"]],
  ["has ended and fired again", (at) => at < 60 || at >= 70, ["90-"]],
  ["has ended twice", (at) => at < 60 || (at >= 70 && at < 100), ["90-100"]],
] as [string, (at: number) => boolean, string[]][]) {
  test(`a stored alert that ${name} is sent as such [slow]`, async () => {
    const world = await afterUnstored(isOn);
    await world.start("b");
    await world.until(900);
    assert.deepEqual(sentFrom(world, 700), expected);
  });
}

test("an end whose time is not found ends no later alert", async () => {
  const world = await afterUnstored((at) => at < 70 || at >= 200);
  const get = world.scripts.get.bind(world.scripts);
  world.scripts.get = (query) =>
    query.startsWith("max_over_time(timestamp") ? () => Promise.reject(UNAVAILABLE) : get(query);
  await world.start("b");
  await world.until(900);
  assert.deepEqual(sentFrom(world, 800), ["220-"]);
});

test("the stale marker of a deleted rule with the same name ends no alert [slow]", async () => {
  const world = newWorld();
  world.scripts.set("x", () => [sample({})]);
  world.scripts.set("y", (at) => (at >= 10 && at < 405 ? [sample({})] : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "x", for: "5m" }]);
  await world.put([{ alert: "A", expr: "y" }], { name: "h", interval: "5s" });
  await world.until(407);
  await world.stop("a");
  await world.rules.remove("t", "ns", "h");
  await world.until(520);
  await world.start("b");
  await world.until(525);
  assert.deepEqual(sentFrom(world, 520), ["310-"]);
  await world.until(800);
  assert.deepEqual(sentFrom(world, 520), ["310-"]);
});

test("one that has ended and is pending again beyond the catch-up is resolved before its next start", async () => {
  const world = await afterUnstored((at) => at < 70 || (at >= 100 && at < 400));
  await world.start("b", { maxCatchUpMs: 120_000 });
  await world.until(900);
  assert.deepEqual(sentFrom(world, 700), ["30-90"]);
});

for (const [name, isOn, more] of [
  ["is kept firing", (at) => at < 140 || at >= 160, { keep_firing_for: "10m" }],
  ["is kept firing and young", (at) => at < 140 || at >= 160, { keep_firing_for: "1h" }],
  ["lacks samples that senders hold", (at, now) => at < 110 || now > 800, {}],
] as [string, (at: number, now: number) => boolean, object][]) {
  test(`a sender's series does not silence an alert that ${name} [slow]`, async () => {
    const world = await afterUnstored(() => true, more);
    const now = () => secondOf(world.clock.nowMs());
    world.scripts.set("x", (at) => (at > 0 && isOn(at, now()) ? [sample({})] : []));
    world.push({ __name__: "ALERTS_FOR_STATE", alertname: "A" }, [170]);
    const series = world.written.get('ALERTS_FOR_STATE{alertname="A"}');
    series?.set(170, START_MS / 1000 + 160).set(180, "stale");
    await world.start("b");
    await world.until(705);
    assert.deepEqual(sentFrom(world, 700), ["30-"]);
    await world.until(900);
    assert.deepEqual(sentFrom(world, 700), ["30-"]);
  });
}

test("after a quick takeover, an alert that has fired again is sent only with its new start", async () => {
  const world = newWorld();
  let isDown = false;
  world.failState(() => isDown);
  world.scripts.set("x", (at) => [
    ...(at < 60 || at >= 100 ? [sample({})] : []),
    ...(at >= 100 ? [sample({ i: "unstored" })] : []),
  ]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(45);
  isDown = true;
  await world.until(402);
  world.kill("a");
  world.live.delete("a");
  isDown = false;
  await world.start("b");
  await world.until(700);
  assert.deepEqual(sentFrom(world, 402), ["100-"]);
});

for (const [schedule, resolution] of [
  [{ interval: "7s" }, "30-70"],
  // A longer offset evaluates the last minute of the alert again.
  [{ query_offset: "60s" }, "90-130"],
] as const) {
  test(`an ended alert is not sent as firing after an edit to ${JSON.stringify(schedule)}`, async () => {
    const world = await afterUnstored((at) => at >= 0 && at < 70);
    await world.put([{ alert: "A", expr: "x", for: "20s" }], schedule);
    await world.start("b");
    await world.until(900);
    assert.deepEqual(sentFrom(world, 700), [resolution]);
  });
}
