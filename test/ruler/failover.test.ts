import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { deletionWarning } from "../../src/blocks/deletions/known-deletions.ts";
import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { ConfigApi } from "../../src/ruler/api/config-api.ts";
import { ALL, everyTen, groupOf, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const secondsOf = (world: World, series: string) => world.samples(series).map(([second]) => second);
const startsOf = (world: World) => [
  ...new Set(world.sent.map(({ startsAtMs }) => secondOf(startsAtMs))),
];
const resolved = (world: World) =>
  world.sent.filter(({ endsAtMs, second }) => secondOf(endsAtMs) <= second);

async function withRules(rules: readonly object[]): Promise<World> {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.start("a");
  await world.put(rules);
  return world;
}

async function replace(world: World, atSecond: number, untilSecond: number): Promise<void> {
  await world.until(atSecond);
  world.kill("a");
  await world.until(untilSecond);
  world.live.delete("a");
  await world.start("b");
}

test("the next owner makes up missed evaluations, with the stale markers", async () => {
  const world = await withRules([{ record: "r", expr: "some" }]);
  world.scripts.set("some", (second) => [
    sample({ n: "all" }),
    ...(second <= 40 ? [sample({ n: "early" })] : []),
  ]);
  await replace(world, 45, 75);
  await world.until(100);
  assert.deepEqual(secondsOf(world, 'r{n="all"}'), everyTen(10, 100));
  assert.deepEqual(world.samples('r{n="early"}').at(-1), [50, "stale"]);
});

test("catching up is bounded, and begins once senders had time for their backlog [slow]", async () => {
  const world = await withRules([
    { record: "r", expr: "up" },
    { alert: "A", expr: "up", for: "40m" },
  ]);
  await replace(world, 105, 3005);
  await world.until(3120);
  assert.deepEqual(secondsOf(world, "r"), everyTen(10, 100));
  await world.until(3130);
  assert.deepEqual(secondsOf(world, "r"), [...everyTen(10, 100), ...everyTen(1320, 3130)]);
  assert.deepEqual(world.sent, [], "the time that was not evaluated does not count towards `for`");
});

test("pending alerts keep activeAt, firing ones startsAt, and keep_firing_for its timer", async () => {
  const world = await withRules([
    { alert: "Pending", expr: "up", for: "80s" },
    {
      alert: "Kept",
      expr: "brief",
      keep_firing_for: "70s",
      annotations: { value: "{{ $value }}" },
    },
  ]);
  world.scripts.set("brief", (second) => (second <= 20 ? [sample({}, 7)] : []));
  await replace(world, 45, 58);
  await world.until(120);
  const of = (name: string) => world.sent.filter(({ labels }) => labels[0]?.value === name);
  assert.deepEqual(
    of("Pending").map(({ second, startsAtMs }) => [second, secondOf(startsAtMs)]),
    [[90, 90]],
  );
  assert.ok(
    of("Kept").every(
      ({ startsAtMs, annotations }) => secondOf(startsAtMs) === 10 && annotations[0]?.value === "7",
    ),
  );
  assert.deepEqual(
    resolved(world).map(({ endsAtMs }) => secondOf(endsAtMs)),
    [100],
  );
});

test("an alert that ended during an outage is resolved at the time when it ended", async () => {
  const world = await withRules([{ alert: "A", expr: "brief" }]);
  world.scripts.set("brief", (second) => (second <= 50 ? [sample({})] : []));
  await replace(world, 45, 72);
  await world.until(90);
  assert.deepEqual(
    resolved(world).map(({ endsAtMs }) => secondOf(endsAtMs)),
    [60],
  );
  assert.deepEqual(world.samples('ALERTS{alertname="A", alertstate="firing"}').at(-1), [
    60,
    "stale",
  ]);
});

test("alerts older than the outage tolerance are dropped", async () => {
  const world = await withRules([{ alert: "A", expr: "up" }]);
  await replace(world, 45, 5005);
  await world.until(5200);
  assert.ok(
    world.sent.every(({ second, startsAtMs }) => second < 45 || secondOf(startsAtMs) > 3000),
  );
  assert.equal(startsOf(world).length, 2);
});

test("without stored state, an alert continues from ALERTS_FOR_STATE", async () => {
  const world = await withRules([{ alert: "A", expr: "up", for: "1m" }]);
  const series = sample({ __name__: "ALERTS_FOR_STATE", alertname: "A" }, 1_700_000_400 - 95);
  world.scripts.set('ALERTS_FOR_STATE{alertname="A"}', () => [series]);
  await world.until(10);
  assert.deepEqual(startsOf(world), [-35]);
});

test("rules run while the bucket is down, and a failed listing unloads none", async () => {
  const world = await withRules([
    { record: "r", expr: "up" },
    { alert: "A", expr: "up" },
  ]);
  await world.until(1);
  world.bucket.before = () => Promise.reject(UNAVAILABLE);
  await world.until(200);
  assert.deepEqual(secondsOf(world, "r"), everyTen(10, 200));
  assert.deepEqual(startsOf(world), [10]);
  assert.match(world.processes.get("a")?.ruler.notices[0] ?? "", /the loaded rules still run/);
  world.bucket.before = () => undefined;
  await replace(world, 225, 235);
  await world.until(300);
  assert.deepEqual(startsOf(world), [10]);
});

test("a ruler that cannot read the rules owns none until it can", async () => {
  const world = new World();
  world.bucket.before = () => Promise.reject(UNAVAILABLE);
  await world.start("a");
  await world.until(20);
  assert.equal(world.live.size, 0);
  world.bucket.before = () => undefined;
  await world.until(26);
  assert.equal(world.live.size, 1);
});

test("the API lists the groups and alerts of a ruler that is down", async () => {
  const world = await withRules([{ alert: "A", expr: "up" }]);
  await world.start("b");
  for (let at = 0; at < 7; at++) await world.put([{ alert: "A", expr: "up" }], { name: `g${at}` });
  await world.until(25);
  world.kill("a");
  const { groups, warnings } = await world.all.groups("t", ALL, new AbortController().signal);
  assert.deepEqual(
    groups.map(({ rules }) => rules[0]?.state),
    Array(8).fill("firing"),
  );
  assert.deepEqual(
    new Set(groups.map(({ rules }) => rules[0]?.health)),
    new Set(["ok", "unknown"]),
  );
  assert.match(warnings.join(), /rule groups are shown as they were last stored.*a: too many/);
  world.kill("b");
  await assert.rejects(world.status(), { code: "ruler-unavailable" });
});

test("deleting a tenant deletes its rules and alert state, and no others", async () => {
  const world = await withRules([{ alert: "A", expr: "up" }]);
  await world.put([{ alert: "A", expr: "up" }], {}, "t2");
  await world.until(15);
  await world.bucket.put(tenantDeletionMark("t"), new Uint8Array(1));
  await world.deletedTenants.record("t", world.clock.nowMs());
  await world.until(30);
  const keys = (await Array.fromAsync(world.bucket.list(""))).map(({ key }) => key);
  assert.deepEqual(
    keys.filter((key) => key.includes("/t/")),
    [],
  );
  assert.equal(keys.filter((key) => key.includes("/t2/")).length, 2);
  assert.deepEqual(await world.status(), []);
});

test("a member that has not yet heard of a tenant's deletion accepts no rules for it", async () => {
  const world = new World();
  await world.bucket.put(tenantDeletionMark("t"), new Uint8Array(1));
  await new DeletedTenants(world).record("t", world.clock.nowMs());
  const group = groupOf({ name: "g", rules: [{ record: "r", expr: "up" }] });
  const api = new ConfigApi(
    { enableApi: true, federationEnabled: false, sourceTenantsMax: 0 },
    {
      source: world.rules,
      parser: { group: async () => ({ ok: true, value: group, warnings: [] }) },
      limits: { forTenant: () => defaultConfig().limits, version: 1 },
      deletedTenants: world.deletedTenants,
      onChange: async () => undefined,
    },
  );
  const put = { action: "put", namespace: "ns", body: new Uint8Array(0), overrides: [] } as const;
  await assert.rejects(api.config("t", put), { code: "tenant-deleted" });
  assert.deepEqual(await Array.fromAsync(world.bucket.list("rules/t/")), []);
});

test("a stopped ruler leaves no timer", async () => {
  const world = await withRules([{ record: "r", expr: "up" }]);
  await world.until(15);
  await world.stop("a");
  assert.equal(world.clock.timersWaiting, 0);
});

for (const seed of [1, 2, 3]) {
  test(`rulers come, go and die at random: no gap, and no alert is interrupted (seed ${seed}) [slow]`, async () => {
    const random = new SeededRandom(seed);
    const pick = (count: number): number => random.uint32() % count;
    const world = new World();
    world.scripts.set("up", () => [sample({})]);
    await world.start("r0");
    const names = ["a", "b", "c", "d", "e", "f"];
    for (const name of names) {
      const rules = [
        { record: name, expr: "up" },
        { alert: name, expr: "up", for: "50s" },
      ];
      await world.put(rules, { name, align_evaluation_time_on_interval: false });
    }
    await world.until(1);
    for (let round = 1; round <= 25; round++) {
      const id = `r${pick(4)}`;
      if (!world.live.has(id)) await world.start(id);
      else if (world.live.size > 1 && pick(2) === 0) await world.stop(id);
      else if (world.live.size > 1) {
        world.kill(id);
        await world.clock.advance(pick(12_000));
        world.live.delete(id);
      }
      await world.clock.advance(pick(25_000));
    }
    await world.clock.advance(20_000);
    for (const name of names) {
      const times = secondsOf(world, name).map((second) => Math.round(second * 1000));
      assert.deepEqual(
        new Set(times.slice(1).map((time, at) => time - (times[at] ?? 0))),
        new Set([10_000]),
      );
      assert.ok((times.at(-1) ?? 0) / 1000 > secondOf(world.clock.nowMs()) - 10.001);
      const starts = world.sent
        .filter(({ labels }) => labels[0]?.value === name)
        .map(({ startsAtMs }) => startsAtMs);
      assert.deepEqual(
        [...new Set(starts)].map((ms) => Math.round(secondOf(ms) * 1000)),
        [(times[0] ?? 0) + 50_000],
      );
    }
    assert.deepEqual(resolved(world), []);
    assert.ok(new Set(world.queries.map(({ by }) => by)).size > 2);
  });
}

for (const [fault, endSecond] of [
  ["reads", 400],
  ["writes", 400],
  ["reads", 2400],
] as const) {
  test(`after ${fault} failed for ${endSecond} s, catching up waits for senders' backlogs [slow]`, async () => {
    const world = await withRules([{ record: "r", expr: "sent" }]);
    if (fault === "reads") await world.put([{ alert: "A", expr: "sent" }], { name: "h" });
    const isAfter = (second: number): boolean => secondOf(world.clock.nowMs()) > second;
    world.isUnreadable = () => fault === "reads" && isAfter(25) && !isAfter(endSecond);
    world.scripts.set("sent", (second) => {
      return second <= 30 || isAfter(endSecond + 30) ? [sample({})] : [];
    });
    await world.until(25);
    world.writeFault = UNAVAILABLE;
    await world.until(endSecond);
    world.writeFault = undefined;
    await world.until(endSecond + 200);
    const samples = world.samples("r");
    assert.deepEqual(new Set(samples.map(([, value]) => value)), new Set([1]));
    const fromSecond = Math.max(10, endSecond + 200 - 1800);
    assert.deepEqual(
      secondsOf(world, "r").filter((second) => second >= fromSecond),
      everyTen(fromSecond, endSecond + 200),
    );
    assert.deepEqual(resolved(world), []);
  });
}

test("a deleted tenant whose rules cannot be deleted stops no other tenant's rules", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.put([{ record: "gone", expr: "up" }]);
  await world.put([{ record: "r", expr: "up" }], {}, "t2");
  await world.bucket.put(tenantDeletionMark("t"), new Uint8Array(1));
  await world.deletedTenants.record("t", world.clock.nowMs());
  world.bucket.before = ({ operation }) =>
    operation === "delete" ? Promise.reject(UNAVAILABLE) : undefined;
  await world.start("a");
  await world.until(30);
  assert.deepEqual([...world.written.keys()], ["r"]);
  world.bucket.before = () => undefined;
  await world.until(130);
  assert.deepEqual(await Array.fromAsync(world.bucket.list("rules/t/")), []);
});

