/** Chunks that cannot be decoded survive every job. testdata/README.md describes the blocks of Prometheus, whose histograms are relabelled. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { whyNotToCompact } from "../../src/blocks/marks.ts";
import { chunkBytes, opaqueEncoding } from "../../src/storage/opaque-chunks.ts";
import { Block } from "../../src/tsdb/block/block.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { relabelHistograms } from "../testkit/relabel-chunks.ts";
import { columnsOf } from "../testkit/xor.ts";
import { NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries, observedRound } from "./observed-round.ts";

const TESTDATA = join(import.meta.dirname, "testdata/histograms");
const [FIRST = "", SECOND = "", WITH_GAP = ""] = readdirSync(TESTDATA).sort();
const HOURLY_ONLY = {
  compactorDownsamplingEnabled: true,
  compactorRetentionRawMs: DAY_MS,
  compactorRetention5mMs: DAY_MS,
};

async function tenantWith(...ulids: string[]): Promise<TestTenant> {
  const tenant = new TestTenant();
  for (const ulid of ulids) {
    for (const file of ["chunks/000001", "index", "tombstones", "meta.json"]) {
      const bytes = readFileSync(join(TESTDATA, ulid, file));
      if (file.startsWith("chunks/")) relabelHistograms(bytes, 7);
      await tenant.bucket.put(`${TENANT}/${ulid}/${file}`, bytes);
    }
  }
  return tenant;
}

/** Those not marked for deletion, at any resolution. */
async function liveBlocks(tenant: TestTenant): Promise<Block[]> {
  const keys = await tenant.keys();
  const get = async (key: string) => Uint8Array.from((await tenant.bucket.get(key, 2 ** 20))!);
  const source = async (name: string) => {
    const bytes = await get(name);
    return {
      name,
      sizeBytes: bytes.length,
      read: async (at: number, length: number) => bytes.slice(at, at + length),
    };
  };
  const blocks: Block[] = [];
  for (const key of keys.filter((name) => name.endsWith("/meta.json"))) {
    const beside = (file: string) => key.replace("meta.json", file);
    if (keys.includes(beside("deletion-mark.json"))) continue;
    blocks.push(
      await Block.open({
        meta: parseBlockMeta(await get(key), key),
        index: await source(beside("index")),
        segments: [await source(beside("chunks/000001"))],
      }),
    );
  }
  return blocks;
}

/** Times, encoding and bytes of every distinct opaque chunk. */
async function opaqueChunks(tenant: TestTenant): Promise<Set<string>> {
  const found = new Set<string>();
  for (const block of await liveBlocks(tenant)) {
    for await (const set of block.batches()) {
      for (const [chunk, encoding] of set.chunkEncodings.entries()) {
        if (opaqueEncoding(set, chunk) === undefined) continue;
        found.add(
          [
            set.chunkMinTimesMs[chunk],
            set.chunkMaxTimesMs[chunk],
            encoding,
            chunkBytes(set, chunk),
          ].join(),
        );
      }
    }
  }
  assert.ok(found.size > 0);
  return found;
}

async function sampleCounts(tenant: TestTenant): Promise<number[]> {
  return (await liveBlocks(tenant)).map(({ meta }) => meta.stats.numSamples).sort((a, b) => a - b);
}

test("replicas whose opaque chunks differ are kept, and the tenant's other work goes on [slow]", async () => {
  const tenant = await tenantWith(FIRST, SECOND, WITH_GAP);
  for (const fromMs of [2 * HOUR_MS, 4 * HOUR_MS]) {
    const chunks = [{ columns: columnsOf([[START_MS + fromMs, 1]]) }];
    await tenant.upload([{ labels: { __name__: "up" }, chunks }], {
      fromMs,
      toMs: fromMs + HOUR_MS,
    });
  }
  const before = await opaqueChunks(tenant);
  const { failures, unsupported } = await observedRound(tenant);
  assert.equal(unsupported, 1);
  assert.match(
    failures.join(),
    /^block 01\w+: series .*latency.* encoding 7 \(unknown\), and it overlaps/,
  );
  assert.deepEqual(await sampleCounts(tenant), [2, 3 * 464, 3 * 468, 3 * 468]);
  const why = await whyNotToCompact(tenant.bucket, `${TENANT}/${WITH_GAP}/no-compact-mark.json`);
  assert.equal(why, `unsupported-chunk-encoding: ${failures.join()}`);
  assert.deepEqual((await observedRound(tenant)).failures, []);

  await deleteSeries(tenant, "requests", 0, DAY_MS);
  await observedRound(tenant);
  assert.deepEqual(await sampleCounts(tenant), [2, 2 * 464, 2 * 468, 2 * 468]);

  tenant.limits = { ...tenant.limits, ...HOURLY_ONLY };
  await tenant.compactUntil(1);
  assert.deepEqual(await opaqueChunks(tenant), before);
});

test("identical replicas are split, merged and downsampled with their opaque chunks intact [slow]", async () => {
  const tenant = await tenantWith(FIRST, SECOND);
  const before = await opaqueChunks(tenant);
  tenant.limits = { ...tenant.limits, ...HOURLY_ONLY, compactorSplitAndMergeShards: 2 };
  assert.deepEqual((await observedRound(tenant)).failures, []);
  await tenant.compactUntil(1);
  for (const { meta } of await liveBlocks(tenant)) assert.equal(meta.thanos?.resolutionMs, HOUR_MS);
  assert.deepEqual(await opaqueChunks(tenant), before);
});

