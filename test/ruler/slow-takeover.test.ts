/** Takeovers of a group that needs most of its interval. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, World } from "./fixture.ts";

const ONE = [sample({})];

/** All times are in seconds. Another group copies the slow one's series, and a third alerts if the copy is absent. */
async function takeOver({
  interval,
  duration,
  killedAt,
  down,
}: Record<"interval" | "duration" | "killedAt" | "down", number>) {
  const world = new World();
  world.dropsOutOfOrder = world.readsForState = true;
  const times = (name: string) => world.samples(name).map(([second]) => second);
  const has = (name: string, at: number) => {
    const last = world.samples(name).findLast(([second]) => second <= at);
    return last !== undefined && last[1] !== "stale" && at - last[0] < 300;
  };
  world.scripts.set("slow", async () => {
    await new Promise<void>((done) => void world.clock.after(duration * 500, done));
    return ONE;
  });
  world.scripts.set("second", (at) => (has("second", at) ? ONE : []));
  world.scripts.set("absent(copy)", (at) => (at < 600 || has("copy", at) ? [] : ONE));
  const group = { interval: `${interval}s`, query_offset: "1m" };
  await world.start("a");
  await world.put(
    ["first", "second"].map((record) => ({ record, expr: "slow" })),
    group,
  );
  await world.put([{ record: "copy", expr: "second" }], { ...group, name: "copy" });
  await world.put([{ alert: "Absent", expr: "absent(copy)" }], { ...group, name: "alert" });
  await world.until(killedAt);
  world.kill("a");
  await world.until(killedAt + down);
  world.live.delete("a");
  await world.start("b");
  await world.until(2100);
  for (const name of ["second", "copy"]) assert.ok((times(name).at(-1) ?? 0) > 1600, name);
  const steps = times("second").flatMap((second, at, all) => second - (all[at - 1] ?? second));
  return { longestStep: Math.max(...steps), sent: world.sent };
}

for (const [interval, duration] of [
  [15, 12],
  [30, 24],
  [60, 54],
  [120, 100],
  [240, 150],
] as const) {
  test(`a failover costs a group that takes ${duration} of ${interval} s no evaluation`, async () => {
    for (const part of [0.4, 0.7]) {
      const killedAt = 960 + Math.round(part * interval);
      assert.deepEqual(await takeOver({ interval, duration, killedAt, down: 12 }), {
        longestStep: interval,
        sent: [],
      });
    }
  });
}

for (const [interval, duration] of [
  [60, 54],
  [120, 70],
  [240, 150],
] as const) {
  test(`after a downtime, readers wait for a group that takes ${duration} of ${interval} s`, async () => {
    const { sent } = await takeOver({ interval, duration, killedAt: 1000, down: 150 });
    assert.deepEqual(sent, []);
  });
}
