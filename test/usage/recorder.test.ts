/** Whatever may lose a use must turn "unused" into "unknown". */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { tenantDeletionMark, USAGE_ROSTER_FILE, usageFile } from "../../src/blocks/layout.ts";
import { s3Options } from "../../src/bucket/open-bucket.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { USES_MAX } from "../../src/usage/tenant-record.ts";
import { MINUTE_MS, World } from "./fixture.ts";

const NAMES = ["read", "other"];
const DAY_MS = 24 * 60 * MINUTE_MS;
const YEAR_MS = 365 * DAY_MS;

async function textOf({ bucket }: World, key: string): Promise<string> {
  return new TextDecoder().decode(await bucket.get(key, 2 ** 24));
}

test("uses are merged across members, per tenant, and survive a restart of all", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  const { sinceMs } = await one.report([]);
  one.query("x");
  two.query("y");
  two.query("z", "b");
  assert.equal(await one.statuses(["x"]), "used", "its own at once");
  await world.clock.advance(10_000);
  assert.equal(await one.statuses(["x", "y", "z"]), "used used unused");
  one.query("last");
  await Promise.all([one.stop(), two.stop()]);
  await world.clock.advance(MINUTE_MS);
  const three = await world.start("three");
  assert.equal(await three.statuses(["x", "y", "last", "z"]), "used used used unused");
  assert.equal((await three.report([])).sinceMs, sinceMs);
});

test("a federated read counts for each tenant, which does not see its selector", async () => {
  const one = await new World().start("one");
  one.query('{__name__=~"read|secret.*"}', "a|b");
  for (const tenant of ["a", "b"]) {
    assert.equal(await one.statuses(NAMES, { tenant }), "used unused");
    assert.doesNotMatch(JSON.stringify(await one.report(NAMES, { tenant })), /secret/);
  }
  assert.equal(await one.statuses(NAMES, { tenant: "c" }), "unused unused");
});

test("a crash before a save is a gap", async () => {
  const world = new World();
  const before = await world.start("one");
  await world.clock.advance(MINUTE_MS);
  before.query("read");
  before.crash();
  const after = await world.start("one");
  const report = await after.report(NAMES);
  assert.match(report.doubts.join(), /one ended without saving/);
  assert.equal(report.sinceMs, world.clock.nowMs());
  assert.equal(await after.statuses(NAMES), "unknown unknown");
  assert.equal(await after.statuses(NAMES, { ignoreGap: true }), "unused unused");
  await world.clock.advance(2 * MINUTE_MS);
  assert.equal(await after.statuses(NAMES, { unusedForMs: 3 * MINUTE_MS }), "unknown unknown");
  assert.equal(await after.statuses(NAMES, { unusedForMs: MINUTE_MS }), "unused unused");
});

test("a member that is down is a doubt at once, and later a gap", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  two.crash();
  assert.equal(await one.statuses(NAMES, { ignoreGap: true }), "unknown unknown");
  await world.clock.advance(17 * MINUTE_MS);
  assert.equal(await one.statuses(NAMES, { ignoreGap: true }), "unknown unknown");
  await world.clock.advance(11 * MINUTE_MS);
  assert.equal((await one.report([])).gap?.reason, "two ended without saving");
  assert.equal(await one.statuses(NAMES, { ignoreGap: true }), "unused unused");
});

for (const wasRecording of [false, true]) {
  test(`a member of an earlier release is a doubt, and leaves a gap${wasRecording ? ", after a rollback" : ""}`, async () => {
    const world = new World();
    const one = await world.start("one");
    if (wasRecording) await (await world.start("old")).stop();
    world.live.add("old");
    assert.equal(await one.statuses(NAMES, { ignoreGap: true }), "unknown unknown");
    await world.clock.advance(3 * MINUTE_MS);
    await world.start("old");
    assert.equal((await one.report([])).gap?.reason, "old did not record its queries");
  });
}

test("a rolling restart leaves no gap, and the roster does not grow", async () => {
  const world = new World();
  const one = await world.start("one");
  for (let i = 0; i < 3; i++) {
    const pod = await world.start(`pod-${i}`);
    await world.clock.advance(MINUTE_MS);
    await pod.stop();
  }
  await world.clock.advance(28 * MINUTE_MS);
  assert.equal(await one.statuses(NAMES), "unused unused");
  assert.doesNotMatch(await textOf(world, USAGE_ROSTER_FILE), /pod/);
});

test("a hundred idle members write each shared object far less than once a second [slow]", async () => {
  const world = new World();
  const one = await world.start("one");
  for (let i = 1; i < 100; i++) await world.start(`member-${i}`);
  const writes = new Map<string, number>();
  world.bucket.before = ({ operation, key }) => {
    if (operation.startsWith("put")) writes.set(key, (writes.get(key) ?? 0) + 1);
  };
  for (let minute = 0; minute < 30; minute++) {
    await world.clock.advance(MINUTE_MS);
    assert.equal(await one.statuses(NAMES), "unused unused");
  }
  assert.deepEqual([...writes.values()], [300, 100]);
});

