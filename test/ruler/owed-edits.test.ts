/** A recording rule is edited while it owes evaluations, or before a new owner has evaluated it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
const record = (env: string) => ({ record: "r", expr: "up", labels: { env } });

/** Records up to second 100. Storage fails all queries of the next owner until second 165. */
async function withFailingOwner(put: (world: World) => Promise<void>): Promise<World> {
  const world = new World();
  world.overwrites = true;
  world.scripts.set("up", () => {
    const now = secondOf(world.clock.nowMs());
    if (now > 105 && now < 165) throw UNAVAILABLE;
    return [sample({})];
  });
  await put(world);
  await world.start("a");
  await world.until(105);
  await world.stop("a");
  await world.start("a");
  await world.until(155);
  return world;
}

test("it makes up its times even if its new owner has evaluated none", async () => {
  const put = (world: World, env: string) => {
    const expr = `sum(r{env="${env}"})`;
    world.scripts.set(expr, (at) =>
      world.written.get(`r{env="${env}"}`)?.get(at) === 1 ? [sample({})] : [],
    );
    return world.put([record(env), { alert: "A", expr }]);
  };
  const world = await withFailingOwner((one) => put(one, "x"));
  await put(world, "y");
  await world.until(250);
  assert.deepEqual(world.samples('r{env="y"}'), ones(110, 250));
  assert.deepEqual(world.samples('r{env="x"}').slice(0, 11), [...ones(10, 100), [110, "stale"]]);
  assert.deepEqual(
    new Set(world.sent.map(({ startsAtMs }) => secondOf(startsAtMs))),
    new Set([10]),
  );
  assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
});

test("it leaves the last owner's series to the group that its old definition moves to", async () => {
  const world = await withFailingOwner((one) => one.put([record("x")]));
  await world.put([record("x")], { name: "other" });
  await world.put([record("y")]);
  await world.until(250);
  assert.deepEqual(world.samples('r{env="x"}'), [...ones(10, 100), ...ones(160, 250)]);
});

test("its marker replaces no sample of the last owner if the offset grows too", async () => {
  const world = await withFailingOwner((one) => one.put([record("x")]));
  await world.put([record("y")], { query_offset: "30s" });
  await world.until(250);
  assert.deepEqual(world.samples('r{env="x"}').slice(0, 10), ones(10, 100));
});

test("it waits for senders after a write outage before it records any time", async () => {
  const world = new World();
  world.scripts.set("up", (at) => {
    const isHeld = at > 100 && secondOf(world.clock.nowMs()) < 235;
    return [sample({}, isHeld ? 0 : 1)];
  });
  await world.put([record("x")]);
  await world.start("a");
  await world.until(105);
  world.writeFault = UNAVAILABLE;
  await world.until(200);
  await world.put([record("y")]);
  await world.until(225);
  world.writeFault = undefined;
  await world.until(300);
  assert.deepEqual(world.samples('r{env="y"}'), ones(110, 300));
});

for (const [change, edit] of [
  ["labels", record("y")],
  ["results", { record: "r", expr: "edited" }],
] as const) {
  const started = async (): Promise<World> => {
    const world = new World();
    world.overwrites = true;
    world.scripts.set("up", () => [sample({})]);
    world.scripts.set("edited", () => [sample({ env: "y" })]);
    await world.put([{ record: "r", expr: "up" }]);
    await world.start("a");
    return world;
  };

  test(`old series end if new ${change} come before a new owner's first evaluation`, async () => {
    const world = await started();
    await world.until(102);
    await world.stop("a");
    await world.start("a");
    await world.until(105);
    await world.put([edit]);
    await world.until(150);
    assert.deepEqual(world.samples("r"), [...ones(10, 100), [110, "stale"]]);
    assert.deepEqual(world.samples('r{env="y"}'), ones(110, 150));
  });

  for (const when of ["before", "after"]) {
    test(`new ${change} ${when} a takeover by a clock that is behind double no time`, async () => {
      const world = await started();
      await world.until(100);
      world.kill("a");
      if (when === "before") await world.put([edit]);
      await world.start("a", { skewMs: -60_000 });
      await world.until(105);
      await world.put([edit]);
      await world.until(210);
      assert.deepEqual(world.samples("r"), [...ones(10, 100), [110, "stale"]]);
      assert.deepEqual(world.samples('r{env="y"}'), ones(110, 150));
    });
  }
}

/** `sum(r)`, as queries see it. */
function scriptSum(world: World): void {
  world.scripts.set("sum(r)", (at) => {
    const live = [...world.written.keys()].filter((series) => {
      const [second = -Infinity, value] =
        world.samples(series).findLast(([one]) => one <= at) ?? [];
      return series.startsWith("r{") && value === 1 && at - second < 300;
    });
    return live.length > 0 ? [sample({}, live.length)] : [];
  });
}

