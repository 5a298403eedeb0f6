import assert from "node:assert/strict";
import test from "node:test";
import { readBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { blockFile, DELETION_MARK_FILE, NO_COMPACT_MARK_FILE } from "../../src/blocks/layout.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { cutChunks, type SeriesFixture } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const RANGE_MS = 2 * HOUR_MS;

function up(fromMs: number): SeriesFixture[] {
  const samples = [0, 1, 2, 3].map((i): [number, number] => [START_MS + fromMs + i * 60_000, i]);
  return [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf(samples)) }];
}

/** A day of blocks, of which all can be merged now. Gives their ULIDs. */
async function day(tenant: TestTenant): Promise<string[]> {
  const ulids: string[] = [];
  for (let fromMs = 0; fromMs < DAY_MS; fromMs += RANGE_MS) {
    ulids.push(await tenant.upload(up(fromMs), { fromMs, toMs: fromMs + RANGE_MS }));
  }
  await tenant.clock.advance(2 * DAY_MS);
  return ulids;
}

test("a damaged block is left as it is, and all others are merged [slow]", async () => {
  const tenant = new TestTenant();
  const [, damaged = ""] = await day(tenant);
  const key = blockFile(TENANT, damaged, "chunks/000001");
  const bytes = (await tenant.bucket.get(key, 2 ** 20)) as Uint8Array;
  bytes[20] = (bytes[20] as number) ^ 1;
  await tenant.bucket.put(key, bytes);
  const compactor = tenant.compactor();
  await compactor.compact();
  // Once may be the network's fault.
  assert.equal((await tenant.blocks()).length, 12);
  assert.match(compactor.status.waiting[0]?.message ?? "", /chunks\/000001/);
  await tenant.clock.advance(HOUR_MS);
  await compactor.compact();
  const left = await tenant.blocks();
  assert.equal(left.length, 2);
  assert.ok(left.some(({ ulid }) => ulid === damaged));
  const mark = await tenant.bucket.get(blockFile(TENANT, damaged, NO_COMPACT_MARK_FILE), 4096);
  assert.match(new TextDecoder().decode(mark), /"reason":"critical"/);
  assert.deepEqual((await compactor.plannedJobs(TENANT)).notToCompact, [damaged]);
  await compactor.compact();
  assert.deepEqual(compactor.status.waiting, []);
});

test("a disk without room fails a job, which is tried again", async () => {
  const tenant = new TestTenant();
  await day(tenant);
  const disk = new MemoryFileSystem();
  disk.capacityBytes = disk.usedBytes + 4096;
  const compactor = tenant.compactor(disk);
  await compactor.compact();
  assert.equal(compactor.status.finished[0]?.outcome, "disk-full");
  assert.equal((await tenant.blocks()).length, 12);
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  await compactor.compact();
  assert.equal((await tenant.blocks()).length, 12, "not yet");
  await tenant.clock.advance(HOUR_MS);
  await compactor.compact();
  assert.equal((await tenant.blocks()).length, 1);
});

test("a day without a sample that counts is downsampled once, and not for ever", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  const nothing = { labels: { __name__: "up" }, chunks: [] };
  await tenant.upload([nothing], { fromMs: 0, toMs: DAY_MS });
  await tenant.clock.advance(3 * DAY_MS);
  const compactor = tenant.compactor();
  await compactor.compact();
  assert.deepEqual((await compactor.plannedJobs(TENANT)).jobs, []);
});

test("two that do the same work at the same time stop, and one of them then leaves one block [slow]", async () => {
  const tenant = new TestTenant();
  await day(tenant);
  const before = await tenant.samples(await tenant.blocks());
  const compactors = [tenant.compactor(), tenant.compactor()];
  await Promise.all(compactors.map((compactor) => compactor.compact()));
  assert.deepEqual(await tenant.samples(await tenant.blocks()), before);
  await compactors[0]?.compact();
  for (let round = 0; round < 4; round++) {
    await Promise.all(compactors.map((compactor) => compactor.clean()));
    assert.deepEqual(await tenant.samples(await tenant.blocks()), before);
    await tenant.clock.advance(DAY_MS);
  }
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
});

