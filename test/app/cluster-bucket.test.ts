/** The members of a cluster stay together, and on one bucket, while that moves. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createBucketId } from "../../src/blocks/ingested.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { adopt } from "../../src/replication/adoption.ts";
import type { MemoryBucket } from "../testkit/memory-bucket.ts";
import { during } from "./app-fixture.ts";
import {
  addressOf,
  blocksOf,
  COMPLETE,
  keysOf,
  newSite,
  type Process,
  type ProcessOptions,
} from "./bucket-fixture.ts";

const NAMES = ["a", "b", "c"] as const;
type Name = (typeof NAMES)[number];

/** Each member has uploaded one sample. */
async function newCluster() {
  const site = newSite();
  const bucket = site.newBucket();
  const join = NAMES.map((name) => addressOf(name));
  const launch = (id: string, on: MemoryBucket, options: ProcessOptions = {}) =>
    site.launch(on, { endpoint: "s3.example:443", ...options, member: { id, join } });
  const members = { a: launch("a", bucket), b: launch("b", bucket), c: launch("c", bucket) };
  const all = (): Process[] => Object.values(members);
  await during(site.clock, Promise.all(all().map(({ app }) => app.start())));
  await site.clock.advance(5000);
  await members.a.push();
  for (const one of all()) assert.ok(await one.flush());
  const start = async (id: string, on: MemoryBucket, options?: ProcessOptions) => {
    const process = launch(id, on, options);
    await during(site.clock, process.app.start());
    await site.clock.advance(5000);
    return process;
  };
  const restart = async (id: Name, on: MemoryBucket, options?: ProcessOptions) => {
    await members[id].stop();
    members[id] = await start(id, on, { disk: members[id].disk, ...options });
    return members[id];
  };
  return { ...site, bucket, members, all, start, restart };
}

function peerCount({ app }: Process): number | undefined {
  return app.parts.cluster?.gossip?.liveCount;
}

test("a member with an empty bucket waits while its peers use another, until it is corrected [slow]", async () => {
  const { bucket, newBucket, members, restart } = await newCluster();
  const mistyped = newBucket();
  const astray = await restart("c", mistyped);
  assert.match(astray.app.parts.bucket?.notice ?? "", /it is not the bucket of a, b/);
  await astray.push();
  assert.deepEqual([await astray.flush(), (await astray.putRules()).status], [false, 503]);
  assert.deepEqual(await keysOf(mistyped), []);
  assert.deepEqual(await members.a.read(), COMPLETE(2));
  assert.equal((await members.a.putRules()).status, 202);
  const back = await restart("c", bucket);
  assert.deepEqual([await back.flush(), await back.read()], [true, COMPLETE(2)]);
});

test("a new member with another installation's bucket leaves it alone [slow]", async () => {
  const { newBucket, members, start } = await newCluster();
  const theirs = newBucket();
  await createBucketId(theirs, "theirs");
  const before = await keysOf(theirs);
  const added = await start("d", theirs);
  assert.match(added.app.parts.bucket?.notice ?? "", /belongs to another installation/);
  await added.push();
  assert.deepEqual([await keysOf(theirs), await members.a.read()], [before, COMPLETE(2)]);
});

for (const to of ["a copy", "an empty bucket", "an adopted bucket"] as const) {
  test(`a rolling move to ${to} loses no sample and leaves no warning [slow]`, async () => {
    const { clock, bucket, newBucket, members, all, restart } = await newCluster();
    const next = to === "a copy" ? bucket.copy() : newBucket();
    for (const [at, name] of NAMES.entries()) {
      const moved = await restart(name, next);
      if (to === "an adopted bucket" && at === 0) await adopt(next, { from: moved.formerId() });
      await moved.push();
      await clock.advance(12_000);
      for (const one of all()) {
        const { count, warning } = await one.read();
        assert.ok(count === at + 2 || warning !== "", `${count} samples after ${name}`);
      }
    }
    await clock.advance(30_000);
    assert.deepEqual(await blocksOf(next), await blocksOf(bucket));
    for (const one of all()) {
      assert.equal(one.app.parts.bucket?.notice, undefined);
      assert.deepEqual(await one.read(), COMPLETE(4));
    }
    assert.equal((await members.a.putRules()).status, 202);
  });
}

test("a cluster stays one on another spelling of its endpoint, and new members join it [slow]", async () => {
  const { bucket, newBucket, members, all, start, restart } = await newCluster();
  const { label } = members.a.app.parts.cluster ?? assert.fail();
  const endpoint = "alias.example:443";
  for (const name of NAMES) {
    assert.equal(members.c.app.parts.cluster?.label, label);
    await restart(name, bucket, { endpoint });
    assert.deepEqual(all().map(peerCount), [3, 3, 3]);
  }
  assert.ok(all().every(({ app }) => app.parts.cluster?.label !== label));
  const added = await start("d", bucket, { endpoint });
  assert.deepEqual([peerCount(added), await added.read()], [4, COMPLETE(1)]);
  // It cannot read the label, as without credentials or in an outage.
  const distributor = await start("e", newBucket(), {
    endpoint,
    config: { target: ["distributor"] },
  });
  assert.equal(peerCount(distributor), 5);
});

test("members that began on a wrong bucket join the others once that is corrected [slow]", async () => {
  const { clock, bucket, newBucket, members, start } = await newCluster();
  const [wrong, endpoint] = [newBucket(), "wrong.example:443"];
  await assert.rejects(start("f", wrong, { endpoint }), { code: "bucket-not-shared" });
  const d = await start("d", wrong, {
    endpoint,
    config: { memberlist: defaultConfig().memberlist },
  });
  const memberlist = { ...defaultConfig().memberlist, joinMembers: ["a", "d"].map(addressOf) };
  const e = await start("e", wrong, { endpoint, config: { memberlist } });
  assert.deepEqual([members.a, d, e].map(peerCount), [3, 2, 2]);
  await Promise.all([d.stop(), e.stop()]);
  const corrected = [
    await start("d", bucket, { disk: d.disk }),
    await start("e", bucket, { disk: e.disk }),
  ];
  await clock.advance(60_000);
  assert.deepEqual([members.a, ...corrected].map(peerCount), [5, 5, 5]);
  assert.deepEqual(await corrected[0]?.read(), COMPLETE(1));
});

test("-memberlist.cluster-label overrides the kept label [slow]", async () => {
  const { bucket, restart } = await newCluster();
  const memberlist = {
    ...defaultConfig().memberlist,
    joinMembers: [addressOf("a")],
    clusterLabel: "x",
  };
  const { app } = await restart("c", bucket, { config: { memberlist } });
  assert.equal(app.parts.cluster?.label, "x");
});

test("a tenant's deletion reaches the other members within seconds, without frequent listings [slow]", async () => {
  const { clock, bucket, members, all } = await newCluster();
  let listings = 0;
  bucket.before = ({ key }) => void (key.includes("deleted-tenants") && listings++);
  await clock.advance(30_000);
  assert.equal(listings, 0);
  await members.a.deleteTenant();
  await clock.advance(3000);
  for (const one of all()) {
    assert.deepEqual([await one.localBlocks(), await one.read()], [[], COMPLETE(0)]);
  }
});
