/** A rule that is late, and the recording rules that it reads in other groups and on other rulers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Sample } from "../../src/promql/engine/result-vector.ts";
import { readsFrom } from "../../src/ruler/eval/rule-inputs.ts";
import { ownersOf } from "../../src/ruler/ruler-ring.ts";
import { everyTen, groupOf, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const READERS = [
  { record: "total", expr: "r" },
  { alert: "A", expr: "r" },
];
const CHAIN = [
  { alert: "A", expr: "total or new" },
  { record: "total", expr: "r" },
];

const starts = (world: World) => [...new Set(world.sent.map((one) => secondOf(one.startsAtMs)))];
const seconds = (world: World, series: string) => world.samples(series).map(([second]) => second);
const now = (world: World) => secondOf(world.clock.nowMs());
const delay = (world: World, ms: number) =>
  new Promise<void>((resolve) => world.clock.after(ms, resolve));

/** A series as a query with the lookback sees it. */
const recorded = (world: World, series: string) => (second: number) =>
  seconds(world, series).some((at) => at <= second && at > second - 300) ? [sample({})] : [];

/**
 * The group "input" records `r` from `up`, and "g" reads it. No ruler runs from second 150 to 750.
 * Returns the ids of two rulers, which will own one group each.
 */
async function afterOutage(
  options: { queryMs?: number; reader?: object; tenant?: string; expr?: string } = {},
): Promise<{ world: World; input: string; reader: string }> {
  const { queryMs = 500, tenant = "t", expr = "up" } = options;
  const world = new World();
  world.scripts.set("up", () => delay(world, queryMs).then(() => [sample({})]));
  world.scripts.set("r", recorded(world, "r"));
  world.scripts.set("total or new", (at) =>
    at === 120 ? [sample({})] : recorded(world, "total")(at),
  );
  const { ruler } = await world.start("first");
  await world.put([{ record: "r", expr }], { interval: "1m", name: "input" }, tenant);
  await world.put(READERS, { interval: "1m", ...options.reader });
  const idOf = (name: string) =>
    must(
      ruler.storedGroups.find((one) => one.name === name),
      name,
    ).id;
  const [input, reader] = ["input", "g"].map((name) =>
    ownersOf("a b c d e f g h".split(" "), "t", 0)(idOf(name)),
  ) as [string, string];
  assert.notEqual(input, reader);
  await world.until(150);
  await world.stop("first");
  await world.until(750);
  return { world, input, reader };
}

async function startBoth(world: World, ...ids: string[]): Promise<void> {
  for (const id of ids) world.live.add(id);
  for (const id of ids) await world.start(id);
}

function assertUnbroken(world: World): void {
  assert.deepEqual(starts(world), [120]);
  assert.deepEqual(seconds(world, "total"), seconds(world, "r").slice(1));
}

test("a late group waits for its input on another ruler, and on time asks once an evaluation [slow]", async () => {
  const { world, input, reader } = await afterOutage();
  await startBoth(world, input, reader);
  await world.until(970);
  assertUnbroken(world);
  const asked = world.progressCalls;
  await world.until(1210);
  assert.equal(world.progressCalls - asked, 4);
});

test("it waits while the owner of its input dies and the next one waits for senders [slow]", async () => {
  const { world, input, reader } = await afterOutage();
  await startBoth(world, input, reader);
  await world.until(860);
  world.kill(input);
  await world.until(875);
  world.live.delete(input);
  await world.until(1150);
  assertUnbroken(world);
});

