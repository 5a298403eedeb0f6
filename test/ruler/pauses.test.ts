/** What a pause or a short downtime does to senders and to the stored alerts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, World } from "./fixture.ts";

/** Nothing is ingested from second 95 on. Afterwards senders take a fifth of that time to deliver. */
async function withSenders(backSecond: number): Promise<World> {
  const world = new World();
  world.setLimits({ rulerEvaluationDelayDurationMs: 60_000 });
  const deliveredSecond = backSecond + (backSecond - 95) / 5;
  const has = (at: number) => at < 95 || secondOf(world.clock.nowMs()) >= deliveredSecond;
  world.scripts.set("up", (at) => (has(at) ? [sample({})] : []));
  world.scripts.set("absent(up)", (at) => (has(at) ? [] : [sample({})]));
  await world.put([
    { record: "r", expr: "up" },
    { alert: "Up", expr: "up" },
    { alert: "Absent", expr: "absent(up)" },
  ]);
  await world.start("a");
  await world.until(95);
  return world;
}

async function assertUninterrupted(world: World): Promise<void> {
  await world.until(405);
  assert.deepEqual(
    world.samples("r"),
    everyTen(-50, 340).map((at) => [at, 1]),
  );
  const sent = world.sent.map(({ startsAtMs, endsAtMs, second }) =>
    [secondOf(startsAtMs), secondOf(endsAtMs) > second].join(),
  );
  assert.deepEqual([...new Set(sent)], ["10,true"]);
}

for (const backSecond of [152, 170, 225]) {
  for (const how of ["a pause", "two pauses", "a crash"]) {
    test(`rules wait for senders after ${how} until second ${backSecond}`, async () => {
      const world = await withSenders(backSecond);
      if (how === "a crash") {
        world.kill("a");
        await world.until(backSecond);
        await world.start("a");
        return await assertUninterrupted(world);
      }
      for (const second of how === "a pause" ? [backSecond] : [backSecond - 30, backSecond]) {
        const resume = world.pause("a");
        await world.until(second);
        resume();
        await world.until(second + 0.2);
      }
      await assertUninterrupted(world);
    });
  }
}

for (const [what, isActive, expected] of [
  ["was pending", (at: number) => at >= 20, ["40,true"]],
  ["had not begun", (at: number) => at >= 50, ["70,true"]],
  ["has ended", (at: number) => at < 50, ["30,true", "30,false"]],
] as const) {
  test(`a late write of a paused ruler does not bring back an alert that ${what}`, async () => {
    const world = new World();
    world.readsForState = true;
    world.scripts.set("up", (at) => (isActive(at) ? [sample({})] : []));
    world.scripts.set("one", () => [sample({})]);
    await world.put([
      { alert: "A", expr: "up", for: "20s" },
      { alert: "Other", expr: "one", for: "1h" },
    ]);
    await world.start("a");
    await world.until(35);
    const [{ key = "" } = {}] = await Array.fromAsync(
      world.bucket.list("__mimir_cluster/muninn-ruler/alerts/"),
    );
    const late = (await world.bucket.get(key, 1 << 20)) as Uint8Array;
    await world.until(105);
    await world.stop("a");
    await world.bucket.put(key, late);
    await world.start("b");
    await world.until(305);
    const sent = world.sent.map(({ startsAtMs, endsAtMs, second }) =>
      [secondOf(startsAtMs), secondOf(endsAtMs) > second].join(),
    );
    assert.deepEqual(
      sent.filter((one, at) => one !== sent[at - 1]),
      expected,
    );
  });
}
