/** When a cleanup restores the sources of a merged block by itself, and when it waits for an operator. */
import assert from "node:assert/strict";
import test from "node:test";
import { readBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { UP } from "../store-gateway/gateway-fixture.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { applyAction } from "../testkit/marks.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { A, B, editMeta, flipByte, liveCounts, saved, settle } from "./stored-data.ts";

const ulids = async (tenant: TestTenant, withMarked = false) =>
  (await tenant.blocks({ withMarked })).map(({ ulid }) => ulid).toSorted();

async function merged() {
  const tenant = new TestTenant();
  const sources = [await uploadHours(tenant), await uploadHours(tenant, 2 * HOUR_MS)].toSorted();
  await tenant.clock.advance(2 * DAY_MS);
  await compactAndClean(tenant);
  const [successor = ""] = await ulids(tenant);
  return { tenant, sources, successor };
}

async function markAsEarlierRelease(tenant: TestTenant, block: string, details: string) {
  const mark = text(JSON.stringify({ details, deletion_time: tenant.clock.nowMs() / 1000 }));
  await tenant.bucket.put(`t/${block}/deletion-mark.json`, mark);
  await tenant.bucket.put(`t/markers/${block}-deletion-mark.json`, mark);
}

const dropRecord = (tenant: TestTenant, block: string) =>
  editMeta(tenant, block, (meta) => {
    meta.muninn = undefined;
  });

const markByHand = (tenant: TestTenant, ulid: string) =>
  applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), {
    kind: "mark",
    ulid,
    cause: { reason: "request" },
    evidence: "",
  });

const markNoCompact = (tenant: TestTenant, ulid: string) =>
  applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), {
    kind: "no-compact",
    ulid,
    reason: "manual",
    evidence: "",
  });

async function putTombstones(tenant: TestTenant, block: string): Promise<string> {
  const [ref = 0] = await (await openRemoteBlock(tenant.bucket, TENANT, block)).refs(UP);
  const ranges = [{ minTimeMs: 0, maxTimeMs: START_MS + HOUR_MS - 1 }];
  await tenant.bucket.put(`t/${block}/tombstones`, formatTombstones(new Map([[ref, ranges]])));
  return `t/${block}/tombstones`;
}

for (const verb of ["merge", "split", "rewrite"]) {
  test(`samples that an earlier release's ${verb} dropped come back from its source [slow]`, async () => {
    const tenant = new TestTenant();
    const source = await uploadHours(tenant);
    const lossy = await tenant.upload(
      [{ labels: { __name__: "up", job: "c" }, chunks: mixedChunks([[START_MS, 1]]) }],
      { fromMs: 0, toMs: 2 * HOUR_MS },
    );
    await tenant.clock.advance(2 * DAY_MS);
    await markAsEarlierRelease(tenant, source, `${verb} into ${lossy}`);
    await settle(tenant);
    assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120, "__name__=up,job=c": 1 });
    assert.equal((await ulids(tenant, true)).length, 1);
  });
}

test("sources go with a marked successor that has no record only once they are marked too [slow]", async () => {
  const { tenant, sources, successor } = await merged();
  await dropRecord(tenant, successor);
  await markByHand(tenant, successor);
  await settle(tenant);
  assert.deepEqual([await ulids(tenant), (await ulids(tenant, true)).length], [[], 3]);
  for (const source of sources) await markByHand(tenant, source);
  await settle(tenant);
  assert.deepEqual(await ulids(tenant, true), []);
});

const DISTRUSTED = {
  "is corrupt": (tenant: TestTenant, block: string) => flipByte(tenant, `t/${block}/chunks/000001`),
  "is marked no-compact": markNoCompact,
  "has no record": dropRecord,
};

for (const [fault, spoil] of Object.entries(DISTRUSTED)) {
  for (const isMarked of fault === "has no record" ? [false] : [false, true]) {
    test(`sources wait until the tombstones are removed from a ${isMarked ? "marked " : ""}successor that ${fault} [slow]`, async () => {
      const { tenant, sources, successor } = await merged();
      const key = await putTombstones(tenant, successor);
      await spoil(tenant, successor);
      if (isMarked) await markByHand(tenant, successor);
      const compactor = tenant.compactor();
      await settle(tenant, 4, compactor);
      assert.deepEqual(await ulids(tenant), isMarked ? [] : [successor]);
      assert.deepEqual(await ulids(tenant, true), [...sources, successor].toSorted());
      const pauseReasons = compactor.status.deletions[0]?.pauseReasons ?? [];
      assert.deepEqual(
        pauseReasons.map(({ reason }) => reason),
        ["restore"],
      );
      assert.match(
        pauseReasons[0]?.message ?? "",
        new RegExp(`undo the tombstones of ${successor}`),
      );

      await tenant.bucket.delete(key);
      await settle(tenant, 4, compactor);
      assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
      assert.deepEqual(compactor.status.deletions, []);
    });
  }
}

