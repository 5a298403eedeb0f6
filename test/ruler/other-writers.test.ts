/** Senders may write series with a rule's name, as a Prometheus with the same rules does. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, World } from "./fixture.ts";

for (const [schedule, shift] of [
  ["other times", 3],
  ["the same times", 0],
] as const) {
  test(`a downtime is made up without the state, beside a sender with ${schedule}`, async () => {
    const world = new World();
    world.scripts.set("up", () => [sample({})]);
    await world.put([{ record: "r", expr: "up" }]);
    await world.start("a");
    await world.until(55);
    await world.stop("a");
    await world.until(305);
    world.push({ __name__: "r", site: "x" }, everyTen(10 + shift, 300 + shift));
    world.failState(() => true);
    await world.start("a");
    await world.until(500);
    assert.deepEqual(
      world.samples("r").map(([second]) => second),
      everyTen(10, 500),
    );
  });
}

test("unstored alerts are found beside a sender's ALERTS_FOR_STATE", async () => {
  const world = new World();
  world.readsForState = true;
  world.scripts.set("up", (at) => (at >= 100 ? [sample({})] : []));
  await world.put([{ alert: "A", expr: "up" }]);
  await world.start("a");
  await world.until(55);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(205);
  world.kill("a");
  await world.until(300);
  isDown = false;
  world.push({ __name__: "ALERTS_FOR_STATE", alertname: "A", site: "x" }, everyTen(103, 293));
  await world.start("a");
  await world.until(305);
  const sent = world.sent.filter(({ second }) => second >= 300);
  assert.deepEqual(new Set(sent.map(({ startsAtMs }) => secondOf(startsAtMs))), new Set([100]));
});

test("a sender's series are not taken for those of the rule before an edit", async () => {
  const world = new World();
  world.overwrites = true;
  world.scripts.set("up", (at) => (at >= 40 ? [sample({})] : []));
  await world.put([{ record: "r", expr: "up" }], { query_offset: "1m" });
  await world.start("a");
  await world.until(85);
  await world.stop("a");
  await world.until(125);
  world.push({ __name__: "r", site: "x" }, everyTen(10, 120));
  await world.start("a");
  await world.until(180);
  const ones = (from: number) => everyTen(from, 120).map((second) => [second, 1]);
  assert.deepEqual(world.samples("r"), ones(40));
  assert.deepEqual(world.samples('r{site="x"}'), ones(10));
});
