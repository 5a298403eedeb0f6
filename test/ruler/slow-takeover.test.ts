/** Takeovers and outages of a group that needs most of its interval. Times are in seconds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labelValue } from "../../src/model/labels.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const ONE = [sample({})];

/** Another group copies the slow one's series. A third alerts if the copy is absent, and on a condition that begins with the fault. */
async function run(interval: number, duration: number, { at = 1200, down = 0, outage = 0 }) {
  const world = new World();
  world.dropsOutOfOrder = world.readsForState = true;
  const has = (name: string, time: number) => {
    const last = world.samples(name).findLast(([second]) => second <= time);
    return last !== undefined && last[1] !== "stale" && time - last[0] < 300;
  };
  const script = (
    query: string,
    matches: (time: number) => boolean | Promise<boolean>,
    value = (_time: number) => 1,
  ) =>
    world.scripts.set(query, async (time) => {
      const now = secondOf(world.clock.nowMs());
      if (now > at && now < at + outage) throw UNAVAILABLE;
      return (await matches(time)) ? [sample({}, value(time))] : [];
    });
  script(
    "slow",
    () => new Promise((done) => void world.clock.after(duration * 500, () => done(true))),
  );
  script("second", (time) => has("second", time));
  script("absent(copy)", (time) => time > 900 && !has("copy", time));
  script("second > 5", (time) => time >= at);
  // A slow input's newest sample is missing even without a fault.
  const countAt = (time: number) =>
    world.samples("second").filter(([second]) => second < time - duration).length;
  script("count_over_time(second[1h])", () => true, countAt);
  const group = { interval: "30s", query_offset: "1m" };
  const slow = ["first", "second"].map((record) => ({ record, expr: "slow" }));
  const alerts = [
    { alert: "Absent", expr: "absent(copy)" },
    { alert: "High", expr: "second > 5" },
  ];
  await world.start("a");
  await world.put(slow, { ...group, interval: `${interval}s` });
  await world.put([{ record: "copy", expr: "second" }], { ...group, name: "copy" });
  await world.put(alerts, { ...group, name: "alerts" });
  await world.put([{ record: "count", expr: "count_over_time(second[1h])" }], {
    ...group,
    name: "range",
  });
  await world.until(at);
  if (down > 0) {
    world.kill("a");
    await world.until(at + down);
    world.live.delete("a");
    await world.start("b");
  }
  await world.until(3000);
  const missed = (name: string, step: number) =>
    1440 / step -
    world.samples(name).filter(([time, value]) => value === 1 && time >= 960 && time < 2400).length;
  const firedAt = (name: string) =>
    world.sent.find(
      ({ labels, isResolved }) => !isResolved && labelValue(labels, "alertname") === name,
    )?.second;
  assert.ok(world.samples("count").length > 50);
  assert.equal(firedAt("Absent"), undefined);
  return {
    missed: missed("second", interval),
    shortRanges: world.samples("count").filter(([time, count]) => count !== countAt(time)).length,
    notCopied: missed("copy", 30),
    delay: (firedAt("High") ?? Infinity) - at,
  };
}

for (const [interval, duration] of [
  [15, 12],
  [30, 24],
  [60, 54],
  [120, 110],
  [180, 100],
  [240, 150],
] as const) {
  test(`a failover costs a group that takes ${duration} of ${interval} s no evaluation`, async () => {
    for (const part of [0.5, 0.9]) {
      const at = 1200 + Math.round(part * interval);
      const { missed, notCopied, delay } = await run(interval, duration, { at, down: 12 });
      assert.deepEqual([missed, notCopied], [0, 0]);
      assert.ok(delay <= 120 + 3 * interval, `the alert took ${delay} s`);
    }
  });
}

for (const [interval, duration] of [
  [60, 54],
  [120, 100],
  [240, 150],
] as const) {
  test(`after a downtime, readers wait for a group that takes ${duration} of ${interval} s`, async () => {
    assert.equal((await run(interval, duration, { at: 1240, down: 150 })).notCopied, 0);
  });
}

test("readers wait for a group that is slow to notice the end of an outage", async () => {
  assert.equal((await run(60, 45, { at: 1206, down: 12, outage: 200 })).notCopied, 0);
});

test("the gap of a catch-up that has used up its budget is not sent as a firing alert", async () => {
  assert.ok((await run(60, 6, { at: 930, outage: 1500 })).missed > 5);
});

test("a range reader follows its input for the whole catch-up", async () => {
  assert.equal((await run(30, 28.5, { at: 1227, down: 12 })).shortRanges, 0);
});

test("a second outage does not make a quick catch-up send an alert that is over", async () => {
  const world = new World();
  const now = () => secondOf(world.clock.nowMs());
  let again: number | undefined;
  world.scripts.set("past", async (time) => {
    if (now() > 900 && time === 660) again ??= now();
    if ((now() > 600 && now() < 900) || now() < (again ?? -Infinity) + 45) throw UNAVAILABLE;
    await new Promise<void>((done) => void world.clock.after(1000, done));
    return time >= 690 && time < 870 ? ONE : [];
  });
  await world.start("a");
  await world.put([{ alert: "Past", expr: "past" }], { interval: "15s" });
  await world.until(1500);
  assert.deepEqual([...new Set(world.sent.map(({ isResolved }) => isResolved))], [true]);
});

test("readers still follow an input that has skipped and is not yet on time", async () => {
  const { missed, notCopied, shortRanges } = await run(60, 54, { at: 1206, outage: 150 });
  assert.ok(missed > 0);
  assert.deepEqual([notCopied, shortRanges], [0, 0]);
});