/** Storage fails the query `up` from second 105 to `until`. */
function withFailingInput(until: number): World {
  const world = new World();
  world.scripts.set("up", () => {
    const now = secondOf(world.clock.nowMs());
    if (now > 105 && now < until) throw UNAVAILABLE;
    return [sample({})];
  });
  scriptSum(world);
  return world;
}

test("old series last until the new ones begin if storage fails right after new labels", async () => {
  const world = withFailingInput(165);
  await world.put([record("x")]);
  await world.put([{ record: "s", expr: "sum(r)" }], { name: "out", query_offset: "10s" });
  await world.start("a");
  await world.until(104);
  await world.put([record("y")]);
  await world.until(250);
  assert.deepEqual(world.samples('r{env="x"}'), [...ones(10, 100), [110, "stale"]]);
  assert.deepEqual(world.samples("s"), ones(10, 240));
});

test("new labels end no series that another rule continues", async () => {
  const world = withFailingInput(0);
  world.overwrites = true;
  world.scripts.set("labelled", () => [sample({ env: "x" })]);
  await world.put([record("x")]);
  await world.start("a");
  await world.until(104);
  await world.put([record("y"), { record: "r", expr: "labelled" }]);
  await world.until(150);
  assert.deepEqual(world.samples('r{env="x"}'), ones(10, 150));
  assert.deepEqual(world.samples('r{env="y"}'), ones(110, 150));
});

