/** Making up evaluations: long and short intervals, slow queries, and groups that read each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MERGED_WARNING, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const ONE = [sample({})];
const times = (world: World) => world.samples("r").map(([second]) => second);

test("a restart at the time of a group with a long interval loses no sample and no alert [slow]", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }], { interval: "3h" });
  await world.put([{ alert: "A", expr: "up" }], { interval: "3h", name: "alerts" });
  await world.put([{ record: "other", expr: "up" }], { interval: "5m", name: "other" });
  await world.until(16_795);
  await world.stop("a");
  await world.until(16_805);
  await world.start("a");
  await world.until(16_930);
  assert.deepEqual(times(world), [6000, 16_800]);
  assert.deepEqual([...new Set(world.sent.map((one) => secondOf(one.startsAtMs)))], [6000]);
});

test("nor does a restart while storage fails such a group [slow]", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }], { interval: "3h" });
  await world.until(16_795);
  world.writeFault = UNAVAILABLE;
  await world.until(16_850);
  await world.stop("a");
  world.writeFault = undefined;
  await world.start("a");
  await world.until(17_000);
  assert.deepEqual(times(world), [6000, 16_800]);
});

test("a bucket that hangs costs a group with a short interval no evaluation [slow]", async () => {
  const world = new World();
  world.scripts.set("up", () => ONE);
  await world.start("a");
  const rules = [
    { record: "r", expr: "up" },
    { alert: "A", expr: "up" },
  ];
  await world.put(rules, { interval: "2s" });
  const put = world.bucket.put.bind(world.bucket);
  world.bucket.put = () => new Promise(() => undefined);
  await world.until(200);
  world.bucket.put = put;
  await world.until(240);
  assert.equal(times(world).length, 120);
  world.kill("a");
  await world.start("a");
  await world.until(250);
  assert.deepEqual([...new Set(world.sent.map((one) => secondOf(one.startsAtMs)))], [2]);
});

test("an alert that ends in a backlog is sent as resolved, though it is pending again", async () => {
  const world = new World();
  world.failReads(400, 550);
  world.scripts.set("up", (at) => (at === 480 ? [] : ONE));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", for: "5m" }], { interval: "1m" });
  await world.until(700);
  const resolved = world.sent.filter((one) => secondOf(one.endsAtMs) <= one.second);
  assert.deepEqual(
    new Set(resolved.map((one) => `${secondOf(one.startsAtMs)}-${secondOf(one.endsAtMs)}`)),
    new Set(["360-480"]),
  );
});

test("a catch-up that takes over a minute skips to the present, and counts what it misses", async () => {
  const world = new World();
  world.scripts.set("up", () => new Promise((done) => world.clock.after(10_000, () => done(ONE))));
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }], { interval: "1m" });
  await world.until(150);
  world.kill("a");
  await world.until(750);
  const { ruler } = await world.start("a");
  await world.until(990);
  assert.deepEqual(times(world), [60, 120, 180, 240, 300, 360, 420, 480, 900, 960]);
  assert.equal(ruler.groups[0]?.counts.missed, 6);
});

for (const [when, failsAt, gap] of [
  ["before", 150, [120, 360]],
  ["in", 575, [580, 600]],
] as const) {
  test(`a new owner does not repeat a resolution from ${when} an outage of the bucket [slow]`, async () => {
    const world = new World();
    world.scripts.set("up", (at) => (at >= gap[0] && at < gap[1] ? [] : ONE));
    await world.start("a");
    await world.put([{ alert: "A", expr: "up" }]);
    await world.until(failsAt);
    const put = world.bucket.put.bind(world.bucket);
    world.bucket.put = () => Promise.reject(UNAVAILABLE);
    await world.until(612);
    world.bucket.put = put;
    world.kill("a");
    await world.start("a");
    await world.until(900);
    const later = world.sent.filter(({ second }) => second >= 612);
    assert.deepEqual(
      later.filter((one) => secondOf(one.endsAtMs) <= one.second),
      [],
    );
    assert.equal(secondOf(later.at(-1)?.startsAtMs ?? 0), gap[1]);
  });
}

test("a group with a long interval stores its alerts once the bucket has recovered [slow]", async () => {
  const world = new World();
  world.scripts.set("up", (at) => (at < 6000 ? ONE : []));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up" }], { interval: "1h" });
  await world.until(5990);
  const put = world.bucket.put.bind(world.bucket);
  world.bucket.put = () => Promise.reject(UNAVAILABLE);
  await world.until(6100);
  world.bucket.put = put;
  await world.until(6300);
  world.kill("a");
  await world.start("a");
  await world.until(6600);
  const firing = world.sent.filter((one) => secondOf(one.endsAtMs) > one.second);
  assert.deepEqual(
    firing.map(({ second }) => second),
    [2400],
  );
});

const EVERY_MINUTE = { interval: "1m" };

/** Of each notification: when it was sent, and when its alert started. */
const sentOf = (world: World) =>
  world.sent.map(({ second, startsAtMs }) => [second, secondOf(startsAtMs)] as const);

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
  world.isUnreadable = () => isDown(secondOf(world.clock.nowMs()));
  world.scripts.set("up", async () => {
    await new Promise<void>((resolve) => world.clock.after(500, resolve));
    return [sample({})];
  });
  world.scripts.set("r", (second) => {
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

for (const outage of ["the ruler", "storage"]) {
  test(`after an outage of ${outage} beyond the catch-up, a gap in recorded series ends no alert [slow]`, async () => {
    const world = new World();
    const options = { maxCatchUpMs: 300_000 };
    if (outage === "storage") world.failReads(150, 750);
    // The first minutes after the gap are too few for the range.
    world.scripts.set("rate(r[5m])", (second) => {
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

/** Another group copies the slow one's series. A third alerts if the copy is absent. */
async function assertCopied(
  interval: number,
  duration: number,
  { at, down, missed = 0 }: { at: number; down: number; missed?: number },
) {
  const world = new World();
  world.dropsOutOfOrder = world.readsForState = true;
  const has = (name: string, time: number) => {
    const last = world.samples(name).findLast(([second]) => second <= time);
    return last !== undefined && last[1] !== "stale" && time - last[0] < 300;
  };
  const script = (query: string, matches: (time: number) => boolean | Promise<boolean>) =>
    world.scripts.set(query, async (time) => {
      return (await matches(time)) ? ONE : [];
    });
  script(
    "slow",
    () => new Promise((done) => void world.clock.after(duration * 500, () => done(true))),
  );
  script("second", (time) => has("second", time));
  script("absent(copy)", (time) => time > 900 && !has("copy", time));
  const group = { interval: "30s", query_offset: "1m" };
  const slow = ["first", "second"].map((record) => ({ record, expr: "slow" }));
  await world.start("a");
  await world.put(slow, { ...group, interval: `${interval}s` });
  await world.put([{ record: "copy", expr: "second" }], { ...group, name: "copy" });
  await world.put([{ alert: "Absent", expr: "absent(copy)" }], { ...group, name: "alerts" });
  await world.until(at);
  world.kill("a");
  await world.until(at + down);
  world.live.delete("a");
  await world.start("b");
  await world.until(3000);
  const copies = world
    .samples("copy")
    .filter(([time, value]) => value === 1 && time >= 960 && time < 2400);
  assert.deepEqual([copies.length, world.sent], [48 - missed, []]);
}

test("a reader waits for an input whose last sample is at the edge of the lookback [slow]", () =>
  assertCopied(180, 70, { at: 1280, down: 12 }));

test("a slow group that skips after a downtime costs its readers samples, but starts no alert [slow]", () =>
  assertCopied(60, 45, { at: 1206, down: 150, missed: 1 }));
