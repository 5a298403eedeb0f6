import assert from "node:assert/strict";
import { test } from "node:test";
import { gunzipSync, gzipSync } from "node:zlib";
import * as fc from "fast-check";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import {
  decodeBucketIndex,
  encodeBucketIndex,
  readBucketIndex,
  writeBucketIndex,
} from "../../src/blocks/bucket-index-json.ts";
import { blockFile, bucketIndexFile } from "../../src/blocks/layout.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { markDeleted, putMeta, text, ulid } from "./bucket-fixture.ts";

const NOW_MS = 1_700_000_000_000;

const INDEX: BucketIndex = {
  blocks: [
    {
      ulid: ulid(1),
      minTimeMs: 0,
      maxTimeMs: 7_200_000,
      segmentCount: 2,
      uploadedAtMs: 8_000_000,
      compactionLevel: 3,
      compactorShardId: "1_of_4",
      source: "compactor",
      isOutOfOrder: true,
      resolutionMs: 0,
      labels: { cluster: "eu" },
    },
  ],
  deletionMarks: [{ ulid: ulid(1), deletionTimeMs: 9_000_000 }],
  updatedAtMs: NOW_MS,
};

test("an index comes back as it was written, with the keys that Mimir reads", async () => {
  const bytes = await encodeBucketIndex(INDEX);
  assert.deepEqual(await decodeBucketIndex(bytes, "index"), INDEX);
  assert.deepEqual(JSON.parse(gunzipSync(bytes).toString()), {
    version: 2,
    blocks: [
      {
        block_id: ulid(1),
        min_time: 0,
        max_time: 7_200_000,
        segments_format: "1b6d",
        segments_num: 2,
        uploaded_at: 8_000,
        compactor_shard_id: "1_of_4",
        source: "compactor",
        compaction_level: 3,
        out_of_order: true,
        labels: { cluster: "eu", __compactor_shard_id__: "1_of_4" },
        resolution_ms: 0,
      },
    ],
    block_deletion_marks: [{ block_id: ulid(1), deletion_time: 9_000 }],
    downsampled_blocks: [],
    downsampled_deletion_marks: [],
    updated_at: NOW_MS / 1000,
    written_by: "muninn",
  });
});

test("Mimir's index is read, null for an empty list included", async () => {
  const json = { version: 2, blocks: null, block_deletion_marks: null, updated_at: 5 };
  assert.deepEqual(await decodeBucketIndex(gzipSync(JSON.stringify(json)), "index"), {
    blocks: [],
    deletionMarks: [],
    updatedAtMs: 5_000,
    lacksResolutions: true,
  });
});

test("damage anywhere is an error that names the file, or changes nothing", async () => {
  const bytes = await encodeBucketIndex(INDEX);
  const flip = fc.record({
    at: fc.nat({ max: bytes.length - 1 }),
    bit: fc.nat({ max: 7 }),
  });
  await fc.assert(
    fc.property(flip, async ({ at, bit }) => {
      const damaged = bytes.slice();
      damaged[at] = (damaged[at] ?? 0) ^ (1 << bit);
      const outcome = await decodeBucketIndex(damaged, "t/index").catch((error: unknown) => error);
      if (outcome instanceof Error)
        assert.match(outcome.message, /^t\/index at byte 0: not a valid/);
      else assert.deepEqual(outcome, INDEX);
    }),
  );
});

test("an index of the future, and one that unpacks to too much, are refused", async () => {
  const future = gzipSync(JSON.stringify({ version: 3, blocks: [], updated_at: 1 }));
  await assert.rejects(decodeBucketIndex(future, "index"), /version 3, .* reads up to 2/);
  const bomb = gzipSync(Buffer.alloc(1_001));
  await assert.rejects(
    decodeBucketIndex(bomb, "index", 1_000),
    /not a valid bucket index .*larger than/,
  );
});