test("tombstones that a later merge has applied still keep the first sources from coming back [slow]", async () => {
  const { tenant, successor } = await merged();
  await uploadHours(tenant, 4 * HOUR_MS);
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  const [last = ""] = await ulids(tenant);
  await putTombstones(tenant, last);
  await dropRecord(tenant, successor);
  await settle(tenant);
  assert.deepEqual(await ulids(tenant), [last]);
});

test("a mark on the last of an earlier release's merges holds the sources of the first [slow]", async () => {
  const { tenant, successor } = await merged();
  await uploadHours(tenant, 4 * HOUR_MS);
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  const [last = ""] = await ulids(tenant);
  for (const ulid of [successor, last]) await dropRecord(tenant, ulid);
  await markByHand(tenant, last);
  await settle(tenant);
  assert.deepEqual([await ulids(tenant), (await ulids(tenant, true)).length], [[], 5]);
});

const EDITS = { tombstones: putTombstones, "deletion mark": markByHand };

for (const [edit, apply] of Object.entries(EDITS)) {
  for (const cause of ["the block in between is removed", "a series deletion is abandoned"]) {
    test(`the ${edit} of a later merge cannot be undone because ${cause}`, async () => {
      const tenant = new TestTenant();
      const source = await uploadHours(tenant);
      await tenant.clock.advance(2 * DAY_MS);
      await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
      await compactAndClean(tenant);
      const [between = ""] = await ulids(tenant);
      await uploadHours(tenant, 2 * HOUR_MS);
      await tenant.clock.advance(HOUR_MS);
      await compactAndClean(tenant);
      const [last = ""] = await ulids(tenant);
      await apply(tenant, last);
      if (cause.includes("abandoned")) await changeDeletions(tenant.bucket, TENANT, () => []);
      else
        for (const key of (await saved(tenant, `t/${between}/`)).keys())
          await tenant.bucket.delete(key);
      const compactor = tenant.compactor();
      await settle(tenant, 4, compactor);
      assert.equal((await ulids(tenant)).includes(source), false);
      assert.ok((await ulids(tenant, true)).includes(source));
      const pauseReason = compactor.status.deletions[0]?.pauseReasons.find(
        ({ reason }) => reason === "restore",
      );
      assert.match(pauseReason?.message ?? "", new RegExp(`undo the ${edit} of ${last}`));
    });
  }
}

for (const [edit, apply] of Object.entries(EDITS)) {
  for (const details of [
    "all of its samples are in other blocks",
    `merge into ${"0".repeat(26)}`,
  ]) {
    test(`the ${edit} of an earlier release's block hold sources that do not name it (${details})`, async () => {
      const { tenant, sources, successor } = await merged();
      await dropRecord(tenant, successor);
      for (const source of sources) await markAsEarlierRelease(tenant, source, details);
      await apply(tenant, successor);
      await settle(tenant);
      assert.deepEqual(await ulids(tenant), edit === "tombstones" ? [successor] : []);
      assert.deepEqual(await ulids(tenant, true), [...sources, successor].toSorted());
    });
  }
}

test("tombstones hold a duplicate that an earlier release has marked [slow]", async () => {
  const { tenant, successor } = await merged();
  await settle(tenant);
  await dropRecord(tenant, successor);
  const twin = "0".repeat(26);
  for (const [key, bytes] of await saved(tenant, `t/${successor}/`))
    await tenant.bucket.put(key.replace(successor, twin), bytes);
  await editMeta(tenant, twin, (meta) =>
    Object.assign(meta, { ulid: twin, compaction: { ...meta.compaction, level: 3 } }),
  );
  await markAsEarlierRelease(tenant, twin, "all of its samples are in other blocks");
  await putTombstones(tenant, successor);
  await settle(tenant);
  assert.deepEqual(await ulids(tenant), [successor]);
});

test("tombstones hold what was rewritten into a duplicate that an earlier release has marked [slow]", async () => {
  const { tenant, successor } = await merged();
  await settle(tenant);
  await dropRecord(tenant, successor);
  const [source, twin] = ["0".repeat(26), `${"0".repeat(25)}1`];
  for (const ulid of [source, twin]) {
    for (const [key, bytes] of await saved(tenant, `t/${successor}/`))
      await tenant.bucket.put(key.replace(successor, ulid), bytes);
    await editMeta(tenant, ulid, (meta) => Object.assign(meta, { ulid }));
  }
  await markAsEarlierRelease(tenant, source, `rewrite into ${twin}`);
  await markAsEarlierRelease(tenant, twin, "all of its samples are in other blocks");
  await putTombstones(tenant, successor);
  await settle(tenant);
  assert.deepEqual(await ulids(tenant), [successor]);
});

