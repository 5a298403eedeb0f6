/** What a new owner takes from the series that the last one has written. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

/** A ruler records 1 up to second 100, and ends without storing all of its progress. */
async function repeated(how: "killed" | "unstored" | "unreadable"): Promise<World> {
  const world = new World();
  world.overwrites = true;
  world.scripts.set("before", () => [sample({ i: "a" }), sample({ i: "b" })]);
  await world.put([{ record: "r", expr: "before" }]);
  await world.start("a");
  await world.until(25);
  let isDown = how === "unstored";
  world.failState(() => isDown);
  await world.until(100);
  world.kill("a");
  await world.until(105);
  isDown = how === "unreadable";
  return world;
}

for (const how of ["killed", "unstored", "unreadable"] as const) {
  test(`an edited rule leaves the samples of the last owner as they are: ${how}`, async () => {
    const world = await repeated(how);
    world.scripts.set("after", (at) =>
      (at < 100 ? ["a", "b"] : ["a"]).map((i) => sample({ i }, 2)),
    );
    await world.put([{ record: "r", expr: "after" }]);
    await world.start("a");
    await world.until(150);
    const before = everyTen(10, 100).map((second) => [second, 1]);
    const after = everyTen(110, 150).map((second) => [second, 2]);
    assert.deepEqual(world.samples('r{i="a"}'), [...before, ...after]);
    assert.deepEqual(world.samples('r{i="b"}'), [...before, [110, "stale"]]);
  });
}

test("a series that the last owner has not written is made up", async () => {
  const world = await repeated("unstored");
  world.written.get('r{i="b"}')?.delete(100);
  await world.start("a");
  await world.until(150);
  assert.deepEqual(
    world.samples('r{i="b"}').map(([second]) => second),
    everyTen(10, 150),
  );
});

test("series are read back up to the first time that the last owner has not written", async () => {
  const world = await repeated("killed");
  await world.until(145);
  await world.start("a");
  await world.until(200);
  const reads = world.queries.filter(({ query }) => query === '{__name__="r"}');
  assert.equal(reads.at(-1)?.second, 110);
});

test("evaluations are made up if the series cannot be read back", async () => {
  const world = await repeated("killed");
  world.scripts.set('{__name__="r"}', () => Promise.reject(UNAVAILABLE));
  await world.until(145);
  await world.start("a");
  await world.until(150);
  assert.deepEqual(
    world.samples('r{i="a"}'),
    everyTen(10, 150).map((second) => [second, 1]),
  );
});

test("a rule continues from its own last sample, not that of another with its name", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.put([{ record: "r", expr: "up", labels: { g: "a" } }], { name: "a" });
  const late = { name: "b", query_offset: "2m" };
  await world.put([{ record: "r", expr: "up", labels: { g: "b" } }], late);
  await world.start("a");
  await world.until(205);
  await world.stop("a");
  await world.until(305);
  world.failState(() => true);
  await world.start("a");
  await world.until(400);
  assert.deepEqual(
    world.samples('r{g="b"}').map(([second]) => second),
    everyTen(-110, 280),
  );
});

/** Its alerts begin at second 100, after the bucket has failed. The next owner waits for senders. */
async function withUnstoredAlerts(): Promise<World> {
  const world = new World();
  world.readsForState = true;
  world.scripts.set("A", (at) => (at >= 100 ? [sample({ i: "x" })] : []));
  const rule = (severity: string) => ({
    alert: "A",
    expr: "A",
    labels: { severity, host: "{{ $labels.i }}" },
  });
  await world.put([rule("warning")], { name: "a" });
  await world.put([rule("critical")], { name: "b", query_offset: "30s" });
  await world.start("a");
  await world.until(55);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(205);
  world.kill("a");
  await world.until(300);
  isDown = false;
  await world.start("a");
  await world.until(305);
  return world;
}

test("unstored alerts are found beside those of another rule with their name", async () => {
  const { sent } = await withUnstoredAlerts();
  const starts = sent.filter(({ second }) => second >= 300).map((one) => secondOf(one.startsAtMs));
  assert.deepEqual(new Set(starts), new Set([100, 130]));
});

test("the API lists the unstored alerts that are sent", async () => {
  const world = await withUnstoredAlerts();
  const rules = (await world.status()).flatMap((group) => group.rules);
  assert.deepEqual(
    rules.map((one) => "state" in one && [one.state, one.alerts?.length]),
    [
      ["firing", 1],
      ["firing", 1],
    ],
  );
});
