import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { Rings } from "../../src/cluster/rings.ts";
import { outsideWarnings } from "../../src/replication/completeness.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { during } from "../app/app-fixture.ts";
import { Processes } from "./processes.ts";

interface Started {
  warning(): string | undefined;
  enter(): Promise<void>;
  stop(): Promise<void>;
}

/** Joins the gossip cluster, but not yet the ring. */
async function gossiping(all: Processes, host: number, joinMembers: string[]): Promise<Started> {
  const context = all.contextAt(host, { joinMembers });
  const cluster = new Cluster(context, [RING_VALUE]);
  const rings = new Rings(context, cluster);
  const member = rings.ingesterMember();
  await all.start(cluster);
  await rings.start();
  return {
    warning: () =>
      outsideWarnings(rings.ingester.view.members, {
        tenant: "t",
        minTimeMs: 0,
        retainedSinceMs: 0,
      })[0],
    async enter() {
      await during(all.clock, member.enter(`10.0.0.${host}:9095`));
      await during(all.clock, member.ready());
    },
    async stop() {
      await during(all.clock, member.leave({ unregister: false }));
      rings.stop();
      await during(all.clock, cluster.stop());
    },
  };
}

async function start(all: Processes, host: number, joinMembers: string[]): Promise<Started> {
  const started = await gossiping(all, host, joinMembers);
  await started.enter();
  return started;
}

const SEEDS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];

test("queries warn until the last seed is in the ring [slow]", async () => {
  const all = new Processes();
  const second = await start(all, 2, SEEDS);
  const third = await start(all, 3, SEEDS);
  assert.match(third.warning() ?? "", /: 10\.0\.0\.1:7946 of -memberlist\.join has never joined/);

  // Neither a restart nor the loss of the founder ends it.
  await third.stop();
  const again = await start(all, 3, SEEDS);
  await second.stop();
  assert.match(again.warning() ?? "", /10\.0\.0\.1/);

  const first = await gossiping(all, 1, SEEDS);
  await all.clock.advance(6_000);
  assert.match(again.warning() ?? "", /host-1/);
  await start(all, 2, SEEDS);
  await first.enter();
  assert.equal(again.warning(), undefined);
});

test("a stale seed stops counting when it is removed from the list [slow]", async () => {
  const all = new Processes();
  await (await start(all, 2, SEEDS)).stop();
  assert.equal((await start(all, 2, ["10.0.0.2"])).warning(), undefined);
});

test("a seed that is days late still counts", async (t) => {
  const all = new Processes();
  const only = await start(all, 2, SEEDS);
  assert.notEqual(only.warning(), undefined);
  const laterMs = all.clock.nowMs() + 3 * 86_400_000;
  t.mock.method(all.clock, "nowMs", () => laterMs);
  await all.clock.advance(6_000);
  assert.notEqual(only.warning(), undefined);
});

test("a stale seed of a member that joins an established cluster is no reason to warn", async () => {
  const all = new Processes();
  await start(all, 2, ["10.0.0.2"]);
  assert.equal((await start(all, 3, SEEDS)).warning(), undefined);
});

test("an address counts while DNS lists it, and a name while it does not resolve", async () => {
  const all = new Processes();
  all.network.names.set("members", ["10.0.0.1", "10.0.0.2", "fd00::2"]);
  const only = await start(all, 2, ["dns+members:7946", "old"]);
  assert.match(only.warning() ?? "", /: 10\.0\.0\.1:7946, old:7946 of /);
  all.network.names.set("members", ["10.0.0.2", "fd00::2"]);
  all.network.names.set("old", ["10.0.0.2"]);
  await all.clock.advance(20_000);
  assert.equal(only.warning(), undefined);
});
