/** Ingesters refuse samples that are an hour behind the tenant's newest. Times are in seconds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labelValue } from "../../src/model/labels.ts";
import { sample, secondOf, World } from "./fixture.ts";

const HOUR = 3600;
const RECORD = { record: "r", expr: "up" };
const READERS = [
  { alert: "Steady", expr: "r > 0" },
  { alert: "Absent", expr: "absent(r)" },
];

async function started(): Promise<World> {
  const world = new World();
  world.ageMsMax = 1000 * HOUR;
  const has = (at: number, range = 300) =>
    world.samples("r").some(([second]) => second <= at && at - second < range);
  const answer = (query: string, holds: (at: number) => boolean) =>
    world.scripts.set(query, (at) => (holds(at) ? [sample({})] : []));
  answer("up", () => true);
  for (const query of ["r > 0", 'count({__name__="r"})']) answer(query, has);
  answer("absent(r)", (at) => !has(at));
  for (const range of [2 * HOUR, 4 * HOUR])
    answer(`absent_over_time({__name__="r"}[${1000 * range}ms])`, (at) => !has(at, range));
  await world.start("a");
  return world;
}

async function downtime(world: World, from: number, to: number, options = {}): Promise<number> {
  await world.until(from);
  // A reader in another group may have run before the first sample.
  world.sent.splice(0, Infinity, ...world.sent.filter(isSteady));
  await world.stop("a");
  await world.until(to);
  const { ruler } = await world.start("b", options);
  await world.until(to + 1200);
  const sent = world.sent.filter((one) => isSteady(one) || secondOf(one.endsAtMs) > from);
  assert.ok(sent.length > 0 && sent.every(isSteady), "Absent has not fired");
  assert.equal(new Set(sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
  assert.ok(sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
  return ruler.groups.find(({ plan }) => plan.stored.name === "g")!.counts.missed;
}

function isSteady({ labels }: World["sent"][number]): boolean {
  return labelValue(labels, "alertname") === "Steady";
}

function holes(world: World): number {
  const samples = world.samples("r");
  return (samples.at(-1)![0] - samples[0]![0]) / 60 + 1 - samples.length;
}

for (const isApart of [false, true]) {
  for (const [cause, offset, down, options] of [
    ["offset", "45m", 28 * 60, {}],
    ["catch-up", "1m", 90 * 60, { maxCatchUpMs: 7_200_000, forOutageToleranceMs: 7_200_000 }],
  ] as const) {
    test(`times that a long ${cause} makes too old are a gap for ${isApart ? "other groups" : "their group"}`, async () => {
      const world = await started();
      const schedule = { interval: "1m", query_offset: offset };
      await world.put(isApart ? [RECORD] : [RECORD, ...READERS], schedule);
      if (isApart) await world.put(READERS, { ...schedule, name: "readers" });
      const missed = await downtime(world, 630, 630 + down, options);
      assert.ok(missed > 10);
      assert.equal(missed, holes(world));
    });
  }
}

test("so is the latest time of a long interval [slow]", async () => {
  const world = await started();
  await world.put([RECORD, ...READERS], { interval: "2h" });
  await world.until(2 * HOUR);
  const next = world.samples("r")[0]![0] + 2 * HOUR;
  assert.equal(await downtime(world, next - 300, next + HOUR + 600), 1);
});

test("an offset that is always too long is the rule's own failure, and names the setting", async () => {
  const world = await started();
  await world.put([RECORD, ...READERS], { interval: "1m", query_offset: "2h" });
  await world.until(300);
  const [group] = await world.status();
  assert.match(group?.rules[0]?.lastError ?? "", /too-old.*out_of_order_time_window/);
  assert.equal(labelValue(world.sent[0]!.labels, "alertname"), "Absent");
});

for (const others of [[], [sample({ a: "other" })]]) {
  test(`a stale marker that is too old beside ${others.length} series is written at the first time that is not`, async () => {
    const world = await started();
    world.scripts.set("up", (at) => [...(at <= 600 - 45 * 60 ? [sample({})] : []), ...others]);
    await world.put([RECORD], { interval: "1m", query_offset: "45m" });
    await world.until(630);
    await world.stop("a");
    await world.until(630 + 16 * 60);
    const { ruler } = await world.start("b");
    await world.until(2400);
    const { missed } = ruler.groups[0]!.counts;
    assert.ok(missed > 0);
    assert.deepEqual(world.samples("r").at(-1), [660 - 45 * 60 + 60 * missed, "stale"]);
  });
}

/** A sender writes `r{a="shared"}` too from `pushedAt`, which is beyond the window for the rule's sample times. */
async function besideSender(sharedUntil: number, pushedAt: number): Promise<World> {
  const world = await started();
  world.outOfOrderMsMax = 30 * 60_000;
  world.scripts.set("up", (at) => [
    sample({}),
    ...(at <= sharedUntil ? [sample({ a: "shared" })] : []),
    ...(at >= 720 && at <= 780 ? [sample({ a: "brief" })] : []),
  ]);
  void world.clock.after(1000 * pushedAt, () =>
    world.push({ __name__: "r", a: "shared" }, [pushedAt]),
  );
  return world;
}

const BRIEF = [
  [720, 1],
  [780, 1],
  [840, "stale"],
];

for (const sharedUntil of [600, Infinity]) {
  const refused = sharedUntil === Infinity ? "sample" : "stale marker";

  test(`series end beside a ${refused} that is always outside the out-of-order window`, async () => {
    const world = await besideSender(sharedUntil, 2430 + 600);
    await world.put([RECORD], { interval: "1m", query_offset: "40m" });
    await world.until(2400 + 1200);
    assert.deepEqual(world.samples('r{a="brief"}'), BRIEF);
    const { failures } = world.processes.get("a")!.ruler.groups[0]!.counts;
    assert.equal(failures.user, sharedUntil === Infinity ? 10 : 0);
  });

  test(`series end beside a ${refused} that a catch-up finds outside the out-of-order window`, async () => {
    const world = await besideSender(sharedUntil, 3000);
    await world.put([RECORD, { record: "reader", expr: "r > 0" }], { interval: "1m" });
    await world.until(630);
    await world.stop("a");
    await world.until(3030);
    const { ruler } = await world.start("b", { maxCatchUpMs: 1000 * HOUR });
    await world.until(4000);
    assert.deepEqual(world.samples('r{a="brief"}').slice(0, 3), BRIEF);
    assert.equal(holes(world), 0);
    if (sharedUntil === Infinity) return;
    assert.equal(ruler.groups[0]!.counts.missed, 0);
    assert.equal(world.samples("reader").length, world.samples("r").length);
  });
}
