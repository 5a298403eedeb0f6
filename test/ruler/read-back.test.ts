/** A query for recorded series that fails leads to a warning, and never to a stale marker. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { everyTen, START_MS, sample, secondOf, World } from "./fixture.ts";

const OVER_LIMIT = new OpError("execution", "too many series");
const BY_NAME = '{__name__="r"}';

const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);

async function warningsOf(world: World): Promise<string> {
  return (await world.status()).flatMap(({ rules }) => rules[0]?.warnings ?? []).join();
}

/** `r{i="a"}` is recorded up to second 100, and progress stored up to 70 at most. */
async function killedAt100(): Promise<World> {
  const world = new World();
  world.overwrites = true;
  world.scripts.set("up", () => [sample({ i: "a" })]);
  await world.put([{ record: "r", expr: "up" }]);
  await world.start("a");
  await world.until(75);
  let isDown = true;
  world.failState(() => isDown);
  await world.until(100);
  world.kill("a");
  await world.until(105);
  isDown = false;
  return world;
}

test("a relabelled rule warns while series that it could not read may overlap its own", async () => {
  const world = await killedAt100();
  world.scripts.set(BY_NAME, () => Promise.reject(OVER_LIMIT));
  await world.put([{ record: "r", expr: "up", labels: { env: "x" } }]);
  await world.start("a");
  for (const second of [106, 395]) {
    await world.until(second);
    assert.match(await warningsOf(world), /could not be read back.*too many series/);
  }
  await world.until(410);
  assert.equal(await warningsOf(world), "");
  assert.deepEqual(world.samples('r{i="a"}'), ones(10, 100));
  assert.deepEqual(world.samples('r{env="x", i="a"}').slice(-32), ones(100, 410));
});

for (const [which, labels] of [
  ["its labels", {}],
  ["its name", { env: "x" }],
] as const) {
  test(`old series end after their last sample if one query by ${which} fails`, async () => {
    const world = await killedAt100();
    world.scripts.set("edited", () => [sample({ i: "b" })]);
    world.scripts.set(BY_NAME, (at) => {
      if (at === 90) throw OVER_LIMIT;
      return at <= 100 ? [sample({ __name__: "r", i: "a" })] : [];
    });
    await world.put([{ record: "r", expr: "edited", labels }]);
    await world.start("a");
    await world.until(150);
    assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, "stale"]]);
    assert.match(await warningsOf(world), /could not be read back/);
  });
}

for (const which of ["later", "earlier"]) {
  test(`another writer's series get no marker if the query for ${which} samples fails`, async () => {
    const world = new World();
    world.overwrites = true;
    world.scripts.set("up", (at) => (at >= 30 ? [sample({})] : []));
    await world.put([{ record: "r", expr: "up" }], { query_offset: "1m" });
    await world.start("a");
    await world.until(85);
    await world.stop("a");
    await world.until(125);
    const last = which === "later" ? 120 : 60;
    world.push({ __name__: "r", site: "x" }, everyTen(10, last));
    world.scripts.set(BY_NAME, (at) => {
      if (which === "later" ? at > 120 : at === 20) throw OVER_LIMIT;
      const own = world.written.get("r")?.has(at) === true ? [sample({ __name__: "r" })] : [];
      return at <= last ? [...own, sample({ __name__: "r", site: "x" })] : own;
    });
    await world.start("a");
    await world.until(180);
    assert.deepEqual(world.samples('r{site="x"}'), ones(10, last));
    assert.deepEqual(world.samples("r"), ones(30, 120));
    assert.match(await warningsOf(world), /could not be read back/);
  });
}

test("a rule warns if it cannot learn which series the last owner had", async () => {
  const world = await killedAt100();
  world.scripts.set("up", (at) => (at <= 60 ? Promise.reject(OVER_LIMIT) : [sample({ i: "a" })]));
  await world.start("a");
  await world.until(150);
  assert.deepEqual(world.samples('r{i="a"}'), ones(10, 150));
  assert.match(await warningsOf(world), /could not be read back/);
});

/** Storage warns that the results of queries with this beginning may lack samples. */
function doubt(world: World, beginning: string, untilSecond = Infinity): void {
  world.isIncomplete = () =>
    secondOf(world.clock.nowMs()) < untilSecond &&
    world.queries.at(-1)?.query.startsWith(beginning) === true;
}

test("a read-back that may lack samples leads to no marker before the last sample", async () => {
  const world = await killedAt100();
  world.scripts.set("edited", () => [sample({ i: "b" })]);
  world.scripts.set(BY_NAME, (at) =>
    at <= 100 && at !== 90 ? [sample({ __name__: "r", i: "a" })] : [],
  );
  world.isIncomplete = () =>
    world.queries.at(-1)?.query === BY_NAME && world.queries.at(-1)?.second === 90;
  await world.put([{ record: "r", expr: "edited" }]);
  await world.start("a");
  await world.until(150);
  assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, "stale"]]);
  assert.match(await warningsOf(world), /could not be read back.*samples may be missing/);
});

test("the samples of a read-back that may lack others are kept", async () => {
  const world = await killedAt100();
  world.scripts.set("edited", () => [sample({ i: "a" }, 2)]);
  doubt(world, BY_NAME);
  await world.put([{ record: "r", expr: "edited" }]);
  await world.start("a");
  await world.until(110);
  assert.deepEqual(world.samples('r{i="a"}'), [...ones(10, 100), [110, 2]]);
});

for (const [untilSecond, isHidden] of [
  [5, true],
  [Infinity, false],
] as const) {
  test(`an alert keeps its start if ALERTS_FOR_STATE may lack samples until ${untilSecond}`, async () => {
    const world = new World();
    world.scripts.set("up", () => [sample({})]);
    world.scripts.set('ALERTS_FOR_STATE{alertname="A"}', () =>
      isHidden && world.isIncomplete() ? [] : [sample({ alertname: "A" }, START_MS / 1000 - 600)],
    );
    doubt(world, "ALERTS_FOR_STATE", 10 + untilSecond);
    await world.put([{ alert: "A", expr: "up" }]);
    await world.start("a");
    await world.until(120);
    const starts = new Set(world.sent.map(({ startsAtMs }) => secondOf(startsAtMs)));
    assert.deepEqual(starts, new Set([-600]));
  });
}
