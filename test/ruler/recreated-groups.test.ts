/** A group that was deleted while its owner was down starts anew. One that was only out of sight continues. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type RuleSource, storedGroup, type TenantRules } from "../../src/ruler/store/source.ts";
import { everyTen, groupOf, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const RULES = [
  { record: "r", expr: "one" },
  { alert: "A", expr: "up" },
];
const stored = (name: string, rules: readonly object[], interval = "10s") =>
  storedGroup(
    "t",
    "ns",
    groupOf({ name, interval, rules, align_evaluation_time_on_interval: true }),
  );
const OTHER = stored("other", [{ record: "k", expr: "one" }]);
const WHOLE: TenantRules = { groups: [OTHER, stored("g", RULES)], problems: [] };
const WITHOUT: TenantRules = { groups: [OTHER], problems: [] };
const BROKEN: TenantRules = { groups: [OTHER], problems: [{ namespace: "ns", message: "bad" }] };

/** Rule files. Undefined: they cannot be listed. */
function files(world: World, at: (second: number) => TenantRules | undefined) {
  const load = async () => at(secondOf(world.clock.nowMs())) ?? Promise.reject(UNAVAILABLE);
  const source: RuleSource = { load, loadAll: async () => new Map([["t", await load()]]) };
  return { source, pollIntervalMs: 5000 };
}

function worldWithAlertUntil(endSecond: number): World {
  const world = new World();
  world.scripts.set("one", () => [sample({})]);
  world.scripts.set("up", (at) => (at < endSecond ? [sample({})] : []));
  return world;
}

function assertStartedAnew(world: World): void {
  assert.deepEqual(
    world.sent.filter(({ second }) => second > 44),
    [],
  );
  assert.deepEqual(
    world.samples("r").flatMap(([second]) => (second > 44 ? second : [])),
    everyTen(210, 400),
  );
}

for (const next of ["a", "b"]) {
  test(`a group that is deleted after its owner's crash starts anew on ruler ${next}`, async () => {
    const world = worldWithAlertUntil(100);
    await world.put(RULES);
    await world.put([{ record: "k", expr: "one" }], { name: "other" });
    await world.start("a");
    await world.until(44);
    world.kill("a");
    world.live.clear();
    await world.rules.remove("t", "ns", "g");
    await world.start(next);
    await world.until(205);
    await world.put(RULES);
    await world.until(400);
    assertStartedAnew(world);
  });
}

test("so does one whose file is removed across a restart", async () => {
  const world = worldWithAlertUntil(100);
  const options = files(world, (at) => (at < 44 || at >= 205 ? WHOLE : WITHOUT));
  await world.start("a", options);
  await world.until(44);
  await world.stop("a");
  await world.start("a", options);
  await world.until(400);
  assertStartedAnew(world);
});

/** Without `scriptForState`, only the stored state can tell the start. */
function assertContinued(world: World, sinceSecond: number): void {
  assert.ok(world.sent.some(({ second }) => second > sinceSecond));
  assert.equal(new Set(world.sent.map(({ startsAtMs }) => startsAtMs)).size, 1);
  assert.ok(world.sent.every(({ endsAtMs, second }) => secondOf(endsAtMs) > second));
}

const OUT_OF_SIGHT: Record<string, (second: number) => TenantRules | undefined> = {
  "its file is missing for a moment": (at) => (at < 95 ? WITHOUT : WHOLE),
  "its file is unreadable": () => BROKEN,
  "its file is missing and then unreadable": (at) => (at < 60 ? WITHOUT : BROKEN),
  "its file is missing and then none can be listed": (at) => (at < 60 ? WITHOUT : undefined),
  "the directory is empty": () => ({ groups: [], problems: [] }),
};
for (const [name, meanwhile] of Object.entries(OUT_OF_SIGHT)) {
  test(`a group keeps its alerts if, after a start, ${name}`, async () => {
    const world = worldWithAlertUntil(Infinity);
    const options = files(world, (at) => (at < 44 || at >= 205 ? WHOLE : meanwhile(at)));
    await world.start("a", options);
    await world.until(44);
    await world.stop("a");
    await world.start("a", options);
    await world.until(400);
    assertContinued(world, 300);
  });
}

test("an alert that still holds when its file is back within 5 minutes keeps its start", async () => {
  const world = worldWithAlertUntil(Infinity);
  world.scriptForState("A");
  const options = files(world, (at) => (at < 44 || at >= 205 ? WHOLE : WITHOUT));
  await world.start("a", options);
  await world.until(44);
  await world.stop("a");
  await world.start("a", options);
  await world.until(400);
  assertContinued(world, 300);
});

test("a run with the wrong rule storage costs no alert", async () => {
  const world = worldWithAlertUntil(Infinity);
  for (const [rules, until] of [
    [WHOLE, 45],
    [WITHOUT, 205],
    [WHOLE, 400],
  ] as const) {
    await world.start(
      "a",
      files(world, () => rules),
    );
    await world.until(until);
    await world.stop("a");
  }
  assertContinued(world, 300);
});

for (const interval of ["10s", "5m"]) {
  test(`a ruler that gets a file late continues from one that has run it every ${interval}`, async () => {
    const world = worldWithAlertUntil(Infinity);
    const whole = { groups: [OTHER, stored("g", RULES, interval)], problems: [] };
    world.views.set("a", ["a"]).set("b", ["b"]);
    await world.start(
      "a",
      files(world, () => whole),
    );
    await world.until(345);
    await world.start(
      "b",
      files(world, (at) => (at < 500 ? WITHOUT : whole)),
    );
    await world.until(495);
    await world.stop("a");
    await world.until(1000);
    assertContinued(world, 600);
  });
}
