import assert from "node:assert/strict";
import { test } from "node:test";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { withState } from "../../src/replication/state.ts";
import { acceptsPushes, refusedTenants } from "../../src/replication/writable.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { alive, grow } from "../ring/fixture.ts";

/** One letter for each ingester: up, dead by gossip, full, or old and so unknown to gossip. */
function ringOf(states: string, { zoneAware = false } = {}) {
  const instances = grow({ count: states.length, tokenCount: 4 }).map((one, at) => ({
    ...one,
    zone: `z${at % 3}`,
    metadata: withState(states[at] === "o" ? {} : OWN_CAPABILITIES, {
      isWalBlocked: states[at] === "f" || undefined,
    }),
  }));
  const view = new RingView(alive(...instances), { replicationFactor: 3, zoneAware });
  const responding = instances.filter((_, at) => "uf".includes(states[at]!)).map(({ id }) => id);
  return [view, new Set(responding)] as const;
}

const accepts = (...ring: Parameters<typeof ringOf>) => acceptsPushes(...ringOf(...ring));

test("dead ingesters and full disks stop pushes while their heartbeats are fresh", () => {
  for (const states of ["uuu", "uud", "uuf", "uu", "ooo"]) assert.ok(accepts(states), states);
  for (const states of ["udd", "uff", "udf", "ud", "u", "uuuudf"])
    assert.ok(!accepts(states), states);
});

test("failures within a zone do not", () => {
  assert.ok(accepts("duufuu", { zoneAware: true }));
  assert.ok(!accepts("dfuuuu", { zoneAware: true }));
});

test("only the tenants of a failing shard are refused", () => {
  const refused = (states: string) => {
    const [view, responding] = ringOf(states);
    const shard = ({ size }: { size: number }) => view.subset(view.members.slice(0, size));
    const limits = { forTenant: (name: string) => ({ ingestionTenantShardSize: Number(name) }) };
    return refusedTenants(["3", "4", "5"], { view, shard }, limits as never, responding);
  };
  assert.deepEqual(refused("fuuuu"), []);
  assert.deepEqual(refused("uuufd"), ["5"]);
  assert.deepEqual(refused("fuufu"), ["4", "5"]);
});
