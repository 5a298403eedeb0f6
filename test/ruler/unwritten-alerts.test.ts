/** Alerts while nothing can be written, as on a full disk. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { labelValue } from "../../src/model/labels.ts";
import { during, push } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const ONE = [sample({})];
const RULES = [
  { alert: "TargetDown", expr: "up == 0", for: "5m" },
  { alert: "SenderSilent", expr: "absent_over_time(up[2m])", for: "1m" },
  { alert: "Watchdog", expr: "vector(1)" },
];

/** Writes fail from second 95 to `until`. A target is down throughout, and its sender delivers the backlog unless it has died. */
async function fullDisk(
  rules: readonly object[],
  until: number,
  hasDied = false,
  begin = (world: World): Promise<unknown> => world.put(rules),
): Promise<World> {
  const world = new World();
  const now = () => secondOf(world.clock.nowMs());
  const lastAt = (at: number) => (hasDied || now() < until + 20 ? Math.min(at, 90) : at);
  world.scripts
    .set("up == 0", (at) => (at - lastAt(at) < 300 ? ONE : []))
    .set("absent_over_time(up[2m])", (at) => (at - lastAt(at) >= 120 ? ONE : []))
    .set("vector(1)", () => ONE)
    .set("vector(time()) < 200", (at) => (at < 200 ? ONE : []));
  const put = world.bucket.put.bind(world.bucket);
  world.bucket.put = (key, ...rest) =>
    key.includes("/muninn-ruler/") && world.writeFault !== undefined
      ? Promise.reject(UNAVAILABLE)
      : put(key, ...rest);
  await world.start("a");
  await begin(world);
  await world.until(95);
  world.writeFault = UNAVAILABLE;
  world.hasQuorum = false;
  world.clock.after((until - 95) * 1000, () => {
    world.writeFault = undefined;
    world.hasQuorum = true;
  });
  return world;
}

/** Each change that Alertmanager saw of an alert. */
function changes(world: World, name: string): string[] {
  return world.sent
    .filter(({ labels }) => labelValue(labels, "alertname") === name)
    .map((one) => `${one.isResolved ? "resolved" : "firing"} from ${secondOf(one.startsAtMs)}`)
    .filter((text, at, all) => text !== all[at - 1]);
}

for (const [kind, first] of [
  ["alone", []],
  ["after a recording rule", [{ record: "r", expr: "up == 0" }]],
] as const) {
  test(`alerts start on time on a full disk, and only the false ones end afterwards: ${kind}`, async () => {
    const world = await fullDisk([...first, ...RULES], 600);
    await world.until(275);
    assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
    await world.until(315);
    assert.deepEqual(changes(world, "TargetDown"), ["firing from 310"]);
    const states = (await world.status())[0]?.rules.flatMap((one) => one.state ?? []);
    assert.deepEqual(states, ["firing", "firing", "firing"]);
    await world.until(900);
    assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270", "resolved from 270"]);
    assert.deepEqual(changes(world, "TargetDown"), ["firing from 310"]);
    assert.deepEqual(changes(world, "Watchdog"), ["firing from 10"]);
    const firing = world.samples('ALERTS{alertname="TargetDown", alertstate="firing"}');
    assert.deepEqual(
      firing,
      everyTen(310, 900).map((second) => [second, 1]),
    );
    if (first.length > 0) assert.equal(world.samples("r").length, 90);
  });
}

test("on a full disk, a rate that falls for lack of samples starts no alert, but one that was low does", async () => {
  const rules = [{ alert: "Low", expr: "rate(c[1m]) < 5", for: "2m" }, ...RULES.slice(1, 2)];
  const world = await fullDisk([], 600, false, async (world) => {
    const isStored = (at: number) => at <= 120 || secondOf(world.clock.nowMs()) >= 620;
    world.scripts.set("rate(c[1m]) < 5", (at) => [
      sample({ job: "low" }),
      ...(isStored(at) ? [] : [sample({ job: "busy" })]),
    ]);
    await world.put(rules);
    for (let second = 5; second <= 90; second += 5) {
      await world.until(second);
      world.storePush();
    }
  });
  await world.until(590);
  const low = world.sent.filter(({ labels }) => labelValue(labels, "alertname") === "Low");
  assert.deepEqual(new Set(low.map(({ labels }) => labelValue(labels, "job"))), new Set(["low"]));
  assert.deepEqual(changes(world, "Low"), ["firing from 130"]);
  assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
});

for (const second of [200, 500]) {
  test(`a restart at second ${second} of a full disk keeps the timers and the alerts that it started`, async () => {
    const world = await fullDisk(RULES, 900, true, async (world) => {
      await world.put(RULES);
      await world.until(90);
      world.storePush();
    });
    await world.until(second);
    world.kill("a");
    await world.start("a");
    await world.until(890);
    assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
    assert.deepEqual(changes(world, "TargetDown"), ["firing from 310"]);
    for (const sent of Map.groupBy(world.sent, ({ labels }) => labels[0]?.value).values())
      assert.ok(sent.every((one, at) => secondOf(one.endsAtMs) > (sent[at + 1]?.second ?? 890)));
  });
}

