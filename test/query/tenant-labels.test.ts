import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { queryApiMetrics } from "../../src/api/metrics.ts";
import { queryQueueMetrics } from "../../src/query/metrics.ts";
import { EMPTY_TENANTS_MAX, OTHER_TENANTS, tenantLabels } from "../../src/query/tenant-labels.ts";

function fixture() {
  const registry = new Registry();
  const [api, queue] = [queryApiMetrics(registry), queryQueueMetrics(registry)];
  const tenants = tenantLabels(registry);
  const query = (user: string, seriesCount = 0): void => {
    api.queries.inc({ op: "query", user });
    queue.queueDuration.observe({ user }, 0);
    tenants.noteFetched(user, seriesCount);
  };
  const users = async (): Promise<Set<string | undefined>> =>
    new Set([...(await registry.metrics()).matchAll(/user="(.*?)"/g)].map(([, user]) => user));
  return { registry, tenants, query, users };
}

test("5,000 tenants that only query get a bounded number of labels, and all queries are counted [slow]", async () => {
  const { registry, query, users } = fixture();
  for (let i = 0; i < 5000; i++) query(`t${i}`);
  assert.equal((await users()).size, EMPTY_TENANTS_MAX + 1);
  const rest = `queries_total{op="query",user="${OTHER_TENANTS}"} ${5000 - EMPTY_TENANTS_MAX}\n`;
  assert.ok((await registry.metrics()).includes(rest));
});

test("a tenant with data gets its own label in spite of them, but no combination of tenants does", async () => {
  const { query, users } = fixture();
  for (let i = 0; i < EMPTY_TENANTS_MAX; i++) query(`t${i}`);
  for (const user of ["real", "real", "a|b", "a|b"]) query(user, 1);
  const found = await users();
  assert.deepEqual([found.has("real"), found.has("a|b")], [true, false]);
});

test("idle tenants lose their series and make room for new ones [slow]", async () => {
  const { tenants, query, users } = fixture();
  for (let i = 0; i < EMPTY_TENANTS_MAX; i++) query(`t${i}`, i % 2);
  await tenants.sweep();
  query("t0");
  query("t1");
  await tenants.sweep();
  assert.deepEqual(await users(), new Set(["t0", "t1"]));
  for (let i = 1; i < EMPTY_TENANTS_MAX; i++) query(`new${i}`);
  assert.equal((await users()).size, EMPTY_TENANTS_MAX + 1);
  assert.equal((await users()).has(OTHER_TENANTS), false);
});

test("a rule with one source tenant is counted under that tenant's name [slow]", async () => {
  const { registry, query, users } = fixture();
  for (let i = 0; i < EMPTY_TENANTS_MAX; i++) query(`t${i}`);
  for (const user of ["a|a", "a|a", "a"]) query(user, 1);
  assert.equal((await users()).has("a|a"), false);
  assert.ok((await registry.metrics()).includes('queries_total{op="query",user="a"} 2\n'));
  query("t0|t0");
  assert.ok((await registry.metrics()).includes('queries_total{op="query",user="t0"} 2\n'));
});
