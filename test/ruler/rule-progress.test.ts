/** A group changes owner while storage fails one of its rules. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const GROUP = { interval: "30s", query_offset: "1m" };

async function withFailingRule(kind: string, recoversAt: number): Promise<World> {
  const world = new World();
  world.dropsOutOfOrder = true;
  world.scripts.set("x", (at) => [sample({}, at)]);
  world.scripts.set("short", (at) => (at >= 900 && at < 990 ? [sample({})] : []));
  world.scripts.set("long", (at) => {
    const now = secondOf(world.clock.nowMs());
    if (now > 100 && now < recoversAt) throw UNAVAILABLE;
    return [sample({}, at)];
  });
  await world.start("p0");
  const rules = [
    { [kind]: "l", expr: "long" },
    { record: "r", expr: "x" },
    { alert: "Short", expr: "short" },
  ];
  await world.put(rules, GROUP);
  return world;
}

async function handOver(world: World, second: number, from: number, how: string): Promise<void> {
  await world.until(second);
  if (how === "kill") world.kill(`p${from}`);
  await world.start(`p${from + 1}`);
  if (how === "stop") return await world.stop(`p${from}`);
  await world.until(second + 12);
  world.live.delete(`p${from}`);
}

function assertWhole(world: World, series: string): void {
  const times = world.samples(series).map(([at]) => at);
  assert.deepEqual(
    times,
    times.map((_, at) => times[0]! + 30 * at),
  );
  assert.ok(
    times.at(-1)! >= secondOf(world.clock.nowMs()) - 90,
    `${series} ends at ${times.at(-1)}`,
  );
}

for (const kind of ["record", "alert"]) {
  for (const how of ["stop", "kill"]) {
    test(`the rules beside a failing ${kind} go on after each ${how}`, async () => {
      const world = await withFailingRule(kind, Infinity);
      await world.until(900);
      const before = world.queries.length;
      for (const at of [0, 1, 2]) await handOver(world, 905 + 60 * at, at, how);
      await world.until(1085);
      assertWhole(world, "r");
      const [first] = world.sent.filter(({ labels }) => labels[0]?.value === "Short");
      assert.ok(first && !first.isResolved && first.second - secondOf(first.startsAtMs) < 20);
      const repeated = world.queries
        .slice(before)
        .filter((one) => one.query === "x" && one.second < 780);
      assert.deepEqual(repeated, []);
    });
  }
}

test("the next owner makes up what the failing rule owes", async () => {
  const world = await withFailingRule("record", 330);
  for (const at of [0, 1]) await handOver(world, 245 + 60 * at, at, "kill");
  await world.until(600);
  for (const series of ["l", "r"]) assertWhole(world, series);
});

test("after a downtime, a rule that was ahead waits for senders", async () => {
  const world = await withFailingRule("record", Infinity);
  await world.until(305);
  await world.stop("p0");
  const count = world.samples("r").length;
  await world.until(605);
  await world.start("p1");
  await world.until(650);
  assert.equal(world.samples("r").length, count);
  await world.until(750);
  assertWhole(world, "r");
});

for (const [how, recoversAt] of [
  ["still fails", Infinity],
  ["can read again", 860],
] as const)
  test(`a takeover in a write outage repeats a healthy rule only from its start, if the other ${how}`, async () => {
    const world = await withFailingRule("record", recoversAt);
    await world.until(845);
    world.writeFault = UNAVAILABLE;
    await handOver(world, 905, 0, "kill");
    world.writeFault = undefined;
    await world.until(1085);
    assertWhole(world, "r");
    const repeated = world.queries.filter((one) => one.by === "p1" && one.query === "x");
    assert.ok(repeated.length > 0 && repeated.every(({ second }) => second >= 780));
  });

for (const [what, start, recovery, outages] of [
  ["in a write outage", 1252, 100, ["writes"]],
  ["before two losses of quorum", 736, -20, ["quorum", "quorum"]],
  ["before two outages that the ring does not show", 736, -20, ["reads", "reads"]],
] as const) {
  test(`a reader waits with its input for senders, if a rule beside that recovers ${what} [slow]`, async () => {
    const world = new World();
    world.dropsOutOfOrder = true;
    const now = () => secondOf(world.clock.nowMs());
    let isUnreadable = false;
    const script = (query: string, isPresent: (at: number) => boolean) =>
      world.scripts.set(query, async (at) => {
        await new Promise<void>((done) => world.clock.after(5, done));
        if (isUnreadable || (query === "long" && now() > 100 && now() < start + recovery))
          throw UNAVAILABLE;
        return isPresent(at) ? [sample({})] : [];
      });
    const isRecorded = (at: number) =>
      world.samples("h").some(([one]) => one <= at && at - one < 300);
    for (const query of ["x", "long"]) script(query, () => true);
    script("h", isRecorded);
    script("absent(h)", (at) => at > 150 && !isRecorded(at));
    await world.start("p0");
    const group = { ...GROUP, align_evaluation_time_on_interval: false };
    await world.put(
      [
        { record: "l", expr: "long" },
        { record: "h", expr: "x" },
        { alert: "Always", expr: "h" },
      ],
      group,
    );
    await world.put(
      [
        { alert: "Absent", expr: "absent(h)" },
        { record: "o", expr: "h" },
      ],
      { ...group, name: "o" },
    );
    await world.until(start);
    for (const [at, kind] of outages.entries()) {
      [isUnreadable, world.writeFault] = [kind !== "writes", UNAVAILABLE];
      world.hasQuorum = kind !== "quorum";
      world.clock.after(200_000, () => {
        [isUnreadable, world.writeFault, world.hasQuorum] = [false, undefined, true];
      });
      await world.until(now() + 190);
      if (at > 0) continue;
      world.kill("p0");
      await world.until(now() + 12);
      world.live.delete("p0");
      await world.start("p1");
      await world.until(now() + 3);
    }
    await world.until(now() + 600);
    assert.deepEqual([...new Set(world.sent.map(({ labels }) => labels[0]?.value))], ["Always"]);
    assert.equal(world.samples("o").filter(([, value]) => value === "stale").length, 0);
  });
}

test("an alert that is added between two owners does not start from the failing rule's progress", async () => {
  const world = await withFailingRule("alert", Infinity);
  await world.until(905);
  await world.stop("p0");
  const added = { alert: "New", expr: "x", for: "5m" };
  await world.put([{ alert: "l", expr: "long" }, { record: "r", expr: "x" }, added], GROUP);
  await world.start("p1");
  await world.until(1300);
  const first = world.sent.find(({ labels }) => labels[0]?.value === "New");
  assert.equal(secondOf(first?.startsAtMs ?? 0), 1230);
});

test("an input that keeps failing and waiting for senders delays its reader only once", async () => {
  const world = new World();
  world.scripts.set("long", () => {
    const now = secondOf(world.clock.nowMs());
    if (now > 200 && (now - 200) % 70 < 60) throw UNAVAILABLE;
    return [sample({})];
  });
  world.scripts.set("l or x", (at) => [sample({ k: String(Math.floor(at / 300)) })]);
  await world.start("p0");
  const group = { ...GROUP, align_evaluation_time_on_interval: false };
  await world.put([{ record: "l", expr: "long" }], group);
  await world.put([{ alert: "R", expr: "l or x" }], { ...group, name: "o" });
  await world.until(1800);
  for (const k of [2, 3, 4, 5]) {
    const first = world.sent.find(({ labels }) => labels[1]?.value === String(k));
    assert.ok(first && !first.isResolved && first.second <= 300 * k + 90, `alert ${k}`);
  }
});
