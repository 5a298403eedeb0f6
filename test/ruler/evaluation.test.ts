import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { recordOfLabels } from "../../src/ruler/eval/label-sets.ts";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

async function started(): Promise<World> {
  const world = new World();
  await world.start("a");
  return world;
}

const during = (from: number, to: number) => (second: number) =>
  second >= from && second <= to ? [sample({ __name__: "up", job: "x" }, 1234567)] : [];
const sentTimes = (world: World) =>
  world.sent.map(({ second, startsAtMs, endsAtMs }) => [
    second,
    secondOf(startsAtMs),
    secondOf(endsAtMs),
  ]);

test("a recording rule renames, adds labels of group and rule, and marks ended series stale", async () => {
  const world = await started();
  world.scripts.set("up", (second) =>
    second <= 15 ? [sample({ __name__: "up", gone: "1", job: "x" }, second)] : [],
  );
  const rule = { record: "r", expr: "up", labels: { b: "rule", gone: "" } };
  await world.put([rule], { labels: { a: "group", b: "group" }, query_offset: "5s" });
  await world.until(40);
  assert.deepEqual(world.samples('r{a="group", b="rule", job="x"}'), [
    [5, 5],
    [15, 15],
    [25, "stale"],
  ]);
  assert.equal(world.written.size, 1);
});

test("the tenant's delay applies unless the group has an offset, also one of zero", async () => {
  const world = await started();
  world.setLimits({ rulerEvaluationDelayDurationMs: 7000 });
  await world.put([{ record: "r", expr: "delayed" }]);
  await world.put([{ record: "r", expr: "prompt" }], { name: "h", query_offset: "0s" });
  await world.until(10);
  assert.deepEqual(world.queries.map(({ query, second }) => `${query} ${second}`).sort(), [
    "delayed 3",
    "prompt 10",
  ]);
});

test("a rule sees what earlier rules of its group wrote, and a failing one stops no other", async () => {
  const world = await started();
  world.scripts.set("twins", () => [sample({ __name__: "a" }), sample({ __name__: "b" })]);
  world.scripts.set("one", () => [sample({})]);
  world.scripts.set("first", (second) =>
    world.written.get("first")?.has(second) ? [sample({}, 2)] : [],
  );
  await world.put([
    { record: "bad", expr: "twins" },
    { record: "first", expr: "one" },
    { record: "second", expr: "first" },
  ]);
  await world.until(10);
  assert.deepEqual(world.samples("second"), [[10, 2]]);
  const rules = (await world.status())[0]?.rules ?? [];
  assert.deepEqual(
    rules.map(({ health }) => health),
    ["err", "ok", "ok"],
  );
  assert.match(rules[0]?.lastError ?? "", /same labelset after applying rule labels/);
});

test("an alert is pending for `for`, fires, is sent again after the resend delay, and resolves [slow]", async () => {
  const world = await started();
  world.scripts.set("up", during(10, 110));
  const texts = {
    labels: { team: "{{ $labels.job }}-ops" },
    annotations: { text: "is {{ $value }}" },
  };
  await world.put([{ alert: "A", expr: "up", for: "20s", ...texts }]);
  await world.until(20);
  const [pending] = (await world.status())[0]?.rules[0]?.alerts ?? [];
  assert.deepEqual(pending, {
    labels: { alertname: "A", job: "x", team: "x-ops" },
    annotations: { text: "is 1.234567e+06" },
    state: "pending",
    activeAt: "2023-11-14T22:20:10.000Z",
    value: "1.234567e+06",
  });
  await world.until(130);
  assert.deepEqual(sentTimes(world), [
    [30, 30, 270],
    [100, 30, 340],
    [120, 30, 120],
  ]);
  assert.deepEqual(recordOfLabels(world.sent[0]?.labels ?? []), pending?.labels);
  const series = (state: string) =>
    world.samples(`ALERTS{alertname="A", alertstate="${state}", job="x", team="x-ops"}`);
  assert.deepEqual(series("pending"), [
    [10, 1],
    [20, 1],
    [30, "stale"],
  ]);
  assert.deepEqual(series("firing"), [
    ...everyTen(30, 110).map((second) => [second, 1]),
    [120, "stale"],
  ]);
  assert.deepEqual(
    world.samples('ALERTS_FOR_STATE{alertname="A", job="x", team="x-ops"}')[3],
    [40, 1_700_000_410],
  );
  await world.until(1200);
  assert.ok(
    (world.sent.at(-1)?.second ?? 0) <= 120 + 15 * 60,
    "a resolved alert is sent for 15 minutes",
  );
  // The empty state stays for the outage tolerance, and goes with the rewrite after that.
  await world.until(120 + 15 * 60 + 3600 + 660);
  assert.deepEqual(
    await Array.fromAsync(world.bucket.list("__mimir_cluster/muninn-ruler/alerts/")),
    [],
  );
});

