import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { ConfigApi } from "../../src/ruler/api/config-api.ts";
import { RuleParser } from "../../src/ruler/rules/parse-thread.ts";
import { World } from "./fixture.ts";

/** Bucket calls and listed objects, when each group is looked up, stored and then deleted through the API of three rulers. */
async function costOf(count: number): Promise<number> {
  const world = new World();
  for (const id of ["a", "b", "c"]) await world.start(id);
  await world.until(1);
  const { limits } = defaultConfig();
  const api = new ConfigApi(
    { enableApi: true, federationEnabled: false, sourceTenantsMax: 0 },
    {
      source: world.rules,
      parser: new RuleParser(),
      limits: { forTenant: () => limits, version: 1 },
      deletedTenants: world.deletedTenants,
      onChange: (tenant, changed) => world.all.sync(tenant, changed),
    },
  );
  let cost = 0;
  const { bucket } = world;
  const get = bucket.get.bind(bucket);
  const attributes = bucket.attributes.bind(bucket);
  const list = bucket.list.bind(bucket);
  bucket.get = (key, sizeMaxBytes) => get(key, sizeMaxBytes).finally(() => cost++);
  bucket.attributes = (key) => attributes(key).finally(() => cost++);
  bucket.list = async function* (prefix, options) {
    cost++;
    for await (const object of list(prefix, options)) {
      cost++;
      yield object;
    }
  };
  const names = Array.from({ length: count }, (_, at) => `g${at}`);
  const request = { namespace: "ns", body: new Uint8Array(), overrides: [] };
  for (const name of names) {
    await assert.rejects(api.config("t", { ...request, action: "get", group: name }), /not exist/);
    const body = Buffer.from(JSON.stringify({ name, rules: [{ alert: "A", expr: "up" }] }));
    await api.config("t", { ...request, action: "put", body });
  }
  await world.until(1);
  const running = () => [...world.processes.values()].flatMap(({ ruler }) => ruler.groups).length;
  assert.equal(running(), count);
  for (const group of names) await api.config("t", { ...request, action: "remove", group });
  assert.equal(running(), 0);
  return cost;
}

test("storing and deleting groups one by one takes a constant number of reads each", async () => {
  const [few, many] = [await costOf(20), await costOf(200)];
  assert.ok(many <= 10 * few, `${few} for 20 groups, ${many} for 200`);
  assert.ok(many <= 20 * 200, `${many} for 200 groups`);
});
