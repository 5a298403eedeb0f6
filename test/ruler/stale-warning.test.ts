/** An alert whose tenant's pushes fail says since when. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { secondText } from "../../src/base/time-text.ts";
import { labelValue } from "../../src/model/labels.ts";
import { during, push } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { START_MS, sample, UNAVAILABLE, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const TARGET_DOWN = { alert: "TargetDown", expr: "up == 0", annotations: { summary: "down" } };

function textSince(second: number): string {
  const time = secondText(START_MS + second * 1000);
  return `Muninn has stored nothing since ${time} for tenant "t", so this alert may be out of date. Check why its pushes fail.`;
}

const CAUSES = {
  "a full disk": { fault: UNAVAILABLE, hasQuorum: false, stores: false },
  "no quorum, while one replica takes samples": {
    fault: UNAVAILABLE,
    hasQuorum: false,
    stores: true,
  },
  "an ingester's full memory": {
    fault: new OpError("memory-full", "no memory"),
    hasQuorum: true,
    stores: false,
  },
  "a distributor's full memory, which lets the ruler write": {
    fault: undefined,
    hasQuorum: true,
    stores: false,
  },
};

for (const [name, cause] of Object.entries(CAUSES)) {
  test(`a pending alert fires with the time of the last stored sample: ${name}`, async () => {
    const world = new World();
    world.scripts.set("up == 0", () => [sample({})]);
    await world.start("a");
    await world.put([{ ...TARGET_DOWN, for: "3m" }]);
    const shown = new Map<number, unknown>();
    for (let second = 5; second <= 400; second += 5) {
      await world.until(second);
      const fails = second >= 95 && second < 300;
      if (!fails || cause.stores) world.storePush();
      if (fails) world.failedPushes.note("t");
      world.writeFault = fails ? cause.fault : undefined;
      world.hasQuorum = !fails || cause.hasQuorum;
      const [rule] = (await world.status())[0]?.rules ?? [];
      shown.set(second, rule?.alerts?.[0]?.annotations);
    }
    const text = textSince(cause.stores ? 95 : 90);
    assert.deepEqual(shown.get(90), { summary: "down" });
    assert.deepEqual(shown.get(150), { summary: "down", muninn_warning: text });
    assert.deepEqual(shown.get(315), { summary: "down" });
    const warnings = world.sent.map(({ annotations }) => labelValue(annotations, "muninn_warning"));
    assert.deepEqual([...new Set(warnings)], [text, ""]);
    const identities = world.sent.map(({ labels, startsAtMs, isResolved }) =>
      JSON.stringify([labels, startsAtMs, isResolved]),
    );
    assert.equal(new Set(identities).size, 1);
  });
}

test("an alert has no warning between the pushes of a rare sender, or if only the ruler cannot write", async () => {
  for (const [pause, unwritable] of [
    [120, "nobody"],
    [120, "a"],
    [5, "a"],
  ] as const) {
    const world = new World();
    world.scripts.set("up == 0", () => [sample({})]);
    await world.start("a");
    await world.put([TARGET_DOWN]);
    for (let second = pause; second <= 600; second += pause) {
      await world.until(second);
      world.storePush();
      if (second >= 100) world.unwritable.add(unwritable);
    }
    assert.deepEqual(new Set(world.sent.map((one) => one.annotations.length)), new Set([1]));
  }
});

test("an alert has no warning between the pushes of two senders that push within seconds of each other", async () => {
  const world = new World();
  world.scripts.set("up == 0", () => [sample({})]);
  await world.start("a");
  for (let second = 5; second <= 600; second += 60) {
    for (const at of [second, second + 2.5]) {
      await world.until(at);
      world.storePush();
    }
    if (second === 5) await world.put([TARGET_DOWN], { interval: "10s" });
  }
  assert.deepEqual(new Set(world.sent.map((one) => one.annotations.length)), new Set([1]));
});

/** Returns the seconds at which the API shows a warning. `act` runs every 5 s. */
async function warnedSeconds(act: (world: World, second: number) => void): Promise<number[]> {
  const world = new World();
  world.scripts.set("up == 0", () => [sample({})]);
  await world.start("a");
  await world.put([TARGET_DOWN]);
  const seconds: number[] = [];
  for (let second = 2; second < 600; second += 5) {
    await world.until(second);
    act(world, second);
    const [rule] = (await world.status())[0]?.rules ?? [];
    if (rule?.alerts?.[0]?.annotations["muninn_warning"] !== undefined) seconds.push(second);
  }
  return seconds;
}

test("a rare sender whose push succeeds at the second attempt causes no warning", async () => {
  const seconds = await warnedSeconds((world, second) => {
    if (second === 117) world.failedPushes.note("t");
    else if (second % 60 === 57 || second === 122) world.storePush();
  });
  assert.deepEqual(seconds, []);
});

test("the warning ends five minutes after the last failure if the sender never returns", async () => {
  const seconds = await warnedSeconds((world, second) => {
    if (second < 100) world.storePush();
    else if (second < 200) world.failedPushes.note("t");
  });
  assert.deepEqual([seconds[0], seconds.at(-1)], [122, 497]);
});

test("the warning reaches Alertmanager, the API and the page from a process whose disk is full [slow]", async () => {
  const disk = new MemoryFileSystem();
  const flags = ["-ruler.alertmanager-url=http://alertmanager.test"];
  const { server, clock, call, data, posts, evaluate, stop } = await start(flags, disk);
  let storedMs = 0;
  const send = async (value: number): Promise<void> => {
    const nowMs = clock.nowMs();
    const series = [namedSeries("up", {}, [[nowMs, value]])];
    if ((await during(clock, push(server, "t", nowMs, series))).status === 200) storedMs = nowMs;
  };
  const pass = async (seconds: number, isFull: boolean, upFrom = Infinity): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      if (second % 5 === 0) await send(second >= upFrom ? 1 : 0);
      await (isFull ? clock.advance(1000) : evaluate(1000));
      // A request lets the rules' queries finish.
      await data("query?query=up");
    }
  };
  const rules = [{ ...TARGET_DOWN, for: "1m" }];
  await call("POST", "/prometheus/config/v1/rules/ns", { name: "g", interval: "10s", rules });
  await pass(40, false);
  disk.capacityBytes = disk.usedBytes;
  await pass(70, true, 15);
  // The push that fills the disk fails, but its sample can be read.
  storedMs += 5_000;
  const text = textSince((storedMs - START_MS) / 1000);
  const [first] = JSON.parse(posts[0]?.body ?? "[]");
  assert.deepEqual(first.annotations, { summary: "down", muninn_warning: text });
  assert.deepEqual(first.labels, { alertname: "TargetDown", tenant: "t" });
  assert.deepEqual((await data("alerts")).alerts[0].annotations, first.annotations);
  const page = await call("GET", "/ruler/rules?tenant=t", undefined, { accept: "text/html" });
  assert.ok(page.text.includes(`Muninn has stored nothing since ${secondText(storedMs)}`));
  disk.capacityBytes = Infinity;
  await pass(30, true);
  assert.deepEqual((await data("alerts")).alerts[0].annotations, { summary: "down" });
  await stop();
});