test("throttled heartbeats are repeated, and leave no gap", async () => {
  const world = new World();
  const [one] = [await world.start("one"), await world.start("two")];
  await world.clock.advance(8 * MINUTE_MS);
  world.bucket.before = ({ operation }) => {
    if (operation.startsWith("put")) throw new Error("429 Too Many Requests");
  };
  await world.clock.advance(3 * MINUTE_MS);
  world.bucket.before = () => undefined;
  for (let minute = 0; minute < 20; minute++) {
    assert.equal(await one.statuses(NAMES), "unused unused");
    await world.clock.advance(MINUTE_MS);
  }
});

test("a member that cannot reach the bucket is a doubt after 13 minutes", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  two.crash();
  world.live.add("two");
  await world.clock.advance(13 * MINUTE_MS + 1000);
  assert.match((await one.report([])).doubts.join(), /two is down or cannot save/);
});

test("a long time without any recorder is a gap", async () => {
  const world = new World();
  await (await world.start("one")).stop();
  await world.clock.advance(16 * MINUTE_MS);
  assert.equal(await (await world.start("one")).statuses(NAMES), "unknown unknown");
});

test("a short run without the bucket is a gap, but only if it was queried", async () => {
  const world = new World();
  const runInOutage = async (isQueried: boolean) => {
    world.bucket.before = () => assert.fail("down");
    const member = await world.start("one");
    if (isQueried) member.query("read");
    await member.stop();
    world.bucket.before = () => undefined;
    await world.clock.advance(MINUTE_MS);
    return await world.start("one");
  };
  await (await world.start("one")).stop();
  const quiet = await runInOutage(false);
  assert.equal(await quiet.statuses(NAMES), "unused unused");
  await quiet.stop();
  const queried = await runInOutage(true);
  assert.equal(await queried.statuses(NAMES), "unknown unknown");
  assert.match((await queried.report(NAMES)).doubts.join(), /could not reach the bucket/);
  await queried.stop();
  await world.clock.advance(3 * MINUTE_MS);
  const later = await world.start("one");
  assert.equal(await later.statuses(NAMES, { unusedForMs: MINUTE_MS }), "unused unused");
});

test("uses outlast an outage of the bucket, which is logged once", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  world.bucket.before = ({ operation, key }) => {
    if (operation === "putIf" && key === usageFile("a")) throw new Error("down");
  };
  two.query("read");
  await world.clock.advance(12 * MINUTE_MS);
  assert.equal(await one.statuses(NAMES), "unknown unknown");
  assert.equal(world.logger.lines.length, 1);
  world.bucket.before = () => undefined;
  await world.clock.advance(2 * MINUTE_MS);
  assert.equal(await one.statuses(NAMES), "used unused");
});

test("a write that another one overwrote is repeated", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  two.query("read");
  await world.clock.advance(10_000);
  await world.bucket.delete(usageFile("a"));
  await world.clock.advance(10_000);
  assert.equal(await one.statuses(NAMES), "used unused");
});

test("steady use is written a few times an hour, and keeps its time current", async () => {
  const world = new World();
  const one = await world.start("one");
  let writes = 0;
  world.bucket.before = ({ operation, key }) => {
    if (operation === "putIf" && key === usageFile("a")) writes++;
  };
  for (let minute = 0; minute < 45; minute++) {
    one.query("read");
    await world.clock.advance(MINUTE_MS);
  }
  assert.equal(writes, 3);
  const { metrics, nowMs } = await (await world.start("two")).report(NAMES);
  assert.equal(nowMs - (metrics[0]?.last?.atMs ?? 0), 5 * MINUTE_MS);
});

test("a full record is a gap for that tenant only [slow]", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  const many = Array.from({ length: USES_MAX }, (_, i) => `m${i}`);
  two.recorder.record("a", [...many, "read"], "query");
  for (let i = 0; i <= 1000; i++) two.query(`{__name__=~"p${i}_.*"}`, "b");
  assert.equal(await two.statuses(NAMES), "unknown unknown", "in memory");
  await two.stop();
  assert.equal(await one.statuses(["m0", "read"]), "used unknown");
  assert.equal(await one.statuses(["p1000_x"], { tenant: "b", ignoreGap: true }), "unknown");
  assert.equal(await one.statuses(NAMES, { tenant: "c" }), "unused unused");
});

test("a member's wrong clock changes nothing; a jump of the bucket's is a gap", async () => {
  const world = new World();
  const [ahead, behind] = [await world.start("one", YEAR_MS), await world.start("two", -YEAR_MS)];
  behind.query("read");
  await world.clock.advance(3 * MINUTE_MS);
  assert.equal(await ahead.statuses(NAMES, { unusedForMs: MINUTE_MS }), "used unused");
  for (const offsetMs of [YEAR_MS, 0]) {
    world.bucketOffsetMs = offsetMs;
    await world.clock.advance(33 * MINUTE_MS);
    const { gap, nowMs } = await ahead.report([]);
    assert.ok(nowMs - (gap?.untilMs ?? 0) <= 33 * MINUTE_MS);
    assert.equal(await ahead.statuses(["other"], { unusedForMs: 60 * MINUTE_MS }), "unknown");
    assert.equal(await ahead.statuses(NAMES, { ignoreGap: true }), "used unused");
  }
});

