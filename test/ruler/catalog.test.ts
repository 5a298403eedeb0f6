import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { groupOf, secondOf, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

for (const failing of ["get", "list"]) {
  test(`a change applies within seconds of a failed ${failing}, not at the next poll`, async () => {
    const world = new World();
    await world.start("a");
    await world.rules.put("t", "ns", groupOf({ name: "g", rules: [{ record: "r", expr: "up" }] }));
    world.bucket.before = ({ operation }) => {
      if (operation === failing) throw new OpError("object-storage-unavailable", "503");
    };
    await world.all.sync("t");
    await world.until(12);
    assert.equal((await world.status()).length, 0);
    world.bucket.before = () => undefined;
    await world.until(18);
    assert.equal((await world.status()).length, 1);
  });
}

test("an empty namespace is not an empty list of rules [slow]", async (t) => {
  const { call, stop } = await start();
  t.after(stop);
  assert.equal((await call("GET", "/prometheus/config/v1/rules/")).status, 404);
});

test("objects that do not respond delay other tenants for seconds only [slow]", async () => {
  const world = new World();
  const rules = [{ record: "r", expr: "up" }];
  await world.put(rules);
  for (let at = 0; at < 40; at++) await world.put(rules, { name: `g${at}` }, "bad");
  const get = world.bucket.get.bind(world.bucket);
  world.bucket.get = (key, sizeMaxBytes, signal) =>
    key.startsWith("rules/bad/")
      ? new Promise((_, reject) => signal?.addEventListener("abort", () => reject(new Error())))
      : get(key, sizeMaxBytes, signal);
  await world.start("a");
  await world.until(12);
  assert.equal((await world.status()).length, 1);
  world.bucket.get = get;
  await world.until(55);
  assert.equal((await world.status("bad")).length, 40);
});

test("nor do they keep their tenant's other groups from loading [slow]", async () => {
  const world = new World();
  for (let at = 0; at < 40; at++)
    await world.put([{ record: "r", expr: "up" }], { name: `g${at}` });
  const slow = (await Array.fromAsync(world.bucket.list("rules/"))).slice(0, 16);
  const get = world.bucket.get.bind(world.bucket);
  world.bucket.get = (key, sizeMaxBytes, signal) =>
    slow.some((one) => one.key === key)
      ? new Promise((_, reject) => signal?.addEventListener("abort", () => reject(new Error())))
      : get(key, sizeMaxBytes, signal);
  await world.start("a");
  await world.until(65);
  assert.equal((await world.status()).length, 24);
});

test("the time of the last successful reload follows changes that load without a problem", async () => {
  const world = new World();
  const { registry } = await world.start("a", { pollIntervalMs: 10_000 });
  const reloadedAt = async (second: number): Promise<number | undefined> => {
    await world.until(second);
    const pattern = /^cortex_ruler_config_last_reload_successful_seconds\{user="t"\} (.*)$/m;
    const value = pattern.exec(await registry.metrics())?.[1];
    return value === undefined ? undefined : secondOf(Number(value) * 1000);
  };
  assert.equal(await reloadedAt(5), undefined);
  await world.put([{ record: "r", expr: "up" }]);
  assert.equal(await reloadedAt(45), 5);
  await world.put([{ record: "r", expr: "down" }]);
  assert.equal(await reloadedAt(75), 45);
  const broken = "rules/t/bnM=/YmFk";
  await world.bucket.put(broken, Buffer.from("not a group"));
  assert.equal(await reloadedAt(95), 45);
  await world.bucket.delete(broken);
  assert.equal(await reloadedAt(125), 100);
  await world.rules.remove("t");
  assert.equal(await reloadedAt(145), undefined);
});
