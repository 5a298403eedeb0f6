/** A reader with a range selector waits for an input that is held up, but no longer than that lasts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { ownersOf } from "../../src/ruler/ruler-ring.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const ALERT = "rate(r[2m]) > 0";
const COUNT = "count_over_time(r[2m])";
const EVERY_MINUTE = { interval: "1m", align_evaluation_time_on_interval: false };

/** "input" records `r` and "g" reads it, on two rulers. The alert's condition ends at second 1200. */
async function started(options: { skewMs?: number; siblingMs?: number } = {}) {
  const { skewMs = 0, siblingMs = 0 } = options;
  const world = new World();
  const storage = { isDown: false };
  world.scripts.set("up", () => (storage.isDown ? Promise.reject(UNAVAILABLE) : [sample({})]));
  world.scripts.set(
    "slow",
    () => new Promise((done) => world.clock.after(siblingMs, () => done([]))),
  );
  world.scripts.set(ALERT, (at) => (at < 1200 ? [sample({})] : []));
  world.scripts.set(COUNT, (at) => [
    sample({}, world.samples("r").filter(([second]) => second <= at && second > at - 120).length),
  ]);
  const { ruler } = await world.start("first");
  await world.put(
    [
      { record: "r", expr: "up" },
      { record: "s", expr: "slow" },
    ],
    { ...EVERY_MINUTE, name: "input" },
  );
  await world.put(
    [
      { record: "q", expr: COUNT },
      { alert: "A", expr: ALERT },
      { record: "z", expr: "last" },
    ],
    EVERY_MINUTE,
  );
  const ownerOf = ownersOf("a b c d e f g h".split(" "), "t", 0);
  const owners = new Map(ruler.storedGroups.map(({ name, id }) => [name, ownerOf(id) ?? ""]));
  assert.equal(new Set(owners.values()).size, 2);
  await world.stop("first");
  for (const [name, id] of owners) await world.start(id, { skewMs: name === "input" ? skewMs : 0 });
  const fail = async (from: number, to: number): Promise<void> => {
    await world.until(from);
    storage.isDown = true;
    await world.until(to);
    storage.isDown = false;
  };
  return { world, owners, fail };
}

async function assertResolvesOnTime(world: World): Promise<void> {
  await world.until(1265);
  const resolved = world.sent.filter(({ endsAtMs, second }) => secondOf(endsAtMs) <= second);
  assert.deepEqual(
    resolved.map(({ second }) => second >= 1200),
    [true],
  );
}

test("a reader that has given up on an input of another ruler waits for it again once it has recovered", async () => {
  const { world, fail } = await started();
  await fail(310, 510);
  await assertResolvesOnTime(world);
  await fail(1300, 1400);
  await world.until(1620);
  const later = world.samples("q").filter(([second]) => second > 1200 && second < 1560);
  assert.deepEqual(
    later.map(([, count]) => count),
    [2, 2, 2, 2, 2, 2],
  );
});

test("a reader waits for an input whose ruler resumes after a pause", async () => {
  const { world, owners } = await started();
  await world.until(310);
  const resume = world.pause(owners.get("input") ?? "");
  await world.until(400);
  resume();
  await world.until(600);
  const later = world.samples("q").filter(([second]) => second > 200);
  assert.deepEqual([...new Set(later.map(([, count]) => count))], [2]);
});

test("a rule that waits for one that storage fails holds no later rule that it reads", async () => {
  const world = new World();
  world.scripts.set("old", () => Promise.reject(UNAVAILABLE));
  world.scripts.set("down", (at) => (at >= 200 ? [sample({})] : []));
  await world.start("a");
  await world.put([
    { record: "slo", expr: "old" },
    { alert: "Burn", expr: 'slo unless on() ALERTS{alertname="Down"}' },
    { alert: "Down", expr: "down" },
  ]);
  await world.until(205);
  assert.deepEqual(
    world.sent.map(({ second }) => second),
    [200],
  );
});

for (const expr of ["count_over_time(r[5m])", "count_over_time(sum(r)[5m:1m])"]) {
  test(`${expr} gets every sample of an input that is held up`, async () => {
    const { world, fail } = await started();
    world.scripts.set(expr, (at) => [
      sample({}, world.samples("r").filter(([second]) => second <= at && second > at - 300).length),
    ]);
    await world.put([{ record: "long", expr }], EVERY_MINUTE);
    await fail(400, 490);
    await world.until(700);
    const later = world.samples("long").filter(([second]) => second > 360);
    assert.deepEqual([...new Set(later.map(([, count]) => count))], [5]);
  });
}

test("an input that is always slow holds no alert", async () => {
  await assertResolvesOnTime((await started({ siblingMs: 70_000 })).world);
});

test("an input whose ruler's clock is behind holds no alert", async () => {
  await assertResolvesOnTime((await started({ skewMs: -100_000 })).world);
});

test("the check of an input on another ruler keeps the order of a group's rules [slow]", async () => {
  const { world } = await started();
  await world.until(600);
  const order = world.queries
    .filter(({ query }) => query === COUNT || query === ALERT || query === "last")
    .map(({ query }) => query);
  assert.deepEqual(order, Array.from({ length: 10 }, () => [COUNT, ALERT, "last"]).flat());
});

test("nor does it keep alive the alerts of a rule that fails by itself", async () => {
  const { world } = await started();
  await world.until(300);
  world.scripts.set(ALERT, () =>
    Promise.reject(new OpError("execution", "found duplicate series")),
  );
  await world.until(900);
  assert.ok(world.sent.length > 0);
  assert.deepEqual(
    world.sent.filter(({ second }) => second > 300),
    [],
  );
});

test("the check of an input on another ruler shows no error", async () => {
  const { world } = await started();
  await world.until(300);
  for (let step = 0; step < 300; step++) {
    await world.clock.advance(200);
    const rules = (await world.status()).flatMap((group) => group.rules);
    assert.deepEqual(
      rules.filter(({ health }) => health !== "ok"),
      [],
    );
  }
});
