import assert from "node:assert/strict";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { gunzipSync, gzipSync } from "node:zlib";
import { must } from "../../src/base/assert.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { formatBlockMeta } from "../../src/tsdb/block/format-block-meta.ts";
import { text, ulid } from "../blocks/bucket-fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { applyAction, writeTenantDeletion } from "../testkit/marks.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { compactAndClean, DAY, listing, uploadHours } from "./small-day.ts";

const INDEX = "t/bucket-index.json.gz";

async function read({ bucket }: TestTenant, key: string): Promise<Uint8Array> {
  return must(await bucket.get(key, 2 ** 20), key);
}

async function indexJson(tenant: TestTenant) {
  return JSON.parse(gunzipSync(await read(tenant, INDEX)).toString());
}

async function compacted(): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  await uploadHours(tenant);
  await tenant.compactUntil(1);
  return tenant;
}

/** Nothing but a 1 h block in the tenant's own folder. An earlier Muninn's has one parent, Thanos' has several. */
async function oldLayout(parentCount = 1) {
  const source = await compacted();
  const meta = must(
    (await source.blocks()).find(({ thanos }) => thanos?.resolutionMs === HOUR_MS),
    "1 h block",
  );
  const tenant = new TestTenant();
  await tenant.clock.advance(3 * DAY_MS);
  for (const path of ["index", "chunks/000001"]) {
    await tenant.bucket.put(
      `t/${meta.ulid}/${path}`,
      await read(source, `t/downsampled/${meta.ulid}/${path}`),
    );
  }
  const parents = Array.from({ length: parentCount }, (_, i) => ({ ...meta, ulid: ulid(i) }));
  const compaction = { level: 1, sources: meta.compaction.sources, parents };
  await tenant.bucket.put(`t/${meta.ulid}/meta.json`, formatBlockMeta({ ...meta, compaction }));
  await tenant.bucket.put(`t/${meta.ulid}/no-compact-mark.json`, text("{}"));
  const paths = ["chunks/000001", "index", "meta.json", "no-compact-mark.json"];
  const migratedKeys = [INDEX, ...paths.map((path) => `t/downsampled/${meta.ulid}/${path}`)];
  const answer = await blocksQueryable(tenant).select(TENANT, DAY);
  assert.equal(answer.seriesCount, 2);
  return { tenant, block: meta.ulid, migratedKeys, answer };
}

async function migrate(tenant: TestTenant): Promise<void> {
  await compactAndClean(tenant);
  await tenant.clock.advance(13 * HOUR_MS);
  await compactAndClean(tenant);
}

test("downsampled blocks and their marks are in no place that Prometheus or Mimir reads", async () => {
  const tenant = await compacted();
  const [raw, ...copies] = await tenant.blocks();
  assert.deepEqual(
    copies.map(({ compaction }) => compaction.parents),
    [undefined, undefined],
  );
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  await compactAndClean(tenant);
  const top = new Set((await tenant.keys()).map((key) => key.split("/")[1]));
  assert.deepEqual([...top], [raw?.ulid, "bucket-index.json.gz", "downsampled"]);
  const json = await indexJson(tenant);
  const lists = [
    "blocks",
    "block_deletion_marks",
    "downsampled_blocks",
    "downsampled_deletion_marks",
  ];
  assert.deepEqual(
    lists.map((key) => json[key].length),
    [1, 0, 2, 1],
  );
});

test("no shard of a split names parents, which Prometheus would delete even if another shard is missing", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 8 };
  await uploadHours(tenant);
  await tenant.compactUntil(1);
  assert.deepEqual(
    (await tenant.blocks()).map(({ compaction }) => compaction.parents),
    [undefined, undefined],
  );
});

test("an index by Mimir or an earlier version does not hide downsampled blocks", async () => {
  const tenant = await compacted();
  const { version, blocks, updated_at } = await indexJson(tenant);
  for (const written_by of ["muninn", undefined]) {
    await tenant.bucket.put(
      INDEX,
      gzipSync(JSON.stringify({ version, blocks, updated_at, written_by })),
    );
    assert.equal((await newGateway(tenant).indexes.get(TENANT)).blocks.length, 3);
  }
});

test("a migration changes no entry of the index, and the old copy stays until the delay is over", async () => {
  const { tenant, migratedKeys } = await oldLayout();
  const before = (await listing(tenant)).index.blocks;
  await tenant.clock.advance(HOUR_MS);
  await compactAndClean(tenant);
  assert.equal((await tenant.blocks()).length, 2);
  // Only the modification time of the index file and the version differ.
  const after = (await listing(tenant)).index.blocks;
  const moved = before.map((block, i) => {
    const indexId = block.chunkTimes?.indexId.replace(/^\d+/, `${tenant.clock.nowMs()}`);
    return { ...block, chunkTimes: { ...block.chunkTimes, indexId }, version: after[i]?.version };
  });
  assert.deepEqual(after, moved);
  await migrate(tenant);
  assert.deepEqual(await tenant.keys(), migratedKeys);
});