test("what has expired is marked, and deleted when nobody can know it any more", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: 10 * DAY_MS };
  await day(tenant);
  const compactor = tenant.compactor();
  await compactor.compact();
  const [block] = await tenant.blocks();
  await tenant.clock.advance(9 * DAY_MS);
  await compactor.clean();
  const mark = blockFile(TENANT, block?.ulid ?? "", DELETION_MARK_FILE);
  assert.ok((await tenant.keys()).includes(mark));
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
  await tenant.clock.advance(DAY_MS);
  await compactor.clean();
  assert.deepEqual(await tenant.keys(), [`${TENANT}/bucket-index.json.gz`]);
});

test("the index names blocks whose meta.json cannot be read: queries must not pass over them", async () => {
  const tenant = new TestTenant();
  const [, damaged = ""] = await day(tenant);
  await tenant.bucket.put(blockFile(TENANT, damaged, "meta.json"), new TextEncoder().encode("{"));
  await tenant.compactor().clean();
  const index = await readBucketIndex(tenant.bucket, TENANT);
  assert.deepEqual(
    index?.damagedBlocks?.map(({ ulid }) => ulid),
    [damaged],
  );
});

test("a tenant comes back in the moment in which the last of its old life is removed", async () => {
  const tenant = new TestTenant();
  const times = { requestedAtMs: START_MS, finishedAtMs: START_MS };
  await writeTenantDeletion(tenant.bucket, TENANT, times);
  await tenant.clock.advance(DAY_MS);
  let listings = 0;
  tenant.bucket.before = async ({ operation, key }) => {
    if (operation !== "list" || key !== `${TENANT}/` || ++listings !== 2) return;
    await tenant.upload(up(0), { fromMs: 0, toMs: RANGE_MS });
  };
  const compactor = tenant.compactor();
  await compactor.clean();
  await compactor.clean();
  assert.ok(listings > 2);
  assert.equal((await tenant.blocks()).length, 1);
});

test("blocks that arrive while many others are deleted are found by queries [slow]", async () => {
  const tenant = new TestTenant();
  const old = await day(tenant);
  const compactor = tenant.compactor();
  await compactor.compact();
  await compactor.clean();
  await tenant.clock.advance(DAY_MS);
  let late = "";
  tenant.bucket.before = async ({ operation }) => {
    if (operation !== "delete") return;
    // A slow bucket.
    await tenant.clock.advance(HOUR_MS);
    if (late !== "") return;
    late = "under way";
    late = await tenant.upload(up(DAY_MS), { fromMs: DAY_MS, toMs: DAY_MS + RANGE_MS });
  };
  await compactor.clean();
  const { indexes } = newGateway({ bucket: tenant.bucket, clock: tenant.clock });
  const found = (await indexes.get(TENANT)).blocks.map(({ ulid }) => ulid);
  assert.ok(found.includes(late));
  assert.ok(!old.some((ulid) => found.includes(ulid)));
});

test("an upload that comes to its end while the compactor is busy is not taken for given up", async () => {
  const tenant = new TestTenant();
  const ulid = await tenant.upload(up(0), { fromMs: 0, toMs: RANGE_MS });
  const key = blockFile(TENANT, ulid, "meta.json");
  const meta = (await tenant.bucket.get(key, 2 ** 20)) as Uint8Array;
  await tenant.bucket.delete(key);
  const compactor = tenant.compactor();
  for (let day = 0; day < 2; day++) {
    await compactor.clean();
    await tenant.clock.advance(DAY_MS);
  }
  assert.ok((await tenant.keys()).includes(blockFile(TENANT, ulid, DELETION_MARK_FILE)));
  // After the plan to delete it has been made.
  tenant.bucket.before = async (call) => {
    if (call.operation !== "put" || call.key !== `${TENANT}/bucket-index.json.gz`) return;
    tenant.bucket.before = () => undefined;
    await tenant.bucket.put(key, meta);
  };
  await compactor.clean();
  await compactor.clean();
  assert.equal((await tenant.samples(await tenant.blocks()))["__name__=up"]?.size, 4);
});
