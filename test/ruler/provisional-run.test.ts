/** What a provisional run has written and concluded stands when the state can be read again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { ALL, everyTen, START_MS, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const RECORD = { record: "r", expr: "up" };
const nowOf = (world: World): number => secondOf(world.clock.nowMs());

/** The starts and resolutions as they were sent, without repeats. */
function changesOf(world: World): string[] {
  return world.sent
    .map(({ startsAtMs, endsAtMs, second }) =>
      secondOf(endsAtMs) <= second ? `end ${secondOf(endsAtMs)}` : `start ${secondOf(startsAtMs)}`,
    )
    .filter((change, at, all) => change !== all[at - 1]);
}

/** A ruler stops at second 55, and starts again without its state. The query "up" takes `costMs`. */
async function restarted(
  alert: Record<string, string>,
  isActive: (at: number) => boolean,
  { startAt = 65, readableAt = 600, costMs = 0, maxCatchUpMs = 1_800_000, hasSeries = true },
): Promise<World> {
  const world = new World();
  world.scripts.set("up", async () => {
    if (costMs > 0) await new Promise<void>((done) => world.clock.after(costMs, done));
    return [sample({})];
  });
  world.scripts.set("A", (at) => (isActive(at) ? [sample({})] : []));
  if (hasSeries) world.scriptForState("A");
  await world.put([RECORD, { alert: "A", expr: "A", ...alert }]);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(startAt);
  world.failState(() => nowOf(world) < readableAt);
  await world.start("a", { maxCatchUpMs });
  return world;
}

test("edits do not apply to the times that it has evaluated", async () => {
  const world = await restarted({}, () => false, { readableAt: 300 });
  world.scripts.set("edited", () => [sample({}, 100)]);
  await world.until(245);
  await world.put([
    { record: "r", expr: "edited" },
    { alert: "Added", expr: "up", for: "2m" },
  ]);
  await world.until(400);
  const edited = world.queries.filter(({ query }) => query === "edited");
  assert.deepEqual(
    edited.map(({ second }) => second),
    everyTen(250, 400),
  );
  assert.deepEqual(changesOf(world), ["start 370"]);
});

test("a slow group loses no sample when the state is back", async () => {
  const world = await restarted({}, () => false, { costMs: 3_000 });
  await world.until(755);
  const seconds = world.samples("r").map(([second]) => second);
  assert.deepEqual(seconds, everyTen(10, 750));
});

test("an alert that has fired again keeps its start, also beyond max_catch_up", async () => {
  const options = { readableAt: 700, maxCatchUpMs: 120_000 };
  const world = await restarted({}, (at) => at < 500 || at >= 550, options);
  await world.until(800);
  assert.deepEqual(changesOf(world), ["start 10", "end 500", "start 550"]);
});

test("an alert that it has resolved and forgotten is not resolved again", async () => {
  const world = await restarted({}, (at) => at < 500, { readableAt: 1500 });
  await world.until(1550);
  assert.deepEqual(changesOf(world), ["start 10", "end 500"]);
});

test("the API goes on listing its alerts", async () => {
  const world = await restarted({}, (at) => at >= 550, { startAt: 200 });
  for (let second = 590; second <= 660; second += 10) {
    await world.until(second);
    const rules = (await world.status())[0]?.rules ?? [];
    assert.deepEqual(
      rules.flatMap((one) => ("state" in one ? one.state : [])),
      ["firing"],
    );
  }
});

test("alerts that it has started anew get their stored start", async () => {
  const options = { readableAt: 200, hasSeries: false };
  const firing = await restarted({}, () => true, options);
  await firing.until(250);
  assert.deepEqual(changesOf(firing), ["start 10", "start 60", "start 10"]);
  const pending = await restarted({ for: "5m" }, () => true, options);
  await pending.until(400);
  assert.deepEqual(changesOf(pending), ["start 310"]);
});