/** Fails while the clock is between the two seconds. Its value is the second of the query. */
function failingBetween(world: World, from: number, to: number) {
  return (second: number) => {
    const now = secondOf(world.clock.nowMs());
    if (now > from && now <= to) throw UNAVAILABLE;
    return [sample({}, second)];
  };
}

for (const hasFailover of [false, true]) {
  test(`a rule that storage fails alone misses those times, and others go on (failover: ${hasFailover})`, async () => {
    const world = await withRules([
      { record: "flaky", expr: "far" },
      { record: "healthy", expr: "up" },
      { alert: "A", expr: "up", for: "1m" },
    ]);
    world.scripts.set("far", failingBetween(world, 25, 200));
    await world.until(105);
    assert.deepEqual(secondsOf(world, "healthy"), everyTen(10, 100));
    assert.deepEqual(startsOf(world), [70]);
    if (hasFailover) await replace(world, 115, 120);
    await world.until(300);
    assert.deepEqual(
      world.samples("flaky"),
      [10, 20, ...everyTen(210, 300)].map((second) => [second, second]),
    );
    assert.deepEqual(secondsOf(world, "healthy"), everyTen(10, 300));
    assert.deepEqual([startsOf(world), resolved(world)], [[70], []]);
  });
}

test("a time that several rules miss is counted once", async () => {
  const world = new World();
  await world.start("a");
  await world.put([
    { record: "flaky", expr: "far" },
    { record: "too", expr: "far" },
    { record: "healthy", expr: "up" },
  ]);
  world.scripts.set("far", failingBetween(world, 25, 200));
  await world.until(300);
  const { missed, iterations } = world.processes.get("a")?.ruler.groups[0]?.counts ?? {};
  assert.deepEqual(secondsOf(world, "flaky"), [10, 20, ...everyTen(210, 300)]);
  assert.deepEqual([missed, iterations], [18, 30]);
});

