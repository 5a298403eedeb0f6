/** A rule and its reader are edited together while a new owner catches up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { everyTen, sample, secondOf, World } from "./fixture.ts";

function rulesOf(world: World, env: string): { input: object; reader: object; expr: string } {
  const expr = `sum(r{env="${env}"})`;
  world.scripts.set("up", () => [sample({})]);
  world.scripts.set(expr, (at) => {
    const samples = world.samples(`r{env="${env}"}`);
    const [second = -Infinity, value] = samples.findLast(([one]) => one <= at) ?? [];
    return value === 1 && at - second <= 20 ? [sample({})] : [];
  });
  return {
    input: { record: "r", expr: "up", labels: { env } },
    reader: { alert: "A", expr },
    expr,
  };
}

function assertUninterrupted({ sent }: World): void {
  assert.equal(new Set(sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
  assert.ok(sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
}

test("an alert is held at repeated times while a second edit waits", async () => {
  const world = new World();
  const put = (env: string) => {
    const { input, reader } = rulesOf(world, env);
    return world.put([input, reader]);
  };
  await put("x");
  await world.start("a");
  await world.until(100);
  world.kill("a");
  await put("y");
  await world.until(115);
  world.failState(() => secondOf(world.clock.nowMs()) < 116);
  await world.start("a");
  await put("z");
  await world.until(200);
  assertUninterrupted(world);
});

for (const edited of ["the input", "both groups"]) {
  test(`a reader in another group misses no input if an edit of ${edited} waits`, async () => {
    const world = new World();
    const [before, after] = [rulesOf(world, "x"), rulesOf(world, "y")];
    await world.put([before.input], { name: "in" });
    await world.put([before.reader, { record: "s", expr: before.expr }], {
      name: "out",
      query_offset: "10s",
    });
    await world.start("a");
    await world.until(105);
    await world.stop("a");
    await world.until(141);
    world.scripts.set(
      "up",
      () => new Promise((done) => world.clock.after(1_000, () => done([sample({})]))),
    );
    await world.start("a");
    await world.put([after.input], { name: "in" });
    if (edited === "both groups")
      await world.put([after.reader], { name: "out", query_offset: "10s" });
    await world.until(edited === "both groups" ? 200 : 149);
    assertUninterrupted(world);
    if (edited === "the input")
      assert.deepEqual(
        world.samples("s"),
        everyTen(10, 130).map((second) => [second, 1]),
      );
  });
}

for (const tenant of ["s", "u"]) {
  test(`a federated reader in tenant ${tenant} misses no input whose edit waits`, async () => {
    const world = new World();
    const [before, after] = [rulesOf(world, "x"), rulesOf(world, "y")];
    const federated = { name: "out", query_offset: "10s", source_tenants: ["t"] };
    await world.put([before.input], { name: "in" });
    await world.put([before.reader, { record: "s", expr: before.expr }], federated, tenant);
    await world.start("a");
    await world.until(105);
    await world.stop("a");
    await world.until(141);
    world.scripts.set(
      "up",
      () => new Promise((done) => world.clock.after(1_000, () => done([sample({})]))),
    );
    await world.start("a");
    await world.put([after.input], { name: "in" });
    await world.until(149);
    assertUninterrupted(world);
    assert.deepEqual(
      world.samples("s"),
      everyTen(10, 130).map((second) => [second, 1]),
    );
  });
}

test("a late reader with a longer offset waits for its input's sample of the same time", async () => {
  const world = new World();
  world.scripts.set(
    "up",
    () => new Promise((done) => world.clock.after(1_000, () => done([sample({})]))),
  );
  world.scripts.set("r", (at) => (world.written.get("r")?.has(at) === true ? [sample({})] : []));
  await world.put([{ record: "r", expr: "up" }], { name: "in" });
  await world.put([{ record: "s", expr: "r" }], { name: "out", query_offset: "10s" });
  await world.start("a");
  await world.until(105);
  await world.stop("a");
  await world.until(141);
  await world.start("a");
  await world.until(165);
  // The evaluation at second 140 is on time, and so does not wait.
  assert.deepEqual(
    world.samples("s").slice(0, 12),
    everyTen(10, 120).map((second) => [second, 1]),
  );
});
