/** Who waits, and whose turn it is: what queriers are sent, looked at by the order in which queries begin. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { QUERIER_DEFAULTS } from "../../../src/query/options.ts";
import { QueryQueue } from "../../../src/query/queue.ts";
import { schedulerMetrics } from "../../../src/query-frontend/scheduler/metrics.ts";
import { Scheduler } from "../../../src/query-frontend/scheduler/scheduler.ts";
import { settle } from "../../testkit/test-clock.ts";
import { FakeQueriers, querier, question } from "./querier-fixture.ts";

const CLIENT = new AbortController().signal;

/** Queriers with two places each, and the frontend's side of them. */
function frontendOf(ids: readonly string[], waitingPerTenantMax = 1000) {
  const queriers = new FakeQueriers(ids);
  const { pool, clock } = queriers;
  pool.start();
  const options = { ...QUERIER_DEFAULTS, waitingPerTenantMax };
  const gate = pool.newGate(options);
  const metrics = schedulerMetrics(new Registry());
  const queue = new QueryQueue(options, { gate, clock, metrics });
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const remote = new Scheduler(options, { pool, queue, limits, clock, metrics });
  const ask = (tenant: string, query = "up"): Promise<unknown> =>
    remote.query(tenant, question(query), CLIENT);
  return { queriers, held: queriers.held, ask };
}

test("a tenant with a thousand queries does not delay another's equal share [slow]", async () => {
  const { held, ask } = frontendOf(["a", "b"]);
  const crowd = Array.from({ length: 1000 }, (_, at) => ask("crowd", `crowd ${at}`));
  await settle();
  assert.equal(held.length, 4, "as many as the queriers work on");
  const single = ask("single", "single 0");
  const next = ask("single", "single 1");
  await settle();
  assert.deepEqual(
    held.slice(4).map(({ query }) => query),
    ["single 0", "single 1"],
  );
  for (let at = 0; at < held.length; at++) {
    held[at]?.answer();
    await settle();
  }
  await Promise.all([...crowd, single, next]);
  assert.equal(held.length, 1002);
});

test("more than the limit is refused, and others are not", async () => {
  const { ask, held } = frontendOf(["a"], 3);
  const admitted = Array.from({ length: 5 }, () => ask("crowd"));
  await assert.rejects(ask("crowd"), { code: "too-many-requests" });
  const other = ask("other");
  for (let at = 0; at < 6; at++) {
    await settle();
    held[at]?.answer();
  }
  await Promise.all([...admitted, other]);
});

test("a querier that comes takes what waits; without any, who waits is told so", async () => {
  const { queriers, held, ask } = frontendOf(["a"]);
  const asked = Array.from({ length: 6 }, () => ask("t"));
  await settle();
  assert.equal(held.length, 2);
  queriers.setRing([querier("a"), querier("b", { places: 3 })]);
  await settle();
  assert.deepEqual(held.map((one) => one.querier).sort(), ["a", "a", "b", "b", "b"]);
  const refused = assert.rejects(asked[5] as Promise<unknown>, { code: "no-querier" });
  queriers.setRing([]);
  for (const one of held) one.answer();
  await refused;
  await Promise.all(asked.slice(0, 5));
  await assert.rejects(ask("t"), { code: "no-querier" });
});

test("queries of a tenant with few queriers leave the places of the others free", async () => {
  const { queriers, held, ask } = frontendOf(["a", "b", "c"]);
  queriers.limits = { maxQueriersPerTenant: 1 };
  const crowd = Array.from({ length: 5 }, () => ask("crowd"));
  await settle();
  assert.equal(held.length, 2, "one querier's");
  const others = ["x", "y", "z"].map((tenant) => ask(tenant));
  await settle();
  assert.equal(held.length, 5);
  for (let at = 0; at < 8; at++) {
    held[at]?.answer();
    await settle();
  }
  await Promise.all([...crowd, ...others]);
});