test("while only writes fail, and until senders have caught up, alerts start but do not end [slow]", async () => {
  const world = await withRules([
    { record: "r", expr: "sent" },
    { alert: "A", expr: "sent" },
    { alert: "Absent", expr: "lacking" },
  ]);
  world.setLimits({ rulerEvaluationDelayDurationMs: 10_000 });
  const isMissing = (second: number) => second > 25 && secondOf(world.clock.nowMs()) <= 430;
  world.scripts.set("sent", (second) => (isMissing(second) || second > 600 ? [] : [sample({})]));
  world.scripts.set("lacking", (second) => (isMissing(second) ? [sample({})] : []));
  await world.until(25);
  world.writeFault = UNAVAILABLE;
  await world.until(400);
  world.writeFault = undefined;
  await world.until(650);
  assert.deepEqual(
    world.samples("r"),
    everyTen(0, 610).map((second) => [second, second > 600 ? "stale" : 1]),
  );
  const ended = resolved(world).filter(({ labels }) => labels[0]?.value === "A");
  assert.deepEqual(
    ended.map(({ endsAtMs }) => secondOf(endsAtMs)),
    [620],
  );
  assert.deepEqual(startsOf(world), [10, 40]);
  const absent = resolved(world).find(({ labels }) => labels[0]?.value === "Absent");
  assert.ok((absent?.second ?? 0) > 430, "the backlog resolves what only its lack had started");
});