test("it waits for an input that storage fails for a moment", async () => {
  const { world, reader } = await afterOutage();
  world.scripts.set("up", () => {
    if (now(world) < 900) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start(reader);
  await world.until(1090);
  assertUnbroken(world);
  assert.equal(seconds(world, "r").at(-1), 1080);
});

test("a federated group waits for the rules of its source tenant", async () => {
  const { world, reader } = await afterOutage({ tenant: "s", reader: { source_tenants: ["s"] } });
  await world.start(reader);
  await world.until(970);
  assertUnbroken(world);
});

test("a group with a long interval waits even if it has missed only its latest time", async () => {
  const { world, reader } = await afterOutage({ reader: { interval: "10m" } });
  await world.start(reader);
  await world.until(970);
  assert.deepEqual(seconds(world, "total"), [600]);
});

test("no alert resolves over the evaluations that its input has given up [slow]", async () => {
  const { world, reader } = await afterOutage({ queryMs: 25_000 });
  await world.start(reader);
  await world.until(1150);
  assert.ok(!seconds(world, "r").includes(720));
  assert.deepEqual(starts(world), [120]);
});

test("an owner that never responds holds a reader for two minutes", async () => {
  const { world, input, reader } = await afterOutage();
  await startBoth(world, input, reader);
  world.kill(input);
  await world.until(989);
  assert.equal(seconds(world, "total").at(-1), 120);
  await world.until(991);
  assert.equal(world.queries.findLast(({ query }) => query === "r")?.second, 960);
});

test("groups that read each other on two rulers catch up in step", async () => {
  const { world, input, reader } = await afterOutage({ expr: "up or total" });
  world.scripts.set("up or total", () => [sample({})]);
  await startBoth(world, input, reader);
  await world.until(910);
  assert.equal(seconds(world, "r").at(-1), 900);
  assert.deepEqual(seconds(world, "total").slice(-13), seconds(world, "r").slice(-13));
});

test("a rule does not overtake a later rule of its own group that waits", async () => {
  const { world, reader } = await afterOutage({ reader: { rules: CHAIN } });
  await world.start(reader);
  await world.until(910);
  assert.deepEqual(starts(world), [120]);
});

test("a rule that reads ALERTS waits for the alerting rules", async () => {
  const world = new World();
  world.scripts.set("up", () => delay(world, 500).then(() => [sample({})]));
  world.scripts.set("ALERTS", recorded(world, 'ALERTS{alertname="In", alertstate="firing"}'));
  await world.start("a");
  await world.put([{ alert: "In", expr: "up" }], { interval: "1m", name: "input" });
  await world.put([{ alert: "Meta", expr: "ALERTS" }], { interval: "1m" });
  await world.until(150);
  await world.stop("a");
  await world.until(750);
  await world.start("b");
  await world.until(910);
  assert.deepEqual(starts(world), [60, 120]);
});

test("just after a gap, alerts start on other series but not on recorded ones", async () => {
  const rules = [
    { alert: "False", expr: "absent(r)" },
    { alert: "True", expr: "down" },
  ];
  const { world, reader } = await afterOutage({ reader: { rules } });
  world.scripts.set("absent(r)", (at) => (recorded(world, "r")(at).length > 0 ? [] : [sample({})]));
  world.scripts.set("down", (at) => (at > 150 ? [sample({})] : []));
  await world.start(reader, { maxCatchUpMs: 300_000 });
  await world.until(910);
  assert.deepEqual([...new Set(world.sent.map(({ labels }) => labels[0]?.value))], ["True"]);
  assert.deepEqual(starts(world), [540]);
});

test("an alert starts on time although storage failed both it and its input for minutes", async () => {
  const world = new World();
  const failing = (script: (at: number) => Sample[]) => (at: number) => {
    if (now(world) >= 110 && now(world) < 350) throw UNAVAILABLE;
    return script(at);
  };
  world.scripts.set(
    "up",
    failing(() => [sample({})]),
  );
  world.scripts.set(
    "r",
    failing((at) => (at >= 180 && at < 360 ? [sample({})] : [])),
  );
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }], { name: "input" });
  await world.put([{ alert: "A", expr: "r" }], { interval: "1m" });
  await world.until(450);
  assert.deepEqual(seconds(world, "r").slice(0, 42), everyTen(10, 420));
  // It is over by now, so it is sent a minute after the catch-up.
  await world.until(490);
  assert.deepEqual(starts(world), [180]);
});

