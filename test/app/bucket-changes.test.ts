/** A single process whose bucket is copied, restored, emptied or silent loses nothing that its disk has, and warns of the rest. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { adopt } from "../../src/replication/adoption.ts";
import {
  blocksOf,
  COMPLETE,
  copy,
  DAY_MS,
  HOUR_MS,
  ID_KEY,
  keysOf,
  MINUTE_MS,
  MISSING,
  newSite,
  type ProcessOptions,
  remove,
  silence,
  TENANT,
} from "./bucket-fixture.ts";

/** The local retention counts from the newest sample, so a push must follow. */
const PAST_LOCAL_RETENTION_MS = 20 * HOUR_MS;

/** A stopped process that has uploaded two blocks, and a copy of the bucket from between them. */
async function twoBlocks(options: ProcessOptions = {}) {
  const site = newSite();
  const bucket = site.newBucket();
  const first = await site.start(bucket, options);
  await first.upload();
  await site.clock.advance(1000);
  const backup = bucket.copy();
  site.clock.sleep(2 * HOUR_MS);
  await first.upload();
  await first.stop();
  return { ...site, bucket, backup, disk: first.disk, blocks: await blocksOf(bucket) };
}

test("a whole copy of the bucket causes no upload and no warning [slow]", async () => {
  const { clock, start, bucket, disk } = await twoBlocks();
  const moved = bucket.copy();
  const written: string[] = [];
  moved.before = ({ operation, key }) => {
    if (operation === "put") written.push(key);
  };
  const process = await start(moved, { disk });
  assert.deepEqual(await process.read(), COMPLETE(2));
  await clock.advance(2 * MINUTE_MS);
  assert.deepEqual(
    written.filter((key) => key.endsWith("/meta.json")),
    [],
  );
});

for (const [when, downMs] of [
  ["at once", 0],
  ["after the local retention", PAST_LOCAL_RETENTION_MS],
] as const) {
  test(`a start ${when} on a copy that lacks a later block uploads it again [slow]`, async () => {
    const { clock, start, backup, disk, blocks } = await twoBlocks();
    await clock.advance(downMs);
    const process = await start(backup, { disk });
    assert.deepEqual(await process.read(), COMPLETE(2));
    await clock.advance(10_000);
    assert.deepEqual(await blocksOf(backup), blocks);
    await process.stop();
    await clock.advance(PAST_LOCAL_RETENTION_MS);
    const later = await start(backup, { disk });
    await later.push();
    await clock.advance(3 * MINUTE_MS);
    assert.deepEqual([await later.localBlocks(), await later.read()], [[], COMPLETE(3)]);
  });
}

test("a block that the bucket loses later is uploaded again before its local copy expires [slow]", async () => {
  const { clock, start, bucket, disk, blocks } = await twoBlocks();
  const process = await start(bucket, { disk });
  await clock.advance(2 * MINUTE_MS);
  await remove(bucket, `${TENANT}/${blocks[1]}/`);
  clock.sleep(PAST_LOCAL_RETENTION_MS);
  await process.push();
  await clock.advance(4 * MINUTE_MS);
  assert.deepEqual(await blocksOf(bucket), blocks);
  assert.deepEqual(await process.localBlocks(), [blocks[1]]);
  assert.deepEqual(await process.read(), COMPLETE(3));
});

test("a block that was compacted into another is not uploaded again, and expires [slow]", async () => {
  const { clock, start, newBucket } = newSite();
  const bucket = newBucket();
  const first = await start(bucket);
  for (let count = 0; count < 2; count++) await first.upload();
  const sources = await blocksOf(bucket);
  await first.stop();
  await clock.advance(3 * HOUR_MS);
  const compactor = await start(bucket, { disk: first.disk });
  await clock.advance(11 * MINUTE_MS);
  await compactor.stop();
  for (const ulid of sources) await remove(bucket, `${TENANT}/${ulid}/`);
  await remove(bucket, `${TENANT}/markers/`);
  const compacted = await blocksOf(bucket);
  assert.deepEqual([sources.length, compacted.length], [2, 1]);
  await clock.advance(PAST_LOCAL_RETENTION_MS);
  const process = await start(bucket, { disk: first.disk });
  await process.push();
  await clock.advance(3 * MINUTE_MS);
  assert.deepEqual([await blocksOf(bucket), await process.localBlocks()], [compacted, []]);
  assert.deepEqual(await process.read(), COMPLETE(3));
});

