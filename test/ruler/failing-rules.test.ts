/** Rules that keep failing or are slow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { everyTen, sample, UNAVAILABLE, World } from "./fixture.ts";

for (const event of ["a restart", "a failure of storage"]) {
  test(`${event} does not revive the expired alert of a rule that still fails`, async () => {
    const world = new World();
    world.scripts.set("up", (at) => {
      if (event !== "a restart" && at === 600) throw UNAVAILABLE;
      if (at >= 40 && at < 700) throw new OpError("execution", "many-to-many matching");
      return [sample({})];
    });
    await world.start("a");
    await world.put([{ alert: "A", expr: "up" }]);
    await world.until(605);
    if (event === "a restart") {
      await world.stop("a");
      await world.start("a");
    }
    await world.until(690);
    assert.deepEqual(
      world.sent.map(({ second }) => second),
      [10],
    );
    await world.until(900);
    assert.ok(world.sent.length > 1, "it is sent again once the rule succeeds");
  });
}

test("an alert stays alive through an outage that begins with a timeout", async () => {
  const world = new World();
  world.scripts.set("up", (at) => {
    if (at < 100) return [sample({})];
    throw world.queries.filter(({ second }) => second >= 100).length === 1
      ? new OpError("timeout", "query timed out")
      : UNAVAILABLE;
  });
  await world.start("a");
  await world.put([{ alert: "A", expr: "up" }]);
  await world.until(600);
  assert.ok((world.sent.at(-1)?.endsAtMs ?? 0) > world.clock.nowMs());
});

test("a tenant's slow rule does not hold up its others while another tenant has all places", async () => {
  const world = new World();
  const taking = (ms: number) => () =>
    new Promise<[]>((done) => world.clock.after(ms, () => done([])));
  world.scripts.set("hog", taking(110_000));
  world.scripts.set("slow", taking(20_000));
  world.scripts.set("up", () => [sample({})]);
  await world.start("a", { maxConcurrent: 8 });
  for (const name of "abcdefgh") await world.put([{ record: "h", expr: "hog" }], { name });
  await world.put([{ record: "s", expr: "slow" }], { name: "slow" }, "u");
  await world.put([{ record: "r", expr: "up" }], {}, "u");
  await world.until(305);
  assert.deepEqual(
    world.samples("r").map(([second]) => second),
    everyTen(10, 300),
  );
});
