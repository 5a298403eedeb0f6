/** A rule that is behind its group, together with failovers, its readers and warnings of storage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MERGED_WARNING, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const EVERY_MINUTE = { interval: "1m" };

/** Of each notification: when it was sent, and when its alert started. */
const sentOf = (world: World) =>
  world.sent.map(({ second, startsAtMs }) => [second, secondOf(startsAtMs)] as const);

/** Fails while the clock is between the two seconds. */
function failing(world: World, from: number, to: number) {
  return (second: number) => {
    const now = secondOf(world.clock.nowMs());
    if (now > from && now <= to) throw UNAVAILABLE;
    return [sample({}, second)];
  };
}

async function handOver(world: World, atSecond: number): Promise<void> {
  await world.until(atSecond);
  await world.stop("a");
  await world.start("b");
}

test("the next owner does not repeat an alert that ended while another rule was behind [slow]", async () => {
  const world = new World();
  world.scripts.set("far", failing(world, 30, Infinity));
  world.scripts.set("brief", (second) => (second === 120 ? [sample({})] : []));
  await world.start("a");
  const rules = [
    { record: "flaky", expr: "far" },
    { alert: "A", expr: "brief" },
  ];
  await world.put(rules, EVERY_MINUTE);
  await handOver(world, 1230);
  await world.until(1400);
  assert.equal(sentOf(world)[0]?.[1], 120);
  assert.deepEqual(
    sentOf(world).filter(([second]) => second >= 1230),
    [],
  );
});

test("the next owner makes up an alerting rule that was behind the others [slow]", async () => {
  const world = new World();
  world.scripts.set("up", (second) => [sample({}), ...(second >= 420 ? [sample({ n: "2" })] : [])]);
  world.scripts.set("far", failing(world, 30, 440));
  await world.start("a");
  const rules = [
    { alert: "Pending", expr: "up", for: "1h" },
    { alert: "A", expr: "far", for: "5m" },
  ];
  await world.put(rules, EVERY_MINUTE);
  await handOver(world, 430);
  await world.until(700);
  assert.equal(sentOf(world)[0]?.[1], 360);
});

test("a rule waits for every earlier rule that its selectors may match, and for no other [slow]", async () => {
  const world = new World();
  const byPattern = 'sum({__name__=~"job:.+"})';
  const otherKind = 'job:flaky{kind="b"} or up{from="job:flaky"}';
  world.scripts.set("far", failing(world, 30, 200));
  world.scripts.set(otherKind, () => [sample({})]);
  world.scripts.set(byPattern, (second) =>
    world.written.get('job:flaky{kind="a"}')?.has(second) ? [sample({}, second)] : [],
  );
  await world.start("a");
  const rules = [
    { record: "job:flaky", expr: "far", labels: { kind: "a" } },
    { record: "total", expr: byPattern },
    { record: "other", expr: otherKind },
  ];
  await world.put(rules, EVERY_MINUTE);
  await world.until(190);
  const inTime = world.samples("other").length;
  await world.until(300);
  assert.deepEqual(world.samples("total"), world.samples('job:flaky{kind="a"}'));
  assert.equal(inTime, 3);
});

test("a lasting warning delays a chain of rules only once", async () => {
  const world = new World();
  world.isIncomplete = () => true;
  for (const query of ["up", "first", "second"]) world.scripts.set(query, () => [sample({})]);
  await world.start("a");
  const rules = [
    { record: "first", expr: "up" },
    { record: "second", expr: "first" },
    { alert: "A", expr: "second" },
  ];
  await world.put(rules, EVERY_MINUTE);
  await world.until(230);
  assert.equal(sentOf(world)[0]?.[1], 60);
});

test("a warning that describes the stored data delays no rule", async () => {
  const world = new World();
  world.isIncomplete = () => true;
  world.warning = MERGED_WARNING;
  world.scripts.set("up", () => [sample({})]);
  await world.start("a");
  await world.put([{ alert: "A", expr: "up" }]);
  await world.until(10);
  assert.deepEqual(sentOf(world), [[10, 10]]);
});

/** The group "slow" records `r`, at half a second a query. The group "g" reads it, with the lookback. */
async function withTwoGroups(isDown: (now: number) => boolean): Promise<World> {
  const world = new World();
  const check = (): void => {
    if (isDown(secondOf(world.clock.nowMs()))) throw UNAVAILABLE;
  };
  world.scripts.set("up", async () => {
    check();
    await new Promise<void>((resolve) => world.clock.after(500, resolve));
    return [sample({})];
  });
  world.scripts.set("r", (second) => {
    check();
    const isSeen = world.samples("r").some(([at]) => at <= second && at > second - 300);
    return isSeen ? [sample({})] : [];
  });
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }], { ...EVERY_MINUTE, name: "slow" });
  const readers = [
    { record: "total", expr: "r" },
    { alert: "A", expr: "r" },
  ];
  await world.put(readers, EVERY_MINUTE);
  return world;
}

for (const outage of ["the ruler", "storage"]) {
  test(`after an outage of ${outage}, a group does not overtake another that it reads [slow]`, async () => {
    const world = await withTwoGroups((now) => outage === "storage" && now > 150 && now <= 750);
    await world.until(150);
    if (outage === "the ruler") await world.stop("a");
    await world.until(750);
    if (outage === "the ruler") await world.start("b");
    await world.until(910);
    assert.deepEqual(new Set(sentOf(world).map(([, start]) => start)), new Set([120]));
    assert.deepEqual(world.samples("total"), world.samples("r").slice(1));
  });
}

test("a rule that is late does not wait long for another group that keeps failing [slow]", async () => {
  const world = new World();
  world.scripts.set("far", failing(world, 30, Infinity));
  world.scripts.set("first", () => [sample({})]);
  world.scripts.set("second or up", failing(world, 30, 250));
  await world.start("a");
  const inputs = [
    { record: "first", expr: "far" },
    { record: "second", expr: "first" },
  ];
  await world.put(inputs, { ...EVERY_MINUTE, name: "inputs" });
  await world.put([{ record: "total", expr: "second or up" }], EVERY_MINUTE);
  await world.until(480);
  assert.deepEqual(
    world.samples("total").map(([second]) => second / 60),
    [1, 2, 3, 4, 5, 6, 7, 8],
  );
});

for (const outage of ["the ruler", "storage"]) {
  test(`after an outage of ${outage} beyond the catch-up, a gap in recorded series ends no alert [slow]`, async () => {
    const world = new World();
    const options = { maxCatchUpMs: 300_000 };
    const check = outage === "storage" ? failing(world, 150, 750) : () => undefined;
    // The first minutes after the gap are too few for the range.
    world.scripts.set("rate(r[5m])", (second) => {
      check(second);
      return second > 400 && second <= 720 ? [] : [sample({})];
    });
    await world.start("a", options);
    await world.put([{ alert: "A", expr: "rate(r[5m])" }], EVERY_MINUTE);
    await world.until(150);
    if (outage === "the ruler") await world.stop("a");
    await world.until(750);
    if (outage === "the ruler") await world.start("b", options);
    await world.until(910);
    assert.deepEqual(new Set(sentOf(world).map(([, start]) => start)), new Set([60]));
  });
}