test("alerts continue from their recent samples if a limit refuses the query for older ones", async () => {
  const world = await restarted({ for: "30s" }, () => true, {});
  const query = 'timestamp(ALERTS_FOR_STATE{alertname="A"})';
  world.scripts.set(query, () => Promise.reject(new OpError("execution", "too many series")));
  await world.until(250);
  assert.ok(world.queries.some((one) => one.query === query));
  assert.deepEqual(changesOf(world), ["start 40"]);
});

test("an alert that only the state has is kept firing, and then resolved", async () => {
  const world = await restarted({ keep_firing_for: "10m" }, (at) => at < 40, { readableAt: 500 });
  await world.until(600);
  assert.ok(secondOf(world.sent.at(-1)?.endsAtMs ?? 0) > 600);
  await world.until(700);
  assert.deepEqual(changesOf(world), ["start 10", "end 640"]);
});

test("an alert that no query returns does not expire, and keeps its annotations and timer", async () => {
  const world = new World();
  world.scripts.set("A", (at) => (at < 40 ? [sample({}, 7)] : []));
  world.scriptForState("A");
  const annotations = { text: "{{ $value }}" };
  await world.put([{ alert: "A", expr: "A", keep_firing_for: "10m", annotations }]);
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  world.failState(() => nowOf(world) < 500);
  await world.start("a");
  await world.until(700);
  assert.deepEqual(changesOf(world), ["start 10", "end 640"]);
  const firing = world.sent.filter(({ second }) => second <= 640);
  assert.ok(firing.every((one, at) => secondOf((firing[at - 1] ?? one).endsAtMs) > one.second));
  assert.ok(firing.every((one) => one.annotations[0]?.value === "7"));
});

test("it neither sends nor ends an alert that a sender writes with its rule's name", async () => {
  const world = await restarted({}, () => false, {});
  const labels = { alertname: "A", site: "x" };
  world.scriptForState("A", [{ site: "x" }]);
  const series = 'ALERTS_FOR_STATE{alertname="A", site="x"}';
  world.push({ __name__: "ALERTS_FOR_STATE", ...labels }, [50]);
  world.push({ __name__: "ALERTS", alertstate: "firing", ...labels }, [50]);
  world.written.get(series)?.set(50, START_MS / 1000 + 10);
  await world.until(700);
  assert.equal(
    world.queries.filter(({ query, second }) => query === "A" && second === 10).length,
    2,
  );
  assert.deepEqual(world.sent, []);
  assert.equal(world.samples(series).length, 1);
});

test("a series that ended in the hand-over gets its stale marker", async () => {
  const world = new World();
  world.scripts.set("up", (at) => (at < 100 ? [sample({})] : []));
  world.scripts.set('timestamp({__name__="r"})', () => [sample({}, START_MS / 1000 + 60)]);
  await world.put([RECORD], { interval: "1m" });
  await world.start("a");
  await world.until(110);
  await world.stop("a");
  world.failState(() => true);
  await world.start("a");
  await world.until(190);
  assert.deepEqual(world.samples("r").at(-1), [120, "stale"]);
});

test("while the bucket hangs, the API responds after one short wait and warns", async () => {
  const world = new World();
  for (let at = 0; at < 40; at++) await world.put([{ alert: "A", expr: "A" }], { name: `g${at}` });
  world.bucket.before = ({ key }) =>
    key.includes("/muninn-ruler/") ? new Promise(() => undefined) : undefined;
  await world.start("a");
  await world.until(2);
  const response = world.all.groups("t", ALL, new AbortController().signal);
  const answeredAt = response.then(() => nowOf(world));
  await world.until(100);
  assert.equal(await answeredAt, 7);
  assert.match((await response).warnings.join(), /alerts of 40 rule groups are missing/);
});