test("a mark on one shard does not hold the sources of another [slow]", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 16 };
  for (const fromMs of [0, 2 * HOUR_MS]) await uploadHours(tenant, fromMs);
  await tenant.clock.advance(2 * DAY_MS);
  await settle(tenant);
  await uploadHours(tenant, 4 * HOUR_MS);
  await tenant.clock.advance(HOUR_MS);
  for (let round = 0; round < 2; round++) await compactAndClean(tenant);
  const [marked = "", damaged = ""] = await ulids(tenant);
  await markByHand(tenant, marked);
  await markNoCompact(tenant, damaged);
  await settle(tenant);
  assert.deepEqual(Object.values(await liveCounts(tenant, damaged)), [360]);
  assert.equal((await ulids(tenant, true)).includes(marked), false);
});

test("every block whose mark a restore would undo is kept and named", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 16 };
  const source = await uploadHours(tenant);
  await tenant.clock.advance(2 * DAY_MS);
  await compactAndClean(tenant);
  const shards = await ulids(tenant);
  await markAsEarlierRelease(tenant, source, "all of its samples are in other blocks");
  for (const shard of shards) await markByHand(tenant, shard);
  const compactor = tenant.compactor();
  await settle(tenant, 4, compactor);
  assert.deepEqual(await ulids(tenant, true), [source, ...shards].toSorted());
  const message = compactor.status.deletions[0]?.pauseReasons[0]?.message;
  assert.deepEqual(
    shards.map((shard) => message?.includes(shard)),
    [true, true],
  );
});

test("tombstones that a block was made without do not hold its restore [slow]", async () => {
  const tenant = new TestTenant();
  await putTombstones(tenant, await uploadHours(tenant));
  await tenant.clock.advance(2 * DAY_MS);
  for (const fromMs of [2 * HOUR_MS, 0]) {
    if (fromMs > 0) await uploadHours(tenant, fromMs);
    else await deleteSeries(tenant, '{job="b"}', 0, DAY_MS);
    await tenant.clock.advance(HOUR_MS);
    await compactAndClean(tenant);
  }
  await changeDeletions(tenant.bucket, TENANT, () => []);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 180, [B]: 240 });
});

const LOST = {
  ...DISTRUSTED,
  "is corrupt and marked": async (tenant: TestTenant, block: string) => {
    await DISTRUSTED["is corrupt"](tenant, block);
    await markByHand(tenant, block);
  },
  "has lost its meta.json": (tenant: TestTenant, block: string) =>
    tenant.bucket.delete(`t/${block}/meta.json`),
};

for (const [fault, spoil] of Object.entries(LOST)) {
  for (const [edit, apply] of Object.entries(EDITS)) {
    test(`a shard that ${fault} does not undo the ${edit} of another`, async () => {
      const tenant = new TestTenant();
      tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 16 };
      const source = await uploadHours(tenant);
      await tenant.clock.advance(2 * DAY_MS);
      await compactAndClean(tenant);
      const [edited = "", spoilt = ""] = await ulids(tenant);
      await apply(tenant, edited);
      await spoil(tenant, spoilt);
      const compactor = tenant.compactor();
      await settle(tenant, 4, compactor);
      const index = await readBucketIndex(tenant.bucket, TENANT);
      assert.ok(index?.blocks.some(({ ulid }) => ulid === source));
      assert.ok(index?.deletionMarks.some(({ ulid }) => ulid === source));
      const pauseReason = compactor.status.deletions[0]?.pauseReasons.find(
        ({ reason }) => reason === "restore",
      );
      assert.match(
        pauseReason?.message ?? "",
        new RegExp(`${spoilt}.*undo the ${edit} of ${edited}`),
      );
    });
  }
}

test("a series deletion that waits for a no-compact block is reported", async () => {
  const tenant = new TestTenant();
  const block = await uploadHours(tenant);
  await tenant.clock.advance(2 * DAY_MS);
  await markNoCompact(tenant, block);
  const compactor = tenant.compactor();
  await compactor.clean();
  assert.equal(compactor.status.deletions.length, 0);
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactor.clean();
  const [pauseReason] = compactor.status.deletions[0]?.pauseReasons ?? [];
  assert.equal(pauseReason?.reason, "no-compact");
  assert.match(pauseReason?.message ?? "", new RegExp(block));
});
