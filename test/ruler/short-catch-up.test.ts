/** Alerts in a catch-up of under 2 minutes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labelValue } from "../../src/model/labels.ts";
import { encodeAlert, withoutSuperseded } from "../../src/ruler/notify/payload.ts";
import { AlertQueue } from "../../src/ruler/notify/queue.ts";
import type { Notification } from "../../src/ruler/notify/types.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const now = (world: World) => secondOf(world.clock.nowMs());

test("each episode of an alert in a short outage is queued, in order", async () => {
  const world = new World();
  world.scripts.set("x", (at) => {
    if (now(world) > 15 && now(world) < 80) throw UNAVAILABLE;
    return at === 30 || at === 50 || at >= 70 ? [sample({})] : [];
  });
  await world.start("a");
  await world.put([{ alert: "A", expr: "x" }]);
  await world.until(110);
  const spans = world.sent.map(({ startsAtMs, endsAtMs, second }) => {
    const end = secondOf(endsAtMs);
    return `${secondOf(startsAtMs)}-${end > second ? "" : end}`;
  });
  assert.deepEqual([...new Set(spans)], ["30-", "30-40", "50-", "50-60", "70-"]);
});

for (const [cause, queryMs, first] of [
  ["an outage", 100, [30, 50, 60, 70]],
  ["a downtime", 100, [30, 50, 60, 70]],
  ["a downtime", 1500, [30, 50, 60]],
] as const) {
  test(`a short catch-up after ${cause} with queries of ${queryMs} ms is sent together, within 5 s`, async () => {
    const world = new World();
    world.scripts.set("x", async (at) => {
      if (now(world) > 15 && now(world) < 80) throw UNAVAILABLE;
      await new Promise<void>((done) => world.clock.after(queryMs, done));
      return at >= 30 ? [sample({ at: String(at >= 50 ? Math.min(at, 70) : 30) })] : [];
    });
    const batches: (readonly Notification[])[] = [];
    const notifier = {
      send: (_: string, alerts: readonly Notification[]) => void batches.push(alerts),
      alertmanagers: async () => ({ urls: [], warnings: [] }),
      removeTenant: async () => undefined,
      stop: async () => undefined,
    };
    await world.start("a", { notifier });
    await world.put(["A", "B"].map((alert) => ({ alert, expr: "x" })));
    await world.until(15);
    if (cause === "a downtime") await world.stop("a");
    await world.until(80);
    if (cause === "a downtime") await world.start("a", { notifier });
    await world.until(130);
    const startsIn = (alerts: readonly Notification[], name: string) =>
      new Set(
        alerts
          .filter(({ labels }) => labelValue(labels, "alertname") === name)
          .map(({ startsAtMs }) => secondOf(startsAtMs)),
      );
    assert.deepEqual(startsIn(batches.flat(), "B"), new Set([30, 50, 60, 70]));
    for (const name of queryMs < 1000 ? "AB" : "A")
      assert.deepEqual(startsIn(batches[0] ?? [], name), new Set(first));
  });
}

test("alerts wait for those of a rule that waits for its input", async () => {
  const world = new World();
  world.scripts.set("x", (at) => (at >= 30 ? [sample({})] : []));
  world.scripts.set("r", (at) => (at >= 30 ? [sample({})] : []));
  world.scripts.set("slow", async () => {
    await new Promise<void>((done) => world.clock.after(600, done));
    return [sample({})];
  });
  await world.start("a");
  await world.put([{ record: "r", expr: "slow" }], { name: "input" });
  await world.put(["x", "r"].map((expr) => ({ alert: expr, expr })));
  await world.until(15);
  await world.stop("a");
  await world.until(52);
  await world.start("a");
  await world.until(60);
  assert.equal(world.sent.length, 2);
  assert.equal(world.sent[0]?.second, world.sent[1]?.second);
});

test("a rule's alert does not supersede an equal one of another rule", async () => {
  const world = new World();
  world.scripts.set("first", (at) => (at >= 20 ? [sample({})] : []));
  world.scripts.set("second", (at) => (at >= 30 ? [sample({})] : []));
  await world.start("a");
  await world.put(["first", "second"].map((expr) => ({ alert: "A", expr })));
  await world.until(35);
  const starts = withoutSuperseded(world.sent).map(({ startsAtMs }) => secondOf(startsAtMs));
  assert.deepEqual(starts, [20, 30]);
});

for (const isPaused of [false, true]) {
  test(`a stop ${isPaused ? "after a pause drops" : "sends"} the alerts that are held`, async () => {
    const world = new World();
    world.scripts.set("x", async (at) => {
      await new Promise<void>((done) => world.clock.after(1000, done));
      return at >= 20 ? [sample({})] : [];
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "x" }]);
    await world.until(15);
    await world.stop("a");
    await world.until(52);
    await world.start("a");
    await world.until(53.5);
    assert.equal(world.sent.length, 0);
    const resume = isPaused ? world.pause("a") : undefined;
    if (isPaused) await world.until(80);
    const stopped = world.stop("a");
    resume?.();
    await Promise.all([stopped, world.clock.advance(2000)]);
    assert.equal(world.sent.length, isPaused ? 0 : 1);
  });
}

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
    // An Alertmanager that was down until both had ended gets no start.
    const queue = new AlertQueue(100, () => {});
    const all = world.sent.filter(({ second }) => second <= 300);
    queue.add(all.map((one) => encodeAlert(one, labelling, { wallMs: 0, monotonicMs: 0 })!));
    assert.deepEqual([...new Set(queue.takeAll().map(({ isFiring }) => isFiring))], [false]);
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
    const startsOf = (alerts: readonly Notification[]) =>
      alerts.map(({ startsAtMs }) => secondOf(startsAtMs));
    assert.deepEqual(startsOf(world.sent), crashes ? [40] : [20, 40]);
    const batches = [...Map.groupBy(world.sent, ({ second }) => second).values()];
    assert.deepEqual(startsOf(batches.flatMap(withoutSuperseded)), [40]);
  });
}