test("what lies in the bucket becomes the index", async () => {
  const bucket = new MemoryBucket({ nowMs: () => NOW_MS });
  await putMeta(bucket, "t", ulid(1), {
    thanos: {
      labels: { cluster: "eu", __compactor_shard_id__: "1_of_4", __org_id__: "t" },
      downsample: { resolution: 300_000 },
      source: "compactor",
      files: [{ rel_path: "chunks/000001" }, { rel_path: "index" }, { rel_path: "meta.json" }],
    },
  });
  await putMeta(bucket, "t", ulid(2));
  // An upload under way, damage, another block's meta.json, foreign files, another tenant.
  await bucket.put(blockFile("t", ulid(3), "index"), text("index"));
  await bucket.put(blockFile("t", ulid(4), "meta.json"), text("{"));
  await bucket.put(blockFile("t", ulid(5), "meta.json"), text(`{"ulid":"${ulid(6)}"}`));
  await bucket.put("t/readme.txt", text("hello"));
  await bucket.put("t/backup/old", text("hello"));
  await putMeta(bucket, "t2", ulid(7));
  await markDeleted(bucket, "t", ulid(2), 9_000_000);
  await markDeleted(bucket, "t", ulid(8), 9_000_000);

  const built = await buildBucketIndex(bucket, "t", undefined, { nowMs: NOW_MS });
  assert.deepEqual(
    built.index.blocks.map((block) => block.ulid),
    [ulid(1), ulid(2)],
  );
  const [first, second] = built.index.blocks;
  assert.deepEqual(first, {
    ulid: ulid(1),
    minTimeMs: 0,
    maxTimeMs: 7_200_000,
    segmentCount: 1,
    uploadedAtMs: NOW_MS,
    compactionLevel: 1,
    compactorShardId: "1_of_4",
    source: "compactor",
    isOutOfOrder: false,
    resolutionMs: 300_000,
    labels: { cluster: "eu" },
    chunkTimes: { indexId: `${NOW_MS}-5` },
    version: "C7-t1o12OqY.w_GVSGjN6wO",
  });
  assert.deepEqual(second?.labels, {});
  assert.deepEqual(built.index.deletionMarks, [{ ulid: ulid(2), deletionTimeMs: 9_000_000 }]);
  assert.deepEqual(built.partial, [ulid(3)]);
  assert.deepEqual(
    built.damaged.map((block) => block.ulid),
    [ulid(4), ulid(5)],
  );
  assert.match(built.damaged[0]?.message ?? "", new RegExp(`^t/${ulid(4)}/meta.json at byte 0: `));
  const decoded = await decodeBucketIndex(await encodeBucketIndex(built.index), "index");
  assert.deepEqual(decoded.damagedBlocks, built.damaged);
});

test("only what is new is read, and what is gone goes", async () => {
  const bucket = new MemoryBucket();
  await Promise.all([1, 2, 3].map((n) => putMeta(bucket, "t", ulid(n))));
  const first = await buildBucketIndex(bucket, "t", undefined, { nowMs: 1_000 });
  await writeBucketIndex(bucket, "t", first.index);
  const previous = await readBucketIndex(bucket, "t");
  await putMeta(bucket, "t", ulid(4));
  await bucket.delete(blockFile("t", ulid(1), "meta.json"));
  await bucket.delete(blockFile("t", ulid(1), "index"));
  const read: string[] = [];
  bucket.before = ({ operation, key }) => {
    if (operation === "get") read.push(key);
  };
  const second = await buildBucketIndex(bucket, "t", previous, { nowMs: 2_000 });
  assert.deepEqual(read, [blockFile("t", ulid(4), "meta.json")]);
  assert.deepEqual(
    second.index.blocks.map((block) => block.ulid),
    [ulid(2), ulid(3), ulid(4)],
  );
  // A marked block is looked at again: its deletion may have begun.
  await markDeleted(bucket, "t", ulid(2), 1_000);
  await bucket.delete(blockFile("t", ulid(2), "meta.json"));
  const third = await buildBucketIndex(bucket, "t", second.index, { nowMs: 3_000 });
  assert.deepEqual(third.partial, [ulid(2)]);
});

test("a bucket that fails in between gives no index rather than one that lacks blocks", async () => {
  const bucket = new MemoryBucket();
  await Promise.all([1, 2, 3].map((n) => putMeta(bucket, "t", ulid(n))));
  bucket.before = ({ operation }) => {
    if (operation === "get") throw new Error("connection reset");
  };
  await assert.rejects(buildBucketIndex(bucket, "t", undefined, { nowMs: 1 }), /connection reset/);
  assert.equal(await readBucketIndex(new MemoryBucket(), "t"), undefined);
  assert.equal(bucketIndexFile("t"), "t/bucket-index.json.gz");
});