for (const home of ["its group", "another group"]) {
  test(`a move counts what it owes as missed, and holds an alert in ${home}`, async () => {
    const world = withFailingInput(205);
    const alert = { alert: "A", expr: "sum(r)" };
    const staying = home === "its group" ? alert : { record: "other", expr: "none" };
    await world.put([record("x"), staying]);
    if (staying !== alert) await world.put([alert], { name: "out", query_offset: "10s" });
    const { ruler } = await world.start("a");
    // It waits for senders.
    await world.until(215);
    await world.put([record("x")], { name: "new" });
    await world.put([staying]);
    await world.until(700);
    assert.deepEqual(
      world.samples('r{env="x"}').filter(([, value]) => value === 1),
      [...ones(10, 100), ...ones(220, 700)],
    );
    assert.equal(ruler.groups.find(({ plan }) => plan.stored.name === "g")?.counts.missed, 11);
    assert.equal(new Set(world.sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
    assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
  });
}

test("old series end after their last sample if an owing rule gets a longer offset too", async () => {
  const world = withFailingInput(255);
  world.overwrites = true;
  await world.put([record("x")]);
  await world.start("a");
  await world.until(245);
  await world.put([record("y")], { query_offset: "30s" });
  await world.until(400);
  assert.deepEqual(world.samples('r{env="x"}').slice(0, 11), [...ones(10, 100), [110, "stale"]]);
  assert.deepEqual(world.samples('r{env="y"}'), ones(80, 370));
});

test("an owing rule ends its old series in time beside a rule with its name", async () => {
  const world = withFailingInput(165);
  const namesake = { record: "r", expr: "none" };
  await world.put([record("x"), namesake]);
  await world.start("a");
  await world.until(155);
  await world.put([record("y"), namesake]);
  await world.until(250);
  assert.deepEqual(world.samples('r{env="x"}').slice(0, 11), [...ones(10, 100), [110, "stale"]]);
});

test("a group that is deleted logs the evaluations that it owes", async () => {
  const world = withFailingInput(165);
  await world.put([record("x")]);
  await world.start("a");
  await world.until(155);
  await world.rules.remove("t", "ns", "g");
  await world.all.sync("t");
  await world.until(160);
  assert.match(JSON.stringify(world.logger), /"missed":5.*a removed rule has missed evaluations/);
});

test("a rule that is removed from a late group logs the times that have passed", async () => {
  const world = new World();
  const wait = (): Promise<[]> =>
    new Promise((done) => void world.clock.after(45_000, () => done([])));
  world.scripts.set("slow", (at) => (at === 20 ? wait() : []));
  const kept = { record: "kept", expr: "slow" };
  await world.put([kept, { record: "moved", expr: "1" }]);
  await world.start("a");
  await world.until(25);
  await world.put([kept]);
  await world.until(80);
  assert.match(JSON.stringify(world.logger), /"missed":3.*a removed rule has missed evaluations/);
});

function assertUninterrupted({ sent }: World): void {
  assert.equal(new Set(sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
  assert.ok(sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
}

test("old series last until the new ones begin beside a rule with their name", async () => {
  const world = withFailingInput(165);
  const namesake = { record: "r", expr: "none" };
  await world.put([record("x"), namesake]);
  await world.put([{ alert: "A", expr: "sum(r)" }], { name: "out", query_offset: "10s" });
  await world.start("a");
  await world.until(104);
  await world.put([record("y"), namesake]);
  await world.until(250);
  assertUninterrupted(world);
  assert.deepEqual(world.samples('r{env="x"}'), [...ones(10, 100), [110, "stale"]]);
});

test("new labels and a longer offset end no series that another rule continues", async () => {
  const world = withFailingInput(0);
  world.scripts.set("labelled", () => [sample({ env: "x" })]);
  await world.put([record("x")]);
  await world.start("a");
  await world.until(104);
  await world.put([record("y"), { record: "r", expr: "labelled" }], { query_offset: "30s" });
  await world.until(180);
  assert.deepEqual(world.samples('r{env="x"}'), ones(10, 150));
});

test("an alert is held if its input has moved while no ruler ran", async () => {
  const world = withFailingInput(0);
  await world.put([record("x")]);
  await world.put([{ alert: "A", expr: "sum(r)" }], { name: "out", query_offset: "10s" });
  await world.start("a");
  await world.until(105);
  await world.stop("a");
  await world.put([record("x")], { name: "new" });
  await world.rules.remove("t", "ns", "g");
  await world.until(505);
  await world.start("a");
  await world.until(1000);
  assertUninterrupted(world);
});

for (const stop of ["kill", "stop"] as const) {
  test(`new labels and a longer offset after a ${stop} count no time twice`, async () => {
    const world = withFailingInput(0);
    world.overwrites = true;
    await world.put([record("x")]);
    await world.start("a");
    await world.until(103);
    await world[stop]("a");
    await world.put([record("y")], { query_offset: "30s" });
    await world.until(114);
    await world.start("a");
    await world.until(180);
    assert.deepEqual(world.samples('r{env="x"}'), [...ones(10, 100), [110, "stale"]]);
    assert.deepEqual(world.samples('r{env="y"}'), ones(110, 150));
  });
}

test("an alert is held if an owing input moves and a rule with its name stays", async () => {
  const world = withFailingInput(455);
  const staying = [
    { record: "r", expr: "none", labels: { env: "z" } },
    { alert: "A", expr: "sum(r)" },
  ];
  await world.put([record("x"), ...staying]);
  await world.start("a");
  await world.until(465);
  await world.put([record("x")], { name: "new" });
  await world.put(staying);
  await world.until(900);
  assertUninterrupted(world);
});

for (const owner of ["the same", "a new"]) {
  test(`a shorter offset skips none of the sample times that it owes, on ${owner} owner`, async () => {
    const world = new World();
    world.scripts.set("up", () => [sample({})]);
    await world.put([record("x")], { query_offset: "30s" });
    await world.start("a");
    await world.until(105);
    world.writeFault = UNAVAILABLE;
    await world.until(130);
    await world.put([record("y")], { query_offset: "30s" });
    await world.until(145);
    await world.put([record("y")]);
    if (owner === "a new") {
      await world.until(152);
      await world.stop("a");
      await world.start("a");
    }
    world.writeFault = undefined;
    await world.until(200);
    assert.deepEqual(world.samples('r{env="y"}'), ones(80, 200));
  });
}

test("an old series ends even where a failed write of the time of its marker was stored", async () => {
  const world = withFailingInput(0);
  await world.put([record("x")]);
  await world.start("a");
  await world.until(105);
  world.writeFault = UNAVAILABLE;
  await world.until(140);
  world.written.get('r{env="x"}')?.set(110, 1);
  await world.put([record("y")]);
  await world.until(145);
  world.writeFault = undefined;
  await world.until(200);
  assert.deepEqual(world.samples('r{env="x"}'), [...ones(10, 110), [120, "stale"]]);
});

test("readers have a gap if it leaves and comes back between two of their attempts", async () => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  world.scripts.set("r", (at) =>
    world.samples('r{env="x"}').some(([second]) => at - 300 < second && second <= at)
      ? [sample({})]
      : [],
  );
  const reader = { alert: "A", expr: "r" };
  await world.put([record("x"), reader]);
  await world.start("a");
  await world.until(105);
  world.writeFault = UNAVAILABLE;
  await world.until(500);
  world.writeFault = undefined;
  await world.until(532);
  await world.put([reader]);
  await world.until(537);
  await world.put([record("x"), reader]);
  await world.until(700);
  assert.deepEqual([...new Set(world.sent.map(({ startsAtMs }) => secondOf(startsAtMs)))], [10]);
});