for (const how of ["down", "silent"] as const) {
  test(`expired local blocks stay while the bucket is ${how}, and go after its return [slow]`, async () => {
    const { clock, start, bucket, disk, blocks } = await twoBlocks();
    const process = await start(bucket, { disk });
    const answer = silence(bucket);
    if (how === "down") {
      bucket.before = () => Promise.reject(new OpError("object-storage-unavailable", "down"));
    }
    clock.sleep(PAST_LOCAL_RETENTION_MS);
    await process.push();
    await clock.advance(5 * MINUTE_MS);
    assert.deepEqual(await process.localBlocks(), blocks);
    bucket.before = () => undefined;
    answer();
    await clock.advance(3 * MINUTE_MS);
    assert.deepEqual([await process.localBlocks(), await process.read()], [[], COMPLETE(3)]);
  });
}

/** Of three blocks, the backup has the first, and the disk the last. */
async function restoredBackup({ hasId = true, ...options }: ProcessOptions & { hasId?: boolean }) {
  const site = await twoBlocks(options);
  const { clock, start, bucket, backup, disk } = site;
  await clock.advance(PAST_LOCAL_RETENTION_MS);
  const before = await start(bucket, { ...options, disk });
  await before.upload();
  await clock.advance(3 * MINUTE_MS);
  assert.equal((await before.localBlocks()).length, 1);
  await before.stop();
  if (!hasId) await remove(backup, "__mimir_cluster/");
  const restart = (on = backup) => start(on, { ...options, disk });
  const process = await restart();
  const { count, warning } = await process.read();
  assert.match(warning, MISSING);
  assert.equal(count, 2);
  return { ...site, process, restart };
}

for (const hasId of [true, false]) {
  test(`a backup ${hasId ? "with" : "without"} the bucket's ID warns only of what the disk lacks too, until that is copied [slow]`, async () => {
    const { clock, bucket, backup, blocks, process, restart } = await restoredBackup({ hasId });
    assert.deepEqual(await process.read("1h"), COMPLETE(1));
    assert.deepEqual(await process.read("100d", "other"), COMPLETE(0));
    await process.stop();
    const again = await restart();
    assert.match((await again.read()).warning, MISSING);
    assert.equal((await blocksOf(backup)).length, 2);
    await copy(bucket, backup, `${TENANT}/${blocks[1]}/`);
    // A result without the warning must have the copied block.
    for (let minute = 0; minute < 6; minute++) {
      await clock.advance(MINUTE_MS);
      const { count, warning } = await again.read();
      assert.ok(count === 3 || MISSING.test(warning), `${count} samples after ${minute} minutes`);
    }
    assert.deepEqual(await again.read(), COMPLETE(3));
  });
}

test("adopt ends the warning of a backup within 10 s, also after a restart [slow]", async () => {
  const { clock, backup, process, restart } = await restoredBackup({});
  await adopt(backup, {});
  await clock.advance(10_000);
  assert.deepEqual(await process.read(), COMPLETE(2));
  await process.stop();
  assert.deepEqual(await (await restart()).read(), COMPLETE(2));
});

test("an adoption does not give up blocks that go missing later [slow]", async () => {
  const { clock, backup, process, restart } = await restoredBackup({});
  await adopt(backup, {});
  await clock.advance(10_000);
  const second = backup.copy();
  await process.upload();
  await process.stop();
  await clock.advance(PAST_LOCAL_RETENTION_MS);
  const later = await restart();
  await later.push();
  await clock.advance(3 * MINUTE_MS);
  assert.deepEqual(await later.localBlocks(), []);
  await later.stop();
  assert.match((await (await restart(second)).read()).warning, MISSING);
});

test("the retention ends the warning of a backup [slow]", async () => {
  const limits = { compactorBlocksRetentionPeriodMs: 3 * DAY_MS };
  const { clock, process } = await restoredBackup({ limits });
  clock.sleep(2 * DAY_MS + 12 * HOUR_MS);
  await clock.advance(6 * MINUTE_MS);
  assert.equal((await process.read()).warning, "");
  assert.deepEqual(await process.read("3d"), COMPLETE(1));
});