test("a migration killed at any write changes no answer, and is finished later [slow]", async () => {
  const { tenant, block, migratedKeys, answer } = await oldLayout();
  const initial = tenant.bucket;
  for (let writes = 0, left = -1; left < 0; writes++) {
    tenant.bucket = initial.copy();
    // It has the block open in the old folder, and never hears of a new index.
    const { gateway } = newGateway({ bucket: tenant.bucket, isCached: false });
    const stale = async () => (await gateway.select(TENANT, { ...DAY, blocks: [block] })).answer;
    const staleAnswer = await stale();
    left = writes;
    tenant.bucket.before = ({ operation }) => {
      if (/^(put|delete)/.test(operation)) left--;
      if (left < 0) throw new Error("killed");
    };
    await migrate(tenant);
    tenant.bucket.before = () => undefined;
    assert.deepEqual(await stale(), staleAnswer, `after ${writes} writes`);
    assert.deepEqual(await blocksQueryable(tenant).select(TENANT, DAY), answer);
    await migrate(tenant);
    assert.deepEqual(await tenant.keys(), migratedKeys, `after ${writes} writes`);
    assert.deepEqual(await stale(), staleAnswer);
  }
});

test("compactors that migrate the same block at once, without a delay, disturb no query [slow]", async () => {
  const { tenant, migratedKeys, answer } = await oldLayout();
  const initial = tenant.bucket;
  tenant.options = { ...tenant.options, deletionDelayMs: 0 };
  for (let seed = 1; seed <= 15; seed++) {
    const random = new SeededRandom(seed);
    tenant.bucket = initial.copy();
    const readers = Array.from({ length: 4 }, () => blocksQueryable(tenant));
    tenant.bucket.before = async () => {
      for (let turns = 2 ** (random.uint32() % 7); turns > 0; turns--) await turn();
    };
    const query = async (): Promise<void> => {
      for (const reader of readers)
        assert.deepEqual(await reader.select(TENANT, DAY), answer, `seed ${seed}`);
    };
    await Promise.all([compactAndClean(tenant), compactAndClean(tenant), query()]);
    await compactAndClean(tenant);
    assert.deepEqual(await tenant.keys(), migratedKeys, `seed ${seed}`);
  }
});

test("the old copy stays if the new one differs", async () => {
  const { tenant, block, migratedKeys } = await oldLayout();
  await compactAndClean(tenant);
  const key = `t/downsampled/${block}/chunks/000001`;
  await tenant.bucket.put(key, (await read(tenant, key)).toReversed());
  await migrate(tenant);
  assert.equal((await tenant.blocks()).length, 2);
  await tenant.bucket.delete(key);
  await compactAndClean(tenant);
  assert.deepEqual(await tenant.keys(), migratedKeys);
});

test("a block marked during its migration is deleted from both folders", async () => {
  const { tenant, block } = await oldLayout();
  await compactAndClean(tenant);
  await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), {
    kind: "mark",
    ulid: block,
    cause: { reason: "request" },
    evidence: "",
  });
  await migrate(tenant);
  assert.deepEqual(await tenant.keys(), [INDEX, `${TENANT}/sidecar-uploads.json`]);
});

test("Thanos' downsampled blocks are read where they are", async () => {
  const { tenant, answer } = await oldLayout(2);
  const keys = await tenant.keys();
  await migrate(tenant);
  assert.deepEqual(await tenant.keys(), [...keys, INDEX]);
  assert.deepEqual((await indexJson(tenant)).blocks, []);
  assert.deepEqual(await blocksQueryable(tenant).select(TENANT, DAY), answer);
});

test("abandoned uploads and deleted tenants are cleaned out of downsampled/ [slow]", async () => {
  const tenant = await compacted();
  await tenant.bucket.put(`t/downsampled/${ulid(1)}/index`, text("index"));
  await compactAndClean(tenant);
  assert.equal((await listing(tenant)).listed.size, 4);
  // It is marked, and then deleted.
  await tenant.compactUntil(0);
  await tenant.compactUntil(0);
  assert.equal((await listing(tenant)).listed.size, 3);
  await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs: tenant.clock.nowMs() });
  await tenant.compactUntil(0);
  await tenant.compactUntil(0);
  assert.deepEqual(await tenant.keys(), []);
});