test("no alert resolves over the times that its input cannot read", async () => {
  const { world, reader } = await afterOutage();
  world.scripts.set("up", (at) => {
    if (at > 150 && at < 700) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start(reader);
  await world.until(970);
  assert.deepEqual(starts(world), [120]);
});

test("one time that its input cannot read keeps no alert from starting", async () => {
  const { world, reader } = await afterOutage({
    reader: { rules: [{ alert: "A", expr: "r > 1" }] },
  });
  world.scripts.set("r > 1", (at) => (at >= 300 ? [sample({})] : []));
  world.scripts.set("up", (at) => {
    if (at === 240) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start(reader);
  await world.until(910);
  assert.deepEqual(starts(world), [300]);
});

test("a group that waits tries a bucket that is down once an interval", async () => {
  const { world, input, reader } = await afterOutage();
  const tried: number[] = [];
  world.bucket.put = async (key) => {
    if (key.includes("alerts")) tried.push(now(world));
    throw UNAVAILABLE;
  };
  await startBoth(world, input, reader);
  world.kill(input);
  await world.until(970);
  assert.deepEqual(
    tried.filter((second) => second > 880),
    [900, 960],
  );
});

test("a long wait is polled every 4 s", async () => {
  const { world, input, reader } = await afterOutage();
  await startBoth(world, input, reader);
  world.kill(input);
  await world.until(920);
  const asked = world.progressCalls;
  await world.until(940);
  assert.equal(world.progressCalls - asked, 5);
});

test("no alert on ALERTS resolves over the times that its input cannot read", async () => {
  const world = new World();
  world.scripts.set("up", (at) => {
    if (at > 150 && at < 700) throw UNAVAILABLE;
    return delay(world, 500).then(() => [sample({})]);
  });
  const query = 'ALERTS{alertname="In"}';
  world.scripts.set(query, recorded(world, 'ALERTS{alertname="In", alertstate="firing"}'));
  await world.start("a");
  await world.put([{ alert: "In", expr: "up" }], { interval: "1m", name: "input" });
  await world.put([{ alert: "Meta", expr: query }], { interval: "1m" });
  await world.until(150);
  await world.stop("a");
  await world.until(750);
  await world.start("b");
  await world.until(910);
  assert.deepEqual(starts(world), [60, 120]);
});

test("no alert resolves after following its input through a gap that ends at the present", async () => {
  const { world, reader } = await afterOutage();
  world.scripts.set("up", async (at) => {
    await delay(world, 300);
    if (at > 150 && at < 790) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start(reader);
  await world.until(970);
  assert.deepEqual(starts(world), [120]);
  world.scripts.set("r", () => []);
  await world.until(1150);
  assert.equal(secondOf(must(world.sent.at(-1), "it was sent").endsAtMs), 1140);
});

test("a group with a long interval resolves no alert in its input's gap", async () => {
  const { world, reader } = await afterOutage({ reader: { interval: "10m" } });
  await world.start(reader);
  await world.until(1350);
  await world.stop(reader);
  await world.until(1950);
  world.scripts.set("up", (at) => {
    if (at > 1350 && at < 1900) throw UNAVAILABLE;
    return [sample({})];
  });
  await world.start(reader);
  await world.until(2410);
  assert.deepEqual(starts(world), [600]);
});

test("nor when it goes on without its input at the only time that it has missed [slow]", async () => {
  const { world, input, reader } = await afterOutage({ reader: { interval: "10m" } });
  await world.start(reader);
  await world.until(1350);
  await world.stop(reader);
  await world.until(1950);
  await startBoth(world, input, reader);
  world.kill(input);
  await world.until(2300);
  assert.equal(world.queries.findLast(({ query }) => query === "r")?.second, 1800);
  assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
});

test("a gap that an input's wrong clock puts in the future does not keep alerts firing", async () => {
  const { world, input, reader } = await afterOutage({ queryMs: 0 });
  world.live.add(reader).add(input);
  await world.start(input, { skewMs: 86_400_000, forGracePeriodMs: 0 });
  await world.start(reader);
  await world.until(910);
  await world.stop(input);
  world.scripts.set("r", () => []);
  await world.until(1270);
  assert.equal(secondOf(must(world.sent.at(-1), "it was sent").endsAtMs), 1200);
});

test("a group that is always late holds its alerts no longer than the outage tolerance", async () => {
  const world = new World();
  world.scripts.set("up", () => Promise.reject(UNAVAILABLE));
  await world.start("a", { forOutageToleranceMs: 300_000 });
  await world.put([{ record: "r", expr: "up" }], { interval: "1m", name: "input" });
  await world.put([{ alert: "A", expr: "r" }], { interval: "1m" });
  world.scripts.set("r", (at) =>
    delay(world, at < 120 ? 140_000 : 120_000).then(() => (at < 120 ? [sample({})] : [])),
  );
  await world.until(800);
  const resolved = world.sent.find(({ endsAtMs, second }) => secondOf(endsAtMs) <= second);
  assert.equal(resolved?.second, 680);
});

/** The rule has a limit of 2, and the evaluations from second 180 to 480 are missed. */
async function overLimitAfterGap(names: (at: number) => string[], rule = {}) {
  const world = new World();
  world.scripts.set("up", (at) => names(at).map((i) => sample({ i })));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", ...rule }], { interval: "1m", limit: 2 });
  await world.until(150);
  await world.stop("a");
  await world.until(750);
  await world.start("b", { maxCatchUpMs: 300_000 });
  await world.until(970);
  const of = (name: string) => world.sent.filter(({ labels }) => labels[1]?.value === name);
  return {
    startsOf: (name: string) => [...new Set(of(name).map((one) => secondOf(one.startsAtMs)))],
    endOf: (name: string) => secondOf(must(of(name).at(-1), "it was sent").endsAtMs),
  };
}

test("alerts that a gap keeps firing do not put their rule over its limit", async () => {
  const { startsOf, endOf } = await overLimitAfterGap((at) => ["same", at < 150 ? "old" : "new"]);
  assert.deepEqual(startsOf("same"), [60]);
  assert.equal(endOf("old"), 840);
});

test("nor during the keep_firing_for that follows", async () => {
  const { startsOf, endOf } = await overLimitAfterGap((at) => ["same", at < 150 ? "old" : "new"], {
    keep_firing_for: "1m",
  });
  assert.deepEqual(startsOf("same"), [60]);
  assert.equal(endOf("old"), 900);
});

test("they count again once the query has returned them", async () => {
  const { startsOf } = await overLimitAfterGap(
    (at) => (at < 150 || at === 840 ? ["same", "old"] : at < 900 ? ["same"] : ["same", "new"]),
    { keep_firing_for: "1m" },
  );
  assert.deepEqual(startsOf("same"), [60, 960]);
});

test("a result that is over the limit just after a gap drops no alert", async () => {
  const { startsOf } = await overLimitAfterGap((at) =>
    at === 540 ? ["same", "x", "y"] : ["same"],
  );
  assert.deepEqual(startsOf("same"), [60]);
});

for (const [expr, needed] of [
  ["last_over_time(r[11s])", 1],
  ["rate(r[31s])", 2],
] as const) {
  test(`a reader on time waits for an input that its range would miss: ${expr}`, async () => {
    const world = new World();
    const range = needed === 1 ? 11 : 31;
    world.scripts.set("up", () => [sample({})]);
    world.scripts.set(expr, (at) => {
      const found = seconds(world, "r").filter((one) => one <= at && one > at - range);
      return found.length >= needed ? [sample({})] : [];
    });
    await world.start("a");
    await world.put([{ record: "r", expr: "up" }], { name: "input" });
    await world.until(45);
    await world.put([
      { record: "total", expr },
      { alert: "A", expr },
    ]);
    await world.until(65);
    world.scripts.set("up", () => Promise.reject(UNAVAILABLE));
    await world.until(135);
    world.scripts.set("up", () => [sample({})]);
    await world.until(200);
    assert.deepEqual(
      world.samples("total"),
      everyTen(50, 200).map((second) => [second, 1]),
    );
    assert.deepEqual(starts(world), [50]);
  });
}

test("alerts whose constant labels a selector of ALERTS excludes are not its inputs", () => {
  const reads = (matchers: string, labels: object): boolean => {
    const rules = [
      { alert: "Reader", expr: `up unless ALERTS{${matchers}}` },
      { alert: "Other", expr: "up", labels },
    ];
    const [reader, other] = groupOf({ name: "g", rules }).rules;
    return readsFrom(must(reader, "reader"), must(other, "other"), defaultConfig().limits);
  };
  assert.equal(reads('severity="critical"', { severity: "warning" }), false);
  assert.equal(reads('severity="critical"', { severity: "critical" }), true);
  assert.equal(reads('severity="critical"', { severity: "{{ $labels.level }}" }), true);
  assert.equal(reads('severity="critical"', {}), true);
  assert.equal(
    reads('alertname="Other",alertstate="firing"', { alertname: "x", alertstate: "y" }),
    true,
  );
});
