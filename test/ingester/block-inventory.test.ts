import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { isUlid } from "../../src/blocks/layout.ts";
import { type Dropped, droppedBy, droppedUntilMs } from "../../src/replication/dropped.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const HOUR_MS = 3_600_000;
const NOW_MS = 1_700_000_000_000;
const TSDB = "/data/tsdb";

/** A stopped ingester with one block, of a sample of that age. */
async function withBlock(ageMs: number): Promise<{ files: MemoryFileSystem; ulid: string }> {
  const fixture = await IngesterFixture.start({ clock: new TestClock(NOW_MS) });
  await fixture.push("t", [{ labels: { __name__: "m" }, samples: [[NOW_MS - ageMs, 1]] }]);
  await fixture.flush();
  await fixture.during(fixture.ingester.stop());
  const { files } = fixture;
  return { files, ulid: must((await files.list(`${TSDB}/t`)).find(isUlid), "it has flushed") };
}

async function lossesAtStart(
  files: MemoryFileSystem,
  afterMs: number,
  deletedAtMs?: number,
): Promise<number> {
  const clock = new TestClock(NOW_MS + afterMs);
  const deletedTenants = new DeletedTenants({ bucket: new MemoryBucket(), clock, logger: SILENT });
  if (deletedAtMs !== undefined) await deletedTenants.record("t", deletedAtMs);
  let losses = 0;
  const deps = {
    deletedTenants,
    onDataLoss: async () => {
      losses++;
    },
  };
  await IngesterFixture.start({ files, clock, deps });
  return losses;
}

/** What releases 06bb0de and 2eccfe18 do at every start. */
async function startEarlierRelease(files: MemoryFileSystem): Promise<void> {
  for (const name of await files.list("/data/wal")) {
    if (name.endsWith(".tmp")) await files.remove(`/data/wal/${name}`);
  }
}

test("without a rollback, a missing block past its retention is a loss unless it was uploaded", async () => {
  const { files, ulid } = await withBlock(0);
  await files.removeDirectory(`${TSDB}/t/${ulid}`);
  const uploaded = files.copy();
  const list = new TextEncoder().encode(JSON.stringify({ version: 1, uploaded: [ulid] }));
  await uploaded.writeFileAtomic(`${TSDB}/t/thanos.shipper.json`, list);
  assert.equal(await lossesAtStart(uploaded, 14 * HOUR_MS), 0);
  assert.equal(await lossesAtStart(files, 14 * HOUR_MS), 1);
});

// An earlier release removes blocks without their entries. The retention period is 13 hours.
for (const [what, ageHours, afterHours, deletedHours, losses] of [
  ["within its retention", 1, 3, undefined, 1],
  ["past its retention", 0, 14, undefined, 0],
  ["of late samples, past their retention", 11, 3, undefined, 0],
  ["of old samples, too young to have been removed", 20, 1, undefined, 1],
  ["of a tenant that was deleted since", 0, 1, 0.5, 0],
  ["of a tenant that was deleted before", 0, 1, -1, 1],
] as const) {
  test(`after a rollback, a missing block ${what} is ${losses === 0 ? "no" : "a"} loss`, async () => {
    const { files, ulid } = await withBlock(ageHours * HOUR_MS);
    await files.removeDirectory(`${TSDB}/t/${ulid}`);
    await startEarlierRelease(files);
    const deletedAtMs = deletedHours && NOW_MS + deletedHours * HOUR_MS;
    assert.equal(await lossesAtStart(files, afterHours * HOUR_MS, deletedAtMs), losses);
    assert.ok(!new TextDecoder().decode(await files.readFile(`${TSDB}/~manifest`)).includes(ulid));
  });
}

test("a block's entry of release 0.3.0 is imported", async () => {
  const { files } = await withBlock(1);
  for (const [text, losses] of [
    ["1700000000000\n", 1],
    ["1699900000000\n", 0],
    ["1699900000000 1699892800000\n", 0],
    ["", 1],
  ] as const) {
    const disk = files.copy();
    await startEarlierRelease(disk);
    const entry = `${TSDB}/~block-01HF7YAT000000000000000000-team-a`;
    await disk.writeFileAtomic(entry, new TextEncoder().encode(text));
    assert.equal(await lossesAtStart(disk, 3 * HOUR_MS), losses);
  }
});

/** What a start publishes as dropped, for the tenant and for another. */
async function droppedAtStart(files: MemoryFileSystem, afterMs: number, deletedAtMs?: number) {
  const clock = new TestClock(NOW_MS + afterMs);
  const deletedTenants = new DeletedTenants({ bucket: new MemoryBucket(), clock, logger: SILENT });
  if (deletedAtMs !== undefined) await deletedTenants.record("t", deletedAtMs);
  let published = droppedBy(0);
  const publishDropped = async (dropped: Dropped) => void (published = dropped);
  const fixture = await IngesterFixture.start({
    files,
    clock,
    deps: { deletedTenants, publishDropped },
  });
  await fixture.during(fixture.ingester.stop());
  return ["t", "other"].map((tenant) => droppedUntilMs(published, tenant) > NOW_MS);
}

for (const [what, isGone, afterHours, deletedAtMs, expected] of [
  ["is kept", false, 1, undefined, [false, false]],
  ["is removed with its tenant", false, 1, NOW_MS + 60_000, [true, false]],
  ["an earlier release removed with its tenant", true, 1, NOW_MS + 60_000, [true, false]],
  ["an earlier release removed as expired", true, 14, undefined, [true, true]],
] as const) {
  test(`the record of drops covers the right tenants for a block that ${what}`, async () => {
    const { files, ulid } = await withBlock(0);
    if (isGone) await files.removeDirectory(`${TSDB}/t/${ulid}`);
    await startEarlierRelease(files);
    assert.deepEqual(await droppedAtStart(files, afterHours * HOUR_MS, deletedAtMs), expected);
    assert.deepEqual(
      await droppedAtStart(files, 0),
      expected,
      "whatever clock and bucket say later",
    );
  });
}

test("the record of drops of release 0.3.0 is imported; a corrupt one counts once as a loss [slow]", async () => {
  const { files } = await withBlock(0);
  const write = (text: string) =>
    files.writeFileAtomic(`${TSDB}/~dropped-until`, new TextEncoder().encode(text));
  await write("1699950000000,1700007200000 AAEAAAAAAIIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n");
  assert.deepEqual(await droppedAtStart(files, 0), [true, false]);
  await write("1699950000000,17");
  assert.equal(await lossesAtStart(files, 0), 1);
  assert.equal(await lossesAtStart(files, 0), 0);
});