for (const [end, second, isBucketFull] of [
  ["kill", 595, false],
  ["kill", 601, false],
  ["kill", 620, true],
  ["stop", 601, true],
] as const) {
  test(`after a ${end} at second ${second}, as writes return, false alerts are resolved and true ones go on`, async () => {
    const world = await fullDisk(RULES, 600);
    if (!isBucketFull) Reflect.deleteProperty(world.bucket, "put");
    await world.until(second);
    await world[end]("a");
    await world.start("a");
    await world.until(900);
    assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270", "resolved from 270"]);
    assert.deepEqual(changes(world, "TargetDown"), ["firing from 310"]);
    // The next owner finds nothing left to settle.
    const count = world.sent.length;
    world.scripts.set("up == 0", () => []);
    await world.until(1900);
    world.kill("a");
    world.sent.length = count;
    await world.start("a");
    await world.until(2000);
    assert.ok(world.sent.slice(count).every(({ labels }) => labels[0]?.value === "Watchdog"));
  });
}

test("an alert that started on a full disk goes on if it was true", async () => {
  const world = await fullDisk(RULES, 400, true);
  await world.until(700);
  assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
  assert.deepEqual(changes(world, "TargetDown"), ["firing from 310", "resolved from 310"]);
});

test("the alert of a target that recovered on a full disk ends with the backlog, and is not stored as firing", async () => {
  const world = await fullDisk(RULES, 400);
  const now = () => secondOf(world.clock.nowMs());
  world.scripts.set("up == 0", (at) => (at < (now() < 420 ? 390 : 150) ? ONE : []));
  await world.until(700);
  assert.deepEqual(changes(world, "TargetDown"), ["firing from 310", "resolved from 310"]);
  assert.deepEqual(world.samples('ALERTS{alertname="TargetDown", alertstate="firing"}'), []);
});

test("an alert that reads no samples also ends on a full disk, once", async () => {
  const world = await fullDisk([{ alert: "A", expr: "vector(time()) < 200" }], 400);
  await world.until(205);
  assert.deepEqual(changes(world, "A"), ["firing from 10", "resolved from 10"]);
  await world.until(600);
  assert.deepEqual(changes(world, "A"), ["firing from 10", "resolved from 10"]);
});

test("an alert ends while only the ruler's writes fail", async () => {
  const world = new World();
  world.scripts.set("up", (at) => (at < 200 ? ONE : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up" }], { query_offset: "10s" });
  for (let second = 5; second <= 220; second += 5) {
    await world.until(second);
    world.storePush();
    if (second === 95) world.unwritable.add("a");
  }
  assert.deepEqual(changes(world, "A"), ["firing from 10", "resolved from 10"]);
});

test("a rule that is added on a full disk fires", async () => {
  const world = await fullDisk(RULES.slice(2), 600);
  await world.until(150);
  await world.put(RULES);
  await world.until(280);
  assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
});

test("alerts outlast a disk that stays full for longer than the outage tolerance [slow]", async () => {
  const world = await fullDisk(RULES, 4200, true);
  await world.until(4500);
  assert.deepEqual(changes(world, "SenderSilent"), ["firing from 270"]);
  assert.deepEqual(changes(world, "Watchdog"), ["firing from 10"]);
  const sent = world.sent.filter(({ labels }) => labelValue(labels, "alertname") === "Watchdog");
  assert.ok(sent.every((one, at) => secondOf(one.endsAtMs) > (sent[at + 1]?.second ?? 4500)));
});

test("the README's SenderSilent reaches Alertmanager from a process whose disk is full [slow]", async () => {
  const disk = new MemoryFileSystem();
  const { server, clock, call, data, posts, evaluate, stop } = await start(
    ["-ruler.alertmanager-url=http://alertmanager.test"],
    disk,
  );
  const send = () =>
    during(clock, push(server, "t", clock.nowMs(), [namedSeries("up", {}, [[clock.nowMs(), 1]])]));
  await send();
  const readme = readFileSync(join(import.meta.dirname, "../../README.md"), "utf8");
  const group = parse(/<<'EOF'\n(.*?)^EOF/ms.exec(readme)?.[1] ?? "");
  const rules = [{ record: "r", expr: "sum(up)" }, ...group.rules];
  await call("POST", "/prometheus/config/v1/rules/ns", { name: "g", interval: "10s", rules });
  for (let second = 1; second <= 270; second++) {
    if (second === 35) disk.capacityBytes = disk.usedBytes;
    if (second % 5 === 0) await send();
    await (second < 35 ? evaluate(1000) : clock.advance(1000));
    // The rules' queries run in a real thread, and so does this one.
    await data("query?query=up");
  }
  const names = posts.flatMap(({ body }) => body.match(/(?<="alertname":")\w+/g) ?? []);
  assert.deepEqual(new Set(names), new Set(["Watchdog", "SenderSilent"]));
  disk.capacityBytes = Infinity;
  await stop();
});