test("a corrupt object is a gap, and one of a later release is left alone", async () => {
  for (const key of [usageFile("a"), USAGE_ROSTER_FILE]) {
    const world = new World();
    const one = await world.start("one");
    await world.bucket.put(key, Buffer.from("{"));
    assert.equal(await one.statuses(NAMES), "unknown unknown");
    one.query("read");
    await world.clock.advance(MINUTE_MS);
    assert.equal(await one.statuses(NAMES), "used unknown");
    await world.bucket.put(key, Buffer.from('{"version":2}'));
    one.query("other");
    await world.clock.advance(MINUTE_MS);
    assert.equal(await textOf(world, key), '{"version":2}');
    await assert.rejects(one.report(NAMES), /version 2, from a later release/);
  }
});

test("the gap of a corrupt record covers the reads that members believe saved", async () => {
  const world = new World();
  const [one, two] = [await world.start("one"), await world.start("two")];
  two.query("read");
  await world.clock.advance(MINUTE_MS);
  await world.bucket.put(usageFile("a"), Buffer.from("{"));
  await world.clock.advance(MINUTE_MS);
  two.query("read");
  await world.clock.advance(MINUTE_MS);
  assert.equal(await one.statuses(["read"], { ignoreGap: true }), "unknown");
});

test("a missing record may have expired, which shortens the time watched", async () => {
  const world = new World();
  const before = await world.start("one");
  for (const tenant of ["real", "a"]) before.query("read", tenant);
  await before.stop();
  world.bucketOffsetMs = 100 * DAY_MS;
  // As if it had been watching all the time.
  const roster = await textOf(world, USAGE_ROSTER_FILE);
  const savedMs = world.clock.nowMs() + world.bucketOffsetMs;
  await world.bucket.put(
    USAGE_ROSTER_FILE,
    Buffer.from(roster.replace(/(?<="saved_ms":)\d+/, `${savedMs}`)),
  );
  const one = await world.start("one");
  await world.bucket.delete(usageFile("a"));
  assert.equal(await one.statuses(NAMES, { tenant: "real" }), "used unused");
  for (const isWrittenAgain of [false, true]) {
    if (isWrittenAgain) one.query("x");
    await world.clock.advance(10_000);
    assert.equal(await one.statuses(["read"], { unusedForMs: 30 * DAY_MS }), "unused");
    assert.equal(await one.statuses(["read"], { unusedForMs: 100 * DAY_MS }), "unknown");
  }
});

test("a deleted tenant's uses are gone, and none are written during the deletion", async () => {
  const world = new World();
  const one = await world.start("one");
  one.query("read");
  await world.clock.advance(10_000);
  const saved = await textOf(world, usageFile("a"));
  await world.bucket.put(tenantDeletionMark("a"), Buffer.from("{}"));
  await world.deletedTenants.record("a", world.clock.nowMs());
  assert.equal(await one.statuses(NAMES), "unknown unknown");
  one.query("other");
  await world.clock.advance(10_000);
  assert.equal(await textOf(world, usageFile("a")), saved);
  await world.bucket.delete(tenantDeletionMark("a"));
  one.query("new");
  await world.clock.advance(10_000);
  assert.match(await textOf(world, usageFile("a")), /"uses":\[\["new",\d+,"query"\]\]/);
});

test("version 1 opens", async () => {
  const world = new World();
  for (const path of ["members.json", "tenants/team-a/uses.json"]) {
    const bytes = readFileSync(new URL(`testdata/v1/${path}`, import.meta.url));
    await world.bucket.put(`__mimir_cluster/muninn-usage/${path}`, bytes);
  }
  const querier = {
    labelValues: async () => ({ items: ["pg_up"], warnings: [], truncated: false }),
  };
  const one = await world.start("querier-1");
  const names = ["up", "node_load1", "pg_up", "go_info"];
  const { metrics, sinceMs } = await one.report(names, { tenant: "team-a", querier });
  assert.equal(sinceMs, 1_695_000_000_000);
  assert.deepEqual(
    metrics.map(({ status, last }) => [status, last?.atMs, last?.source, last?.through]),
    [
      ["used", 1_699_999_000_000, "rule", undefined],
      ["used", 1_699_990_000_000, "query", '{__name__=~"node_.+"}'],
      ["used", 1_699_900_000_000, "remote-read", '{job="db"}'],
      ["unused", undefined, undefined, undefined],
    ],
  );
  const lately = { tenant: "team-a", unusedForMs: 60 * MINUTE_MS };
  assert.equal(await one.statuses(names, lately), "used unused unused unused");
});

test("a tenant's record is encrypted with the tenant's key", () => {
  const { storage, limits } = defaultConfig();
  const { encryptionOf } = s3Options(
    { ...storage, storagePrefix: "prefix" },
    { forTenant: (tenant) => ({ ...limits, s3SseType: "SSE-KMS", s3SseKmsKeyId: tenant }) },
  );
  assert.equal(encryptionOf(`prefix/${usageFile("a")}`)?.kmsKeyId, "a");
});
