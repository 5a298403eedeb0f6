import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { Registration } from "../../src/replication/registration.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const EMPTY = new Uint8Array();

/** A disk with data of the tenants "a" and "b". The object `TENANT/deleted` stands for a deletion. */
function disk(name?: Uint8Array) {
  const clock = new TestClock(1_700_000_000_000);
  const random = new SeededRandom(1);
  const stored = { name, isFull: false, isSuspect: false, isOwn: true };
  let running: Registration | undefined;
  const open = (bucket: MemoryBucket): Registration => {
    running?.stop();
    running = new Registration({
      subject: "the disk",
      names: {
        load: async () => stored.name,
        save: async (next) => {
          if (stored.isFull) throw new OpError("unavailable", "full");
          stored.name = next;
        },
        isOwn: async () => stored.isOwn,
      },
      bucket,
      isSuspect: async () => stored.isSuspect,
      clock,
      random,
      logger: SILENT,
    });
    return running;
  };
  const run = async (bucket: MemoryBucket): Promise<Registration> => {
    const registration = open(bucket);
    const isReached = async (tenant: string) => !!(await bucket.attributes(`${tenant}/deleted`));
    const data = { tenants: async () => ["a", "b"], reachedBy: async () => isReached };
    await registration.start(data, 2000);
    return registration;
  };
  return { clock, stored, open, run };
}

async function bucketWith(...deleted: string[]): Promise<MemoryBucket> {
  const bucket = new MemoryBucket();
  for (const tenant of deleted) await bucket.put(`${tenant}/deleted`, EMPTY);
  return bucket;
}

test("deletions apply in the first bucket, also those made while the disk was away", async () => {
  const [{ run }, own] = [disk(), await bucketWith("a")];
  await (await run(own)).mustApply();
  await own.put("b/deleted", EMPTY);
  await (await run(own)).mustApply();
});

test("another bucket's deletions wait at every start, and a return ends that", async () => {
  const [{ run }, own, foreign] = [disk(), await bucketWith(), await bucketWith("b", "c")];
  await run(own);
  for (const _ of [1, 2]) {
    const registration = await run(foreign);
    await assert.rejects(registration.mustApply(), /last used with another bucket/);
    assert.match(registration.notice ?? "", /would remove its data of b;/);
    await assert.rejects(registration.mustApply("b"));
    await registration.mustApply("a");
  }
  await own.put("a/deleted", EMPTY);
  await (await run(own)).mustApply();
});

test("a disk without a name or proof of its bucket is held, even once it has uploads there", async () => {
  const [{ run, stored }, foreign] = [disk(), await bucketWith("a")];
  for (const isOwn of [false, true]) {
    stored.isOwn = isOwn;
    assert.deepEqual((await run(foreign)).heldTenants, ["a"]);
  }
  await (await run(await bucketWith("c"))).mustApply();
});

test("such a disk needs no free space to accept a bucket that would remove nothing", async () => {
  const { run, stored } = disk();
  Object.assign(stored, { isOwn: false, isFull: true });
  await (await run(await bucketWith("c"))).mustApply();
  await assert.rejects((await run(await bucketWith("a"))).mustApply());
});

test("they wait while the disk's data is still loading", async () => {
  const { run, open } = disk();
  await run(await bucketWith());
  await assert.rejects(open(await bucketWith()).mustApply("a"), /another bucket/);
});

test("the hold ends when the last deletion is removed, or the named object is created", async () => {
  for (const isKept of [true, false]) {
    const [{ run, clock }, foreign] = [disk(), await bucketWith("a")];
    await run(await bucketWith());
    const registration = await run(foreign);
    await foreign.put("b/deleted", EMPTY);
    await foreign.delete("a/deleted");
    await clock.advance(10_000);
    assert.deepEqual(registration.heldTenants, ["b"]);
    if (isKept) await foreign.delete("b/deleted");
    else await foreign.put(/empty object (\S+)/.exec(registration.notice ?? "")?.[1] ?? "", EMPTY);
    await clock.advance(10_000);
    await foreign.put("a/deleted", EMPTY);
    await registration.mustApply();
    await (await run(foreign)).mustApply();
  }
});

test("a move ends the earlier registration, unless the new bucket is suspect", async () => {
  for (const isSuspect of [false, true]) {
    const [{ run, stored }, first, second] = [disk(), await bucketWith(), await bucketWith()];
    await run(first);
    stored.isSuspect = isSuspect;
    await run(second);
    for (const bucket of [first, second]) await bucket.put("a/deleted", EMPTY);
    assert.deepEqual((await run(first)).heldTenants, isSuspect ? [] : ["a"]);
    assert.deepEqual((await run(second)).heldTenants, isSuspect ? ["a"] : []);
  }
});

test("so does applying the deletions, also if the object is created during a stop", async () => {
  const [{ run }, first, second] = [disk(), await bucketWith(), await bucketWith("a")];
  await run(first);
  const { notice = "" } = await run(second);
  await second.put(/empty object (\S+)/.exec(notice)?.[1] ?? "", EMPTY);
  await (await run(second)).mustApply();
  await first.put("b/deleted", EMPTY);
  assert.deepEqual((await run(first)).heldTenants, ["b"]);
  await (await run(second)).mustApply();
});

test("a full disk delays no deletion, and registers once it has room", async () => {
  const { run, stored, clock } = disk();
  stored.isFull = true;
  await (await run(await bucketWith())).mustApply();
  stored.isFull = false;
  await clock.advance(60_000);
  await assert.rejects((await run(await bucketWith("a"))).mustApply());
});

test("a disk whose first bucket was down does not take the next for its own", async (t) => {
  const [{ run }, own] = [disk(), await bucketWith()];
  t.mock.method(own, "put", () => Promise.reject(new Error("503")));
  await run(own);
  assert.deepEqual((await run(await bucketWith("a"))).heldTenants, ["a"]);
});

test("a tenant whose deletions cannot be read is held alone, until they can", async (t) => {
  const [{ run, clock }, next] = [disk(), await bucketWith()];
  await run(await bucketWith());
  const attributes = next.attributes.bind(next);
  const failing = t.mock.method(next, "attributes", (key: string) =>
    key.startsWith("a/") ? Promise.reject(new Error("403")) : attributes(key),
  );
  const registration = await run(next);
  await assert.rejects(registration.mustApply("a"));
  await registration.mustApply("b");
  failing.mock.restore();
  await clock.advance(10_000);
  await registration.mustApply();
});

test("golden name and key", async () => {
  const golden = await readFile(new URL("testdata/registration", import.meta.url));
  const [{ run, stored }, bucket] = [disk(), await bucketWith("a")];
  await run(bucket);
  assert.deepEqual(Buffer.from(stored.name ?? EMPTY), golden);
  const keys = await Array.fromAsync(bucket.list("__mimir_cluster/"), ({ key }) => key);
  assert.deepEqual(keys, ["__mimir_cluster/muninn-writers/registered/f7d2781c26dc8893"]);
});
