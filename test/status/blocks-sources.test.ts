/** The pages of blocks over a bucket with real blocks, and a real compactor. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { blocksSources } from "../../src/status/blocks-sources.ts";
import { bucketTenantsTable } from "../../src/ui/blocks/tenants-table.ts";
import { HOUR_MS, START_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { applyAction } from "../testkit/marks.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";

const SERIES = [
  { labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[START_MS + HOUR_MS, 1]])) },
];
const FIRST = { fromMs: 0, toMs: 2 * HOUR_MS };

async function twoReplicas() {
  const tenant = new TestTenant();
  const { bucket, clock } = tenant;
  const ulids = [await tenant.upload(SERIES, FIRST), await tenant.upload(SERIES, FIRST)];
  await clock.advance(4 * HOUR_MS);
  const compactor = tenant.compactor();
  const sources = blocksSources(clock, {
    bucket: { bucketFor: () => bucket },
    bucketIndexes: {
      get: async (name) =>
        (await buildBucketIndex(bucket, name, undefined, { nowMs: clock.nowMs() })).index,
    },
    compactor: { compactor },
  });
  const { blocks, compactor: jobs } = must(sources, "there is a compactor");
  return { tenant, ulids, compactor, blocks, jobs: must(jobs, "there is a compactor") };
}

test("blocks and plans follow the bucket [slow]", async () => {
  const { tenant, ulids, compactor, blocks, jobs } = await twoReplicas();
  const range = { minTimeMs: START_MS, maxTimeMs: START_MS + 2 * HOUR_MS };
  assert.deepEqual(await blocks.tenants(), [{ tenant: TENANT, blocks: { count: 2, ...range } }]);
  const planned = (await jobs.plannedJobs(TENANT)).jobs;
  assert.deepEqual(
    planned.map(({ kind, isOurs, blocks: read }) => ({ kind, isOurs, read: read.toSorted() })),
    [{ kind: "merge", isOurs: true, read: ulids.toSorted() }],
  );
  await compactor.compact();
  assert.equal((await blocks.blocks(TENANT)).blocks.length, 3);
  await tenant.clock.advance(60_000);
  assert.deepEqual((await jobs.plannedJobs(TENANT)).jobs, []);
  assert.equal((await blocks.tenants())[0]?.blocks?.count, 1, "marked ones are not counted");
  const { blocks: all } = await blocks.blocks(TENANT);
  const leaving = all.filter(({ markedForDeletionMs }) => markedForDeletionMs !== undefined);
  assert.deepEqual(leaving.map(({ meta }) => meta.ulid).toSorted(), ulids.toSorted());
  assert.equal(jobs.status().lastSuccessMs, tenant.clock.nowMs() - 60_000);
});

test("marks, uploads under way and damaged blocks are seen", async () => {
  const { tenant, ulids, blocks } = await twoReplicas();
  const [kept = "", damaged = ""] = ulids;
  const mark = {
    kind: "no-compact",
    ulid: kept,
    reason: "manual",
    evidence: "it is huge",
  } as const;
  await applyAction(tenant.bucket, TENANT, 0, mark);
  await tenant.bucket.put(`${TENANT}/${damaged}/meta.json`, new TextEncoder().encode("{"));
  const partial = "01KEAW1M000000000000000000";
  await tenant.bucket.put(`${TENANT}/${partial}/index`, new Uint8Array(1));
  const content = await blocks.blocks(TENANT);
  assert.deepEqual(
    content.blocks.map(({ meta, keptBecause }) => [meta.ulid, keptBecause]),
    [[kept, "manual: it is huge"]],
  );
  assert.deepEqual(content.partial, [partial]);
  assert.deepEqual(
    content.damaged.map(({ ulid }) => ulid),
    [damaged],
  );
});

test("the list of tenants says how many blocks are corrupt, until they are marked for deletion", async () => {
  const { tenant, ulids, blocks } = await twoReplicas();
  const [ulid = ""] = ulids;
  const options = { parameters: new URLSearchParams(), hrefOf: () => "", columns: [] };
  const table = async (): Promise<string> =>
    bucketTenantsTable(await blocks.tenants(), options).text;
  await tenant.bucket.put(`${TENANT}/${ulid}/meta.json`, new TextEncoder().encode("{"));
  assert.match(await table(), /1 unreadable block is not counted/);
  assert.equal((await blocks.tenants())[0]?.blocks?.count, 1);
  const mark = JSON.stringify({ id: ulid, version: 1, deletion_time: START_MS / 1000 });
  await tenant.bucket.put(`${TENANT}/${ulid}/deletion-mark.json`, new TextEncoder().encode(mark));
  await tenant.clock.advance(60_000);
  assert.doesNotMatch(await table(), /corrupt/);
});

test("blocks are counted whether the bucket index is missing, out of date or damaged", async () => {
  const tenant = new TestTenant();
  const { bucket, clock } = tenant;
  await tenant.upload(SERIES, FIRST);
  const compactor = tenant.compactor();
  const sources = blocksSources(clock, {
    bucket: { bucketFor: () => bucket },
    compactor: { compactor },
  });
  const { blocks } = must(sources, "there is a compactor");
  assert.equal((await blocks.tenants())[0]?.blocks?.count, 1);
  await compactor.clean();
  await tenant.upload(SERIES, FIRST);
  await clock.advance(60_000);
  assert.equal((await blocks.tenants())[0]?.blocks?.count, 2);
  await bucket.put(`${TENANT}/bucket-index.json.gz`, new Uint8Array(9));
  const restarted = blocksSources(clock, {
    bucket: { bucketFor: () => bucket },
    compactor: { compactor },
  });
  assert.equal((await restarted?.blocks.tenants())?.[0]?.blocks?.count, 2);
});

test("a tenant that cannot be read does not hide the others", async () => {
  const tenant = new TestTenant();
  const { bucket, clock } = tenant;
  await tenant.upload(SERIES, FIRST);
  await bucket.put("broken/bucket-index.json.gz", new Uint8Array(1));
  const denied = new Set(["broken"]);
  const sources = blocksSources(clock, {
    bucket: { bucketFor: () => bucket },
    bucketIndexes: {
      get: async (name) => {
        if (denied.has(name)) throw new Error("access denied");
        return (await buildBucketIndex(bucket, name, undefined, { nowMs: clock.nowMs() })).index;
      },
    },
    compactor: { compactor: tenant.compactor() },
  });
  const { blocks } = must(sources, "there is a compactor");
  const tenants = await blocks.tenants();
  assert.deepEqual(tenants[0], { tenant: "broken", error: "access denied" });
  assert.equal(tenants[1]?.blocks?.count, 1);
  const options = { parameters: new URLSearchParams(), hrefOf: () => "", columns: [] };
  assert.match(bucketTenantsTable(tenants, options).text, /access denied/);
  denied.clear();
  await clock.advance(60_000);
  assert.equal((await blocks.tenants())[0]?.blocks?.count, 0);
});

test("a process that neither serves nor compacts blocks has no such pages", () => {
  const { clock, bucket } = new TestTenant();
  assert.equal(blocksSources(clock, { bucket: { bucketFor: () => bucket } }), undefined);
});
