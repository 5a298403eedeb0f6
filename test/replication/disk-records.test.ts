/** Disks that are outside the ring warn if they may hold all copies of a sample, and ordinary operations leave no warning. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { adopt } from "../../src/replication/adoption.ts";
import { RECORDS_PREFIX } from "../../src/replication/disk-record.ts";
import { lossesOf, lossMark } from "../../src/replication/losses.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import { TOKENS_FILE } from "../ring/member-fixture.ts";
import type { MemoryBucket } from "../testkit/memory-bucket.ts";
import { ABSENT, NAMES, newSite } from "./site-fixture.ts";

const STOPS = {
  flushed: { flush: true },
  unflushed: {},
  removed: { flush: true, unregister: true },
  evicted: { unregister: true },
} as const;

async function sizesIn(bucket: MemoryBucket): Promise<number[]> {
  const listed = await Array.fromAsync(bucket.list(RECORDS_PREFIX));
  return listed.map(({ attributes }) => attributes?.sizeBytes ?? 0);
}

test("a new ring warns of an earlier one, across restarts, until its disks are given up [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.push(5);
  await first.stop();
  const second = await start((await start()).snapshot());
  assert.match(second.absent(), ABSENT);
  await second.forgetAbsent();
  assert.equal(second.absent(), "");
  assert.ok(second.outsideFlushMs() > 0, "queries read what those disks had uploaded");
  assert.equal((await start(second.snapshot())).absent(), "");
});

for (const [stops, isOpen] of [
  [["flushed", "flushed", "flushed"], false],
  [["removed", "removed", "removed"], false],
  [["unflushed", "flushed", "flushed"], false],
  [["evicted", "flushed", "removed"], false],
  [["flushed"], true],
  [["unflushed", "unflushed", "flushed"], true],
  [["evicted", "unflushed", "flushed"], true],
  [["evicted", "evicted", "flushed"], true],
] as const) {
  test(`empty disks ${isOpen ? "warn" : "do not warn"} after these stops: ${stops.join()} [slow]`, async () => {
    const { start } = newSite();
    const cluster = await start();
    await cluster.push(5);
    for (const [at, how] of stops.entries())
      await cluster.stop({ ...STOPS[how], only: [NAMES[at]!] });
    assert.match((await start(undefined, { names: ["x", "y"] })).absent(), isOpen ? ABSENT : /^$/);
  });
}

test("a member that returns alone and flushes does not end the warning of the others [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.stop({ flush: true });
  const stale = first.snapshot();
  const later = await start(stale);
  await later.stop({ flush: true, only: ["a"] });
  await later.push(5);
  await later.stop({ only: ["b", "c"] });
  const alone = await start({ ...later.snapshot(), ring: stale.ring }, { names: ["a"] });
  assert.match(alone.absent(), ABSENT, "its ring has outdated flushes");
  await alone.stop({ flush: true });
  assert.match((await start()).absent(), ABSENT);
});

test("disks that are replaced one at a time leave no open record once they are repaired [slow]", async () => {
  const { start, bucket } = newSite();
  let cluster = await start();
  for (const [at, name] of NAMES.entries()) {
    await cluster.push(5);
    const { disks, ring } = cluster.snapshot();
    cluster = await start({ disks: disks.with(at, undefined as never), ring });
    assert.equal(cluster.absent(), "", name);
    const loss = lossesOf(cluster.ring()).find(({ id }) => id === name);
    await cluster.publish(at, { closed: [lossMark(loss!)] });
    await cluster.push(5);
    assert.equal((await sizesIn(bucket)).filter((size) => size > 2).length, 3, name);
  }
});

test("one open record of an earlier ring warns of nothing, and is closed after the ingesters' retention [slow]", async () => {
  const { start, bucket } = newSite({ retentionMs: 3_600_000 });
  const first = await start();
  await first.stop({ flush: true, only: ["a", "b"] });
  const second = await start(undefined, { pauseMs: 1000 });
  assert.equal(second.absent(), "");
  assert.equal((await sizesIn(bucket)).filter((size) => size === 2).length, 0);
  await start(second.snapshot(), { pauseMs: 3 * 3_600_000 });
  assert.equal((await sizesIn(bucket)).filter((size) => size === 2).length, 1);
});

for (const [id, fixture] of [
  ["1700000000000", "writer-record-stopped"],
  ["cluster-1700000000001", "writer-record-generation"],
] as const) {
  test(`the open record ${id} of release 0.3.0 warns until it is given up [slow]`, async () => {
    const { start, bucket } = newSite();
    const bytes = readFileSync(new URL(`testdata/${fixture}`, import.meta.url));
    await bucket.put(`${RECORDS_PREFIX}${id}.json`, bytes);
    const cluster = await start();
    assert.equal(ABSENT.exec(cluster.absent())?.[1], id);
    await cluster.forgetAbsent();
    assert.equal(cluster.absent(), "");
  });
}

for (const [what, walEnd, warnsOf] of [
  ["ends", undefined, undefined],
  ["warns if it is ahead of the WAL", "00000002/000000004096", "7"],
] as const) {
  test(`a disk's own record of release 0.3.0 ${what}, also after a life without the bucket [slow]`, async () => {
    const { start, bucket } = newSite();
    const only = { names: ["a"] };
    const first = await start(undefined, only);
    await first.stop();
    const life = first.snapshot();
    const disk = life.disks[0]!;
    const tokens = (await readTokenFile(disk, TOKENS_FILE))!;
    await writeTokenFile(disk, TOKENS_FILE, { ...tokens, writerEpochMs: 7 });
    const key = `${RECORDS_PREFIX}7.json`;
    const record = JSON.stringify({ id: "a", until_ms: 1_800_000_000_000, wal_end: walEnd });
    await bucket.put(key, Buffer.from(record));
    bucket.before = () => Promise.reject(new Error("the bucket is down"));
    const cutOff = await start(life, only);
    await cutOff.push(5);
    bucket.before = () => undefined;
    const last = await start(cutOff.snapshot(), only);
    assert.equal(ABSENT.exec(last.absent())?.[1], warnsOf);
    assert.equal((await bucket.attributes(key))?.sizeBytes, warnsOf ? record.length : 2);
  });
}

test("the last upgraded member ends its cluster's record of release 0.3.0 [slow]", async () => {
  const { start, bucket } = newSite();
  const key = `${RECORDS_PREFIX}cluster-7.json`;
  const cluster = await start();
  await cluster.stop();
  cluster.restate({ diskId: undefined, clusterEpochMs: 7 });
  await bucket.put(key, Buffer.from('{"id":"c","until_ms":1800000000000}'));
  const mixed = await start(cluster.snapshot(), { names: ["a", "b"] });
  await mixed.push(5);
  assert.deepEqual([mixed.absent(), (await bucket.attributes(key))?.sizeBytes], ["", 35]);
  const { disks, ring } = mixed.snapshot();
  const upgraded = await start({ disks: [...disks, cluster.snapshot().disks[2]!], ring });
  await upgraded.push(5);
  assert.deepEqual([upgraded.absent(), (await bucket.attributes(key))?.sizeBytes], ["", 2]);
});

test("a record that cannot be read counts as open [slow]", async () => {
  const { start, bucket } = newSite();
  await bucket.put(`${RECORDS_PREFIX}disk-d0123456789abcdef.json`, Buffer.from("{{{"));
  assert.match((await start()).absent(), /\(unknown\).*--forget-disk=d0123456789abcdef/);
});

test("queries warn until some ingester has read the records [slow]", async () => {
  const { start, bucket } = newSite();
  bucket.before = () => Promise.reject(new Error("the bucket is down"));
  const cluster = await start();
  assert.match(cluster.absent(), /no ingester has been able to read/);
  bucket.before = () => undefined;
  await cluster.push(10);
  assert.equal(cluster.absent(), "");
});

test("giving up a disk without a record changes nothing", async () => {
  const { bucket } = newSite();
  await assert.rejects(
    adopt(bucket, { forgetDisks: ["d0123456789abcdef"] }),
    /no record of a disk/,
  );
  assert.deepEqual(await sizesIn(bucket), []);
});