test("a pending alert that disappears is never sent", async () => {
  const world = await started();
  world.scripts.set("up", during(10, 20));
  await world.put([{ alert: "A", expr: "up", for: "20s" }]);
  await world.until(60);
  assert.deepEqual(world.sent, []);
  assert.equal((await world.status())[0]?.rules[0]?.state, "inactive");
});

test("keep_firing_for bridges a gap, and its timer begins again", async () => {
  const world = await started();
  world.scripts.set("up", (second) => (second === 10 || second === 40 ? [sample({})] : []));
  await world.put([{ alert: "A", expr: "up", keep_firing_for: "30s" }]);
  await world.until(90);
  assert.deepEqual(sentTimes(world), [
    [10, 10, 250],
    [80, 10, 80],
  ]);
});

test("a limit fails the rule, writes nothing and clears its alerts", async () => {
  const world = await started();
  world.scripts.set("up", (second) =>
    ["a", "b"].slice(0, second / 10).map((job) => sample({ job })),
  );
  await world.put(
    [
      { record: "r", expr: "up" },
      { alert: "A", expr: "up" },
    ],
    { limit: 1 },
  );
  await world.until(20);
  const rules = (await world.status())[0]?.rules ?? [];
  assert.deepEqual(
    rules.map(({ lastError }) => lastError),
    ["exceeded limit of 1 with 2 series", "exceeded limit of 1 with 2 alerts"],
  );
  assert.deepEqual(rules[1]?.alerts, []);
  assert.deepEqual(world.samples('r{job="a"}'), [[10, 1]]);
});

test("an edit keeps the alerts of unchanged rules, and ends the series of removed ones", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({})]);
  await world.put([
    { record: "r", expr: "up" },
    { alert: "A", expr: "up", for: "20s" },
  ]);
  await world.until(15);
  await world.put([{ alert: "A", expr: "up", for: "20s", annotations: { new: "yes" } }]);
  await world.until(30);
  assert.deepEqual(sentTimes(world), [[30, 30, 270]]);
  assert.deepEqual(world.samples("r"), [
    [10, 1],
    [20, "stale"],
  ]);
});

test("the series of a removed group end, unless another group continues them", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({})]);
  await world.put([
    { record: "ended", expr: "up" },
    { record: "moved", expr: "up" },
  ]);
  await world.until(15);
  await world.put([{ record: "moved", expr: "up" }], { name: "h", interval: "40s" });
  await world.rules.remove("t", "ns", "g");
  await world.all.sync("t");
  await world.until(45);
  assert.deepEqual(world.samples("ended"), [
    [10, 1],
    [20, "stale"],
  ]);
  assert.deepEqual(world.samples("moved"), [
    [10, 1],
    [40, 1],
  ]);
  await world.rules.remove("t", "ns", "h");
  await world.all.sync("t");
  await world.until(130);
  assert.doesNotMatch((await world.processes.get("a")?.registry.metrics()) ?? "", /user="t"/);
});

