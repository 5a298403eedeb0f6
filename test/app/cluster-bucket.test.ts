/** The members of a cluster stay together, and on one bucket, while that moves. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { errorMessage } from "../../src/base/errors.ts";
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
  type Site,
  silence,
  TENANT,
} from "./bucket-fixture.ts";

const NAMES = ["a", "b", "c"] as const;
type Name = (typeof NAMES)[number];
type Stray = ProcessOptions & { readonly on?: MemoryBucket };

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
    await startOrStop(site, process);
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

/** A refused process stops, as the program does. */
async function startOrStop({ clock }: Site, { app }: Process): Promise<void> {
  const started = app.start().catch(async (error: unknown) => {
    await app.stop();
    throw error;
  });
  await during(clock, started);
}

function refusal(message: RegExp): { code: string; message: RegExp } {
  return { code: "bucket-not-shared", message };
}

function peerCount({ app }: Process): number | undefined {
  return app.parts.cluster?.gossip?.liveCount;
}

test("a member with an empty bucket does not start while its peers use another [slow]", async () => {
  const { bucket, newBucket, members, restart } = await newCluster();
  const mistyped = newBucket();
  await assert.rejects(
    restart("c", mistyped),
    refusal(/is not the bucket of a, b, .*same blocks_storage/),
  );
  await members.a.push();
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
  for (const target of ["all", "querier", "store-gateway", "compactor", "ruler"] as const) {
    const started = start("d", theirs, { config: { target: [target] } });
    await assert.rejects(started, refusal(/is not the bucket of a, b, c, /), target);
  }
  await members.a.push();
  assert.deepEqual([await keysOf(theirs), await members.a.read()], [before, COMPLETE(2)]);
});

test("a member starts while the bucket is down, and when only a stray member runs [slow]", async () => {
  const { bucket, newBucket, members, all, start, restart } = await newCluster();
  const answer = silence(bucket);
  await restart("c", bucket);
  answer();
  for (const one of all()) await one.stop();
  await start("c", newBucket(), { disk: members.c.disk });
  const back = await start("a", bucket, { disk: members.a.disk });
  assert.match((await back.read()).warning, /is not that of c/);
});

test("a ruler with another rule storage does not start, unless that is a whole copy [slow]", async () => {
  const { bucket, rules, start } = await newCluster();
  const rulerStorage = { ...defaultConfig().rulerStorage, filesystem: { dir: "/rules" } };
  await assert.rejects(
    start("d", bucket, { config: { rulerStorage } }),
    refusal(/rule storage of this ruler is not that of a, b, c.*same ruler_storage/),
  );
  await start("e", bucket, { rules: rules.copy() });
});

/** Starts a and b on one bucket, and before them c with these differences. Returns why each was refused, or "". */
async function startWithStray(leadMs: number, stray: (site: Site) => Stray): Promise<string[]> {
  const site = newSite();
  const shared = site.newBucket();
  const start = (id: Name, { on = shared, ...options }: Stray = {}): Promise<string> => {
    const member = { id, join: NAMES.map((name) => addressOf(name)) };
    const { app } = site.launch(on, { endpoint: "s3.example:443", member, ...options });
    return app.start().then(
      () => "",
      async (error: Error) => app.stop().then(() => error.message),
    );
  };
  const first = start("c", stray(site));
  await site.clock.advance(leadMs);
  return await during(site.clock, Promise.all([start("a"), start("b"), first]));
}

for (const leadMs of [0, 300, 1_500]) {
  test(`of three new members, the one on another bucket is refused, with a lead of ${leadMs} ms [slow]`, async () => {
    const [a, b, c = ""] = await startWithStray(leadMs, (site) => ({ on: site.newBucket() }));
    assert.deepEqual([a, b], ["", ""]);
    assert.match(c, /is not the bucket of a, b, /);
  });

  test(`of three new rulers, the one on another rule storage is refused, with a lead of ${leadMs} ms [slow]`, async () => {
    const { rulerStorage } = defaultConfig();
    for (const stray of [
      (site: Site) => ({ rules: site.newBucket() }),
      () => ({ config: { rulerStorage } }),
    ]) {
      const [a, b, c = ""] = await startWithStray(leadMs, stray);
      assert.deepEqual([a, b], ["", ""]);
      assert.match(c, /rule storage of this ruler is not that of a, b, /);
    }
  });
}

test("of four members that start together on their default directories, at most one runs [slow]", async () => {
  const site = newSite();
  const ids = ["a", "b", "c", "d"];
  const config = { storage: defaultConfig().storage, rulerStorage: defaultConfig().rulerStorage };
  const launch = (id: string, more: ProcessOptions["config"] = {}): Process =>
    site.launch(site.newBucket(), {
      config: { ...config, ...more },
      member: { id, join: ids.map(addressOf) },
    });
  const starts = ids
    .map((id) => launch(id))
    .map(({ app }) =>
      app.start().then(
        () => "",
        async (error: Error) => app.stop().then(() => error.message),
      ),
    );
  const refused = (await during(site.clock, Promise.all(starts))).filter((text) => text !== "");
  assert.ok(refused.length >= 3, refused.join("\n"));
  for (const text of refused)
    assert.match(text, /It is the default directory.*same blocks_storage/);
});

test("without ingesters, a second member on its default directory does not start [slow]", async () => {
  const site = newSite();
  const config = { storage: defaultConfig().storage, target: ["querier"] } as const;
  const launch = (id: string): Process =>
    site.launch(site.newBucket(), { config, member: { id, join: [addressOf("a")] } });
  await startOrStop(site, launch("a"));
  await assert.rejects(startOrStop(site, launch("b")), refusal(/It is the default directory/));
});

for (const to of ["a copy", "an adopted bucket"] as const) {
  test(`a rolling move to ${to} loses no sample and leaves no warning [slow]`, async () => {
    const { clock, bucket, newBucket, members, all, restart } = await newCluster();
    const next = to === "a copy" ? bucket.copy() : newBucket();
    for (const [at, name] of NAMES.entries()) {
      if (to === "an adopted bucket" && at === 0) {
        const text = await restart(name, next).then(() => "", errorMessage);
        await adopt(next, { from: /adopt --from=(\w+)`/.exec(text)?.[1] ?? assert.fail(text) });
      }
      const moved = await restart(name, next);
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
  bucket.before = ({ key }) => {
    if (key.includes("deleted-tenants")) listings++;
  };
  await clock.advance(30_000);
  assert.equal(listings, 0);
  await members.a.deleteTenant();
  await clock.advance(3000);
  for (const one of all()) {
    assert.ok(one.app.parts.deletedTenants?.isSuspended(TENANT));
    assert.deepEqual(await one.read(), COMPLETE(0));
  }
});
