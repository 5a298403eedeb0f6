import assert from "node:assert/strict";
import { test } from "node:test";
import { withState } from "../../src/replication/state.ts";
import { acceptsPushes, refusedTenants } from "../../src/replication/writable.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { shuffleShard } from "../../src/ring/shuffle-shard.ts";
import { alive, grow } from "../ring/fixture.ts";

/** One letter for each ingester: up, dead by gossip, or full. */
function ringOf(states: string, { zoneAware = false, zones = 3 } = {}) {
  const instances = grow({ count: states.length, tokenCount: 4 }).map((one, at) => ({
    ...one,
    zone: `z${at % zones}`,
    metadata: withState(
      {},
      {
        isWalBlocked: states[at] === "f" || undefined,
      },
    ),
  }));
  const view = new RingView(alive(...instances), { replicationFactor: 3, zoneAware });
  const responding = instances.filter((_, at) => "uf".includes(states[at]!)).map(({ id }) => id);
  return [view, new Set(responding)] as const;
}

const accepts = (...ring: Parameters<typeof ringOf>) => acceptsPushes(...ringOf(...ring));

test("dead ingesters and full disks stop pushes while their heartbeats are fresh", () => {
  for (const states of ["uuu", "uud", "uuf", "uu"]) assert.ok(accepts(states), states);
  for (const states of ["udd", "uff", "udf", "ud", "u", "uuuudf"])
    assert.ok(!accepts(states), states);
});

test("failures within a zone do not", () => {
  assert.ok(accepts("duufuu", { zoneAware: true }));
  assert.ok(!accepts("dfuuuu", { zoneAware: true }));
});

test("one of two zones holds two copies, so it can spare no ingester", () => {
  const [view, responding] = ringOf("fuuuuu", { zoneAware: true, zones: 2 });
  const zone = view.members.filter(({ instance }) => instance.zone === "z0");
  assert.ok(acceptsPushes(view, responding));
  assert.ok(!acceptsPushes(view, responding, zone));
});

test("only the tenants of a failing shard are refused, until gossip changes its verdict", (t) => {
  const [view, responding] = ringOf("uuufd");
  const subset = t.mock.method(view, "subset");
  const tenants = Array.from({ length: 50 }, (_, at) => `t${at}`);
  const limits = { forTenant: () => ({ ingestionTenantShardSize: 3 }) } as never;
  const having = (...places: number[]) =>
    tenants.filter((tenant) => {
      const { members } = shuffleShard(view, { tenant, size: 3 });
      return places.every((at) => members.includes(view.members[at]!));
    });
  assert.ok(having(3, 4).length > 0);
  assert.deepEqual(refusedTenants(tenants, view, limits, responding), having(3, 4));
  responding.add("i-004");
  assert.deepEqual(refusedTenants(tenants, view, limits, responding), []);
  responding.delete("i-000");
  assert.deepEqual(refusedTenants(tenants, view, limits, responding), having(0, 3));
  assert.equal(subset.mock.callCount(), 0, "no token table is built");
});