test("a rule's own failure sends nothing; while storage is down alerts stay alive and no sample is lost", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({})]);
  await world.put([
    { record: "r", expr: "up" },
    { alert: "A", expr: "up" },
  ]);
  await world.until(15);
  world.failReads(15, 400);
  await world.until(400);
  assert.ok(
    world.sent.every(
      ({ endsAtMs }, at) => secondOf(endsAtMs) > (world.sent[at + 1]?.second ?? 400),
    ),
  );
  await world.until(510);
  assert.deepEqual(
    world.samples("r").map(([second]) => second),
    everyTen(10, 510),
  );
  const fault = new OpError("execution", "many-to-many matching not allowed");
  world.scripts.set("up", () => Promise.reject(fault));
  const count = world.sent.length;
  await world.until(700);
  assert.equal(world.sent.length, count);
  assert.equal((await world.status())[0]?.rules[1]?.state, "firing");
});

test("failed writes are made up, and an alert that began meanwhile is then sent with its start", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({})]);
  await world.put([{ record: "r", expr: "up" }]);
  await world.put([{ alert: "A", expr: "up" }], { name: "h" });
  world.writeFault = UNAVAILABLE;
  await world.until(55);
  assert.equal(world.sent.length, 0);
  world.writeFault = undefined;
  await world.until(80);
  assert.equal(secondOf(world.sent[0]?.startsAtMs ?? 0), 10);
  assert.deepEqual(
    world.samples("r").map(([second]) => second),
    everyTen(10, 80),
  );
});

test("one time that cannot be read does not hold the group back", async () => {
  const world = await started();
  world.scripts.set("up", (second) => (second === 20 ? Promise.reject(UNAVAILABLE) : [sample({})]));
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(60);
  assert.deepEqual(
    world.samples("r").map(([second]) => second),
    [10, ...everyTen(30, 60)],
  );
});

test("a group slower than its interval skips to the present, and counts what it misses", async () => {
  const world = await started();
  world.scripts.set(
    "up",
    () => new Promise((done) => void world.clock.after(25_000, () => done([sample({})]))),
  );
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(1000);
  assert.ok((world.samples("r").at(-1)?.[0] ?? 0) > 880);
  const metrics = (await world.processes.get("a")?.registry.metrics()) ?? "";
  assert.match(metrics, /rule_group_iterations_missed_total\{user="t",rule_group="ns;g"\} [1-9]\d/);
});

test("a tenant with many slow groups does not delay another tenant", async () => {
  const world = await started();
  world.scripts.set(
    "slow",
    () => new Promise((done) => void world.clock.after(9000, () => done([]))),
  );
  world.scripts.set("up", () => [sample({}, secondOf(world.clock.nowMs()))]);
  for (let at = 0; at < 30; at++)
    await world.put([{ record: "s", expr: "slow" }], { name: `g${at}` }, "big");
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(50);
  assert.deepEqual(
    world.samples("r"),
    everyTen(10, 50).map((second) => [second, second]),
  );
});

test("limits turn kinds of rules off and slow groups down while they run", async () => {
  const world = await started();
  await world.put([
    { record: "r", expr: "recorded" },
    { alert: "A", expr: "alerted" },
  ]);
  world.setLimits({
    rulerAlertingRulesEvaluationEnabled: false,
    rulerMinRuleEvaluationIntervalMs: 20_000,
  });
  await world.until(40);
  assert.deepEqual(
    world.queries.map(({ query, second }) => `${query} ${second}`),
    ["recorded 20", "recorded 40"],
  );
});

test("a result with a hidden label fails its rule", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({ __revision__: "9" })]);
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(10);
  assert.deepEqual([...world.written.keys()], []);
  const lastError = (await world.status())[0]?.rules[0]?.lastError;
  assert.match(lastError ?? "", /reserves the label __revision__/);
});

test("a series beyond the tenant's limits fails its rule, and the others are stored", async () => {
  const world = await started();
  world.scripts.set("up", () => [sample({ a: "x".repeat(70_000) }), sample({ a: "short" })]);
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(10);
  assert.deepEqual([...world.written.keys()], ['r{a="short"}']);
  assert.match(
    (await world.status())[0]?.rules[0]?.lastError ?? "",
    /a exceeds max_label_value_length/,
  );
});