test("no alert expires if its group moves twice in a bucket outage", async () => {
  const world = new World();
  world.scripts.set("A", () => [sample({})]);
  const names = ["A0", "A1", "A2", "A3"];
  for (const name of names) await world.put([{ alert: name, expr: "A" }], { name, interval: "1m" });
  await world.start("a");
  await world.start("b");
  await world.until(299);
  world.failState(() => true);
  world.kill("a");
  await world.until(312);
  world.live.delete("a");
  await world.until(369);
  await world.start("a");
  await world.until(600);
  for (const name of names) {
    const sent = world.sent.filter(({ labels }) => labels.some(({ value }) => value === name));
    const late = sent.filter(
      (one, at) => secondOf(sent[at - 1]?.endsAtMs ?? Infinity) < one.second,
    );
    assert.deepEqual(late, []);
    assert.ok(secondOf(sent.at(-1)?.endsAtMs ?? 0) > 600);
  }
});

test("an alert that is stored as pending and fired in an earlier provisional run is resolved", async () => {
  const world = await restarted({ for: "2m" }, (at) => at < 200, { readableAt: 400 });
  await world.until(305);
  await world.stop("a");
  await world.start("a");
  await world.until(700);
  assert.match(changesOf(world).join(), /^start 130,end \d+$/);
});

test("alerts that only the state has do not count towards the limit", async () => {
  const world = new World();
  world.scripts.set("A", (at) => [sample({ i: at < 60 ? "old" : "new" })]);
  await world.put([{ alert: "A", expr: "A", keep_firing_for: "2m" }], { limit: 1 });
  await world.start("a");
  await world.until(55);
  await world.stop("a");
  await world.until(65);
  world.failState(() => nowOf(world) < 430);
  await world.start("a");
  await world.until(600);
  const of = (i: string) => world.sent.filter(({ labels }) => labels.at(-1)?.value === i);
  assert.deepEqual(new Set(of("new").map(({ startsAtMs }) => secondOf(startsAtMs))), new Set([60]));
  assert.equal(secondOf(of("old").at(-1)?.endsAtMs ?? 0), 520);
});

/** Writes fail from second 50 to `to`, and senders deliver 20 s later. A ruler restarts at 400 without its alerts. */
async function restartedInWriteOutage(world: World, readableAt: number, to = 700): Promise<void> {
  world.scripts.set("up", (at) => (at < 100 || nowOf(world) >= to + 20 ? [sample({})] : []));
  await world.start("a", { maxCatchUpMs: 180_000 });
  await world.until(50);
  world.writeFault = UNAVAILABLE;
  await world.until(400);
  await world.stop("a");
  world.failState(() => nowOf(world) < readableAt, "alerts/");
  await world.start("a", { maxCatchUpMs: 180_000 });
  await world.until(to);
  world.writeFault = undefined;
}

test("an alert that a stored write outage has hidden beyond the hold gets its stored start", async () => {
  const world = new World();
  world.scripts.set("A", (at) => (at < 100 || nowOf(world) >= 800 ? [sample({})] : []));
  await world.put([{ alert: "A", expr: "A", for: "30s" }]);
  await restartedInWriteOutage(world, 805);
  await world.until(1100);
  assert.deepEqual(changesOf(world), ["start 40"]);
});

test("a rule with nothing to write in a stored outage reports a gap to its readers [slow]", async () => {
  const world = new World();
  world.scripts.set("r", (at) =>
    world.samples("r").some(([second]) => second <= at && at - second < 300) ? [sample({})] : [],
  );
  await world.put([RECORD]);
  await world.put([{ alert: "A", expr: "r" }], { name: "reader", query_offset: "7m" });
  await restartedInWriteOutage(world, 1500);
  await world.until(1800);
  assert.deepEqual(changesOf(world), ["start 430"]);
});

test("a rule waits for senders after a stored outage whose kind it cannot read", async () => {
  const world = new World();
  await world.put([RECORD]);
  await restartedInWriteOutage(world, 1500, 440);
  await world.until(900);
  const seconds = world.samples("r").map(([second]) => second);
  assert.deepEqual(seconds.slice(seconds.indexOf(400)), everyTen(400, 900));
});