for (const isRunning of [true, false]) {
  test(`after the bucket of a ${isRunning ? "running" : "stopped"} process is emptied, uploads, rule changes and retention go on [slow]`, async () => {
    const limits = { compactorBlocksRetentionPeriodMs: 3 * DAY_MS };
    const { clock, start, bucket, disk } = await twoBlocks({ limits });
    await clock.advance(PAST_LOCAL_RETENTION_MS);
    let process = await start(bucket, { disk, limits });
    await process.upload();
    await clock.advance(3 * MINUTE_MS);
    const local = await process.localBlocks();
    if (!isRunning) await process.stop();
    await remove(bucket);
    if (isRunning) await clock.advance(6 * MINUTE_MS);
    else process = await start(bucket, { disk, limits });
    assert.match((await process.read()).warning, MISSING);
    assert.equal((await process.putRules()).status, 202);
    assert.deepEqual([local.length, await blocksOf(bucket)], [1, local]);
    assert.ok(await bucket.attributes(ID_KEY));
    await process.stop();
    await clock.advance(4 * DAY_MS);
    const later = await start(bucket, { disk, limits });
    await clock.advance(11 * MINUTE_MS);
    assert.equal((await later.read()).warning, "");
    assert.deepEqual(await keysOf(bucket, `${TENANT}/markers/`), [
      `${TENANT}/markers/${local[0]}-deletion-mark.json`,
    ]);
  });
}

test("a move from the default directory to an empty S3 bucket uploads the local blocks again [slow]", async () => {
  const { clock, start, newBucket } = newSite();
  const bucket = newBucket();
  const first = await start(bucket, { config: { storage: defaultConfig().storage } });
  await first.upload();
  await first.stop();
  const process = await start(bucket, { disk: first.disk });
  assert.deepEqual(await process.read("1h"), COMPLETE(1));
  await clock.advance(10_000);
  assert.deepEqual(await blocksOf(bucket), await process.localBlocks());
  await process.stop();
  await first.disk.removeDirectory(defaultConfig().storage.filesystem.dir);
  assert.deepEqual(await (await start(bucket, { disk: first.disk })).read(), COMPLETE(1));
});

test("a machine that sleeps every night removes its expired local blocks [slow]", async () => {
  const { clock, start, newBucket } = newSite();
  const process = await start(newBucket());
  const blocks: string[] = [];
  // A block stays until this process has been awake for 2 h after its upload.
  for (let day = 0; day < 3; day++) {
    clock.sleep(DAY_MS);
    await process.upload();
    blocks.push(...(await process.localBlocks()).slice(-1));
    await clock.advance(41 * MINUTE_MS);
  }
  assert.deepEqual(await process.localBlocks(), blocks.slice(1));
  assert.deepEqual(await process.read(), COMPLETE(3));
});

test("a start after 2 h with a silent bucket is ready within 10 s, and stores pushes [slow]", async () => {
  const { clock, start, bucket, disk } = await twoBlocks();
  await clock.advance(2 * HOUR_MS);
  const answer = silence(bucket);
  // `start` lets a second pass first.
  const startMs = clock.monotonicMs() + 1000;
  const process = await start(bucket, { disk });
  const tookMs = clock.monotonicMs() - startMs;
  assert.ok(tookMs <= 10_000, `${tookMs} ms`);
  assert.equal((await process.ready()).status, 200);
  for (const tenant of [TENANT, "new"]) await process.push(tenant);
  answer();
  await clock.advance(MINUTE_MS);
  assert.deepEqual(await process.read(), COMPLETE(3));
  assert.deepEqual(await process.read("1h", "new"), COMPLETE(1));
});

test("after a sleep with a silent bucket, pushes are stored [slow]", async () => {
  const { clock, start, bucket, disk } = await twoBlocks();
  const process = await start(bucket, { disk });
  const answer = silence(bucket);
  clock.sleep(8 * HOUR_MS);
  for (let count = 0; count < 3; count++) {
    await process.push();
    await clock.advance(MINUTE_MS);
  }
  assert.equal((await process.ready()).status, 200);
  answer();
  await clock.advance(MINUTE_MS);
  assert.deepEqual(await process.read(), COMPLETE(5));
});
