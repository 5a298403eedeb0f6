import assert from "node:assert/strict";
import { test } from "node:test";
import { jsonParts } from "../../src/base/json-parts.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { finish } from "../../src/base/work.ts";
import { Claim } from "../../src/ruler/memory.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import { decodeAlertState, encodeAlertState } from "../../src/ruler/store/state-format.ts";
import { groupOf, sample, World } from "./fixture.ts";

const MIB = 1 << 20;
const { signal } = new AbortController();
const many = (count: number) => Array.from({ length: count }, (_, at) => sample({ id: `${at}` }));
const rulesOf = async (world: World, tenant = "t") =>
  (await world.status(tenant)).flatMap(({ rules }) => rules);

for (const [kind, rule] of Object.entries({
  alerts: { alert: "A", expr: "big" },
  series: { record: "r", expr: "big" },
  "long annotations": { alert: "A", expr: "some", annotations: { a: '{{ printf "%8000d" 1 }}' } },
})) {
  test(`a rule with too many ${kind} fails alone, and runs again once it fits`, async () => {
    const world = new World();
    const memory = new ProcessMemory(4 * MIB);
    world.scripts.set("big", (second) => many(second < 25 ? 5000 : 2));
    world.scripts.set("some", (second) => many(second < 25 ? 200 : 2));
    world.scripts.set("up", () => many(1));
    await world.start("a", { memory });
    await world.put([rule, { alert: "Small", expr: "up" }]);
    await world.until(21);
    const [large, small] = await rulesOf(world);
    assert.match(large?.lastError ?? "", /no memory for \d+ .* 4 MiB.*more memory, or aggregate/);
    assert.equal(small?.state, "firing");
    assert.ok(memory.bytesOf("alerts") < 10_000);
    await world.until(31);
    assert.equal((await rulesOf(world))[0]?.health, "ok");
    await world.stop("a");
    assert.equal(memory.bytesOf("alerts"), 0);
  });
}

test("rules that each fit stop at the tenant's room, and a smaller tenant's alerts still fire [slow]", async () => {
  const world = new World();
  const memory = new ProcessMemory(8 * MIB);
  world.scripts.set("some", () => many(100));
  world.scripts.set("up", () => many(3));
  await world.start("a", { memory });
  await world.put(Array.from({ length: 60 }, (_, at) => ({ alert: `A${at}`, expr: "some" })));
  await world.until(11);
  const health = async () => (await rulesOf(world)).map((one) => one.health);
  const before = await health();
  assert.deepEqual(new Set(before), new Set(["ok", "err"]));
  await world.put([{ alert: "Small", expr: "up" }], {}, "other");
  await world.until(41);
  assert.equal((await rulesOf(world, "other"))[0]?.alerts?.length, 3);
  assert.deepEqual(await health(), before);
  assert.ok(memory.lastingBytes <= memory.capacityBytes);
});

test("a tenant whose series fill the memory keeps its ordinary rules", async () => {
  const world = new World();
  const memory = new ProcessMemory(64 * MIB);
  memory.hold("heads", "t").set(memory.capacityBytes);
  world.scripts.set("up", () => many(100));
  await world.put([{ alert: "A", expr: "up" }]);
  await world.start("a", { memory });
  await world.until(11);
  assert.equal((await rulesOf(world))[0]?.alerts?.length, 100);
});

test("rules leave a small tenant's series room when large heads have filled the memory", () => {
  const memory = new ProcessMemory(512 * MIB);
  memory.hold("heads", "large").set(0.96 * memory.capacityBytes);
  memory.hold("heads", "small").set(MIB);
  for (const owner of ["alerts", "rule-groups"] as const) {
    const claim = new Claim(memory, owner, "large");
    while (claim.tryAdd(10_000));
    assert.ok(claim.bytes > MIB);
  }
  assert.ok(memory.roomFor("small") > MIB);
});

test("stored alerts that do not fit a smaller process are not loaded [slow]", async () => {
  const world = new World();
  world.scripts.set("big", () => many(5000));
  await world.start("a");
  await world.put([{ alert: "A", expr: "big" }]);
  await world.until(11);
  await world.stop("a");
  const memory = new ProcessMemory(2 * MIB);
  await world.start("a", { memory });
  assert.equal(memory.bytesOf("alerts"), 0);
  await world.until(21);
  assert.match((await rulesOf(world))[0]?.lastError ?? "", /no memory for 5000 alerts/);
});

test("groups that do not fit are refused, and a start loads those that do", async () => {
  const world = new World();
  const group = (at: number) => groupOf({ name: `g${at}`, rules: [{ record: "r", expr: "up" }] });
  for (let at = 0; at < 200; at++) await world.rules.put("large", "ns", group(at));
  await world.rules.put("small", "ns", group(0));
  const memory = new ProcessMemory(4 * MIB);
  const rules = new BucketRules(world.bucket, world.clock, 300, memory);
  const loaded = await rules.loadAll(signal);
  const { groups = [], problems = [] } = loaded.get("large") ?? {};
  assert.equal(loaded.get("small")?.groups.length, 1);
  assert.ok(groups.length > 50 && problems.length > 50);
  assert.match(problems[0]?.message ?? "", /no memory for the group.*delete some/);
  assert.ok(memory.lastingBytes <= memory.capacityBytes);
  await assert.rejects(rules.put("large", "ns", group(200)), /no memory for a group of 1 rules/);
  assert.equal(await rules.remove("large", "ns"), 200);
  await rules.remove("small");
  await rules.loadAll(signal);
  assert.equal(memory.lastingBytes, 0);
});

test("JSON in steps is that of JSON.stringify, and is read back", () => {
  const labels = [{ name: "a", value: 'é"}{\\' }];
  const alert = { labels, annotations: labels, value: "1e+00", activeAtMs: 1 };
  const alerts = Array.from({ length: 3000 }, () => alert);
  const rules = [alerts, []].map((some) => ({ name: "{", labels, alerts: some }));
  const state = { evaluatedAtMs: 2, rules };
  const bytes = finish(encodeAlertState(state));
  assert.equal(Buffer.from(bytes).toString(), JSON.stringify({ version: 1, ...state }));
  assert.deepEqual(finish(decodeAlertState(bytes)), state);
  assert.throws(() => finish(decodeAlertState(bytes.subarray(0, -9))));
  assert.equal(String(finish(jsonParts({ a: undefined }, ["a"]))), "{}");
});