test("an owner whose clock is behind does not take alerts back in time", async () => {
  const world = await withRules([{ alert: "A", expr: "late" }]);
  world.scripts.set("late", (second) => (second >= 60 ? [sample({})] : []));
  await world.until(75);
  await world.stop("a");
  await world.start("b", { skewMs: -50_000 });
  await world.until(200);
  assert.deepEqual([startsOf(world), resolved(world)], [[60], []]);
});

test("a result that may lack samples is evaluated again, and is accepted only if that lasts", async () => {
  const world = await withRules([
    { record: "r", expr: "sent" },
    { alert: "A", expr: "sent" },
  ]);
  const isBriefly = () => Math.abs(secondOf(world.clock.nowMs()) - 50) < 25;
  world.isIncomplete = () => isBriefly() || secondOf(world.clock.nowMs()) > 205;
  world.scripts.set("sent", () => (isBriefly() ? [] : [sample({})]));
  await world.until(400);
  assert.deepEqual(
    world.samples("r"),
    everyTen(10, 400).map((second) => [second, 1]),
  );
  assert.deepEqual([startsOf(world), resolved(world)], [[10], []]);
});

test("deletions that cannot be read delay no alert", async () => {
  const world = await withRules([{ alert: "A", expr: "late" }]);
  world.warning = deletionWarning("cannot read the series deletions: down");
  world.isIncomplete = () => secondOf(world.clock.nowMs()) > 15;
  world.scripts.set("late", (second) => (second >= 30 ? [sample({})] : []));
  await world.until(35);
  assert.deepEqual(startsOf(world), [30]);
});

test("changes of a tenant's groups and a ring without rulers are counted", async () => {
  const world = await withRules([{ record: "r", expr: "up" }]);
  const metrics = async () => (await world.processes.get("a")?.registry.metrics()) ?? "";
  await world.put([{ record: "other", expr: "up" }]);
  await world.all.sync("t");
  await world.until(5);
  assert.match(await metrics(), /^cortex_ruler_config_updates_total\{user="t"\} 2$/m);
  assert.match(await metrics(), /^cortex_ruler_ring_check_errors_total 0$/m);
  world.live.clear();
  await world.until(6);
  assert.match(await metrics(), /^cortex_ruler_ring_check_errors_total 2$/m);
});