test("deleting part of an opaque chunk fails by name until all of it is deleted", async () => {
  const tenant = await tenantWith(FIRST);
  await deleteSeries(tenant, "mixed", 0, 0);
  assert.deepEqual((await observedRound(tenant)).failures, []);
  await deleteSeries(tenant, "latency", 15_000, 15_000);
  const keys = await tenant.keys();
  assert.match(
    (await observedRound(tenant)).failures.join(),
    /latency.* a deletion request covers only part/,
  );
  assert.deepEqual(await tenant.keys(), keys);
  await deleteSeries(tenant, "latency", 0, DAY_MS);
  assert.deepEqual((await observedRound(tenant)).failures, []);
  assert.deepEqual(await sampleCounts(tenant), [2 * 468 - 1]);
});

test("a tombstone inside an opaque chunk keeps the block until the series expires", async () => {
  const tenant = await tenantWith(FIRST);
  const [block] = await liveBlocks(tenant);
  const [ref = 0] = await block!.refs([{ type: "=", name: "__name__", value: "latency" }]);
  const range = { minTimeMs: START_MS + 15_000, maxTimeMs: START_MS + 15_000 };
  await tenant.bucket.put(
    `${TENANT}/${FIRST}/tombstones`,
    formatTombstones(new Map([[ref, [range]]])),
  );
  const { limits } = tenant;
  tenant.limits = { ...limits, ...HOURLY_ONLY };
  assert.match(
    (await observedRound(tenant)).failures.join(),
    /latency.* a tombstone covers only part/,
  );
  await tenant.compactUntil(1);
  assert.deepEqual(await sampleCounts(tenant), [3 * 468]);
  tenant.limits = {
    ...limits,
    compactorSeriesRetention: [{ selector: "latency", periodMs: DAY_MS }],
  };
  assert.deepEqual((await observedRound(tenant)).failures, []);
  assert.deepEqual(await sampleCounts(tenant), [2 * 468]);
});

for (const encoding of [0, 7, 77]) {
  test(`encoding ${encoding} is copied between floats, and refused where floats overlap it [slow]`, async () => {
    for (const floatMs of [15, 30]) {
      const tenant = new TestTenant();
      tenant.limits = { ...tenant.limits, ...HOURLY_ONLY };
      const at = (...times: number[]) => columnsOf(times.map((ms) => [START_MS + ms, 1]));
      const opaque = { columns: at(10, 20), encoding, bytes: Uint8Array.of(0, 0, 9) };
      for (const chunk of [{ columns: at(5) }, opaque, { columns: at(floatMs) }]) {
        await tenant.upload([{ labels: { job: "a" }, chunks: [chunk] }], {
          fromMs: 0,
          toMs: HOUR_MS,
        });
      }
      const before = await opaqueChunks(tenant);
      const { failures, unsupported } = await observedRound(tenant);
      const refusals = floatMs === 15 ? 1 : 0;
      assert.deepEqual([failures.length, unsupported], [refusals, refusals], failures.join());
      await tenant.compactUntil(1);
      assert.equal((await liveBlocks(tenant)).length, 1 + refusals);
      assert.deepEqual(await opaqueChunks(tenant), before);
    }
  });
}

test("failing jobs do not starve later ones", async () => {
  const tenant = new TestTenant();
  for (let day = 0; day < 10; day++) {
    const fromMs = day * DAY_MS;
    const columns = columnsOf([0, 1].map((ms) => [START_MS + fromMs + ms, 1]));
    const chunks = [{ columns, encoding: day < 9 ? 7 : 1 }];
    await tenant.upload([{ labels: { __name__: "m" }, chunks }], {
      fromMs,
      toMs: fromMs + HOUR_MS,
    });
    await tenant.clock.advance(DAY_MS);
    await deleteSeries(tenant, "m", fromMs, fromMs);
  }
  assert.equal((await observedRound(tenant)).unsupported, 9);
  assert.deepEqual(await sampleCounts(tenant), [1, 2, 2, 2, 2, 2, 2, 2, 2, 2]);
});

test("queries read blocks that were left out of their day's merged block, at any resolution [slow]", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  for (const [i, [hour, encoding]] of (
    [
      [0, 1],
      [2, 7],
      [2, 7],
      [4, 1],
    ] as const
  ).entries()) {
    const fromMs = hour * HOUR_MS;
    const chunks = [{ columns: columnsOf([[START_MS + fromMs, i]]), encoding }];
    await tenant.upload([{ labels: { job: "a" }, chunks }], { fromMs, toMs: fromMs + 2 * HOUR_MS });
  }
  for (const retention of [{}, HOURLY_ONLY]) {
    tenant.limits = { ...tenant.limits, ...retention };
    await tenant.compactUntil(1);
    await tenant.compactUntil(1);
    for (const resolutionMaxMs of [0, HOUR_MS]) {
      const { chunkEncodings, chunkMinTimesMs, chunkMaxTimesMs } = await blocksQueryable(
        tenant,
      ).select(TENANT, {
        matchers: [{ type: "=", name: "job", value: "a" }],
        minTimeMs: START_MS,
        maxTimeMs: START_MS + DAY_MS,
        limits: NO_LIMITS,
        hints: { resolutionMaxMs, aggregates: ["count"] },
      });
      assert.equal(
        chunkEncodings.filter((encoding) => encoding === 7).length,
        2,
        `at ${resolutionMaxMs}`,
      );
      assert.deepEqual(
        [chunkMinTimesMs[0], Math.max(...chunkMaxTimesMs)],
        [START_MS, START_MS + 4 * HOUR_MS],
      );
    }
  }
});
