import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import {
  decodeBucketIndex,
  encodeBucketIndex,
  readBucketIndex,
} from "../../src/blocks/bucket-index-json.ts";
import {
  doubtfulEnds,
  futureEnds,
  uploadEnds,
  withMarkedUploads,
} from "../../src/blocks/upload-ends.ts";
import { describeOutputs } from "../../src/compactor/jobs/outputs.ts";
import { NO_EDITS } from "../../src/compactor/plan/edits.ts";
import type { Job } from "../../src/compactor/plan/job.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { formatBlockMeta } from "../../src/tsdb/block/format-block-meta.ts";
import { text, ulid } from "../blocks/bucket-fixture.ts";
import { applyAction } from "../testkit/marks.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { uploadHours } from "./small-day.ts";
import { settle } from "./stored-data.ts";

const stats = { numSamples: 0, numSeries: 0, numChunks: 0 };

function block(maxTimeMs: number, source: string, hints: string[] = []): BlockMeta {
  const compaction = { level: 1, sources: [ulid(maxTimeMs)], hints };
  const thanos = { labels: {}, resolutionMs: 0, source, files: [] };
  return { ulid: ulid(maxTimeMs), minTimeMs: 0, maxTimeMs, stats, compaction, thanos };
}

function merged(...blocks: BlockMeta[]): BlockMeta {
  const maxTimeMs = Math.max(...blocks.map((one) => one.maxTimeMs));
  const job = { kind: "merge", blocks, minTimeMs: 0, maxTimeMs } as unknown as Job;
  const [output] = describeOutputs(job, NO_EDITS, () => ulid(99));
  return { ...output, stats, thanos: { ...output?.thanos, files: [] } } as BlockMeta;
}

test("the index tells where a sidecar's uploads end in a merged block", async () => {
  const late = block(6, "sidecar", ["from-out-of-order"]);
  for (const [meta, expected] of [
    [merged(block(2, "sidecar"), block(4, "sidecar")), undefined],
    [merged(block(2, "receive"), block(4, "receive")), undefined],
    [merged(block(2, "sidecar"), late), 2],
    [merged(block(2, "sidecar"), block(4, "receive")), 2],
    [merged(block(2, "upload")), 0],
    [merged(block(2, "sidecar"), block(4, "sidecar", ["from-stale-series"])), 2],
    [merged(block(4, "sidecar", ["from-selected-series"])), 0],
    [merged(merged(block(2, "sidecar"), late)), 2],
    [merged(merged(block(2, "sidecar"), late), block(4, "sidecar")), 4],
    [merged(merged(block(2, "sidecar"), late), block(8, "sidecar")), undefined],
  ] as const) {
    const bucket = new MemoryBucket();
    await bucket.put(`t/${meta.ulid}/meta.json`, formatBlockMeta(meta));
    const { index } = await buildBucketIndex(bucket, "t", undefined, { nowMs: 1000 });
    const read = await decodeBucketIndex(await encodeBucketIndex(index), "index");
    assert.deepEqual(
      read.blocks.map((one) => one.shippedUntilMs),
      [expected],
    );
  }
});

test("the end of a sidecar's uploads outlasts its blocks, restarts and wrong clocks", async () => {
  const tenant = new TestTenant();
  const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[START_MS, 1]])) }];
  await tenant.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS }, { site: "eu" }, "sidecar");
  await tenant.upload(series, { fromMs: 0, toMs: 4 * HOUR_MS }, { site: "us" }, "receive");
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: DAY_MS };
  const expected = [{ labels: { site: "eu" }, untilMs: START_MS + 2 * HOUR_MS }];
  for (const skewMs of [0, 0, 0, -400 * DAY_MS, 0]) {
    await tenant.clock.advance(8 * DAY_MS);
    tenant.skewMs = skewMs;
    const compactor = tenant.compactor();
    await tenant.clock.advance(HOUR_MS);
    await compactor.clean();
    const written = must(await readBucketIndex(tenant.bucket, TENANT), "it was cleaned");
    if (skewMs === 0) assert.deepEqual(uploadEnds(written), expected);
    const listed = await buildBucketIndex(tenant.bucket, TENANT, undefined, {
      nowMs: tenant.clock.nowMs(),
      indexed: written,
    });
    assert.deepEqual(uploadEnds(listed.index), expected);
  }
  assert.deepEqual(await tenant.blocks({ withMarked: true }), []);
});

const ENDS = `${TENANT}/sidecar-uploads.json`;

test("the end of deleted uploads outlasts the loss of the index or of its own object", async () => {
  const tenant = new TestTenant();
  await tenant.clock.advance(3 * HOUR_MS);
  const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[START_MS, 1]])) }];
  await tenant.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS }, { site: "eu" }, "sidecar");
  await tenant.bucket.put(`${TENANT}/sidecar-${"0".repeat(32)}.json`, text("the claim"));
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: DAY_MS };
  await settle(tenant, 11);
  assert.deepEqual(await tenant.blocks({ withMarked: true }), []);
  const expected = [{ labels: { site: "eu" }, untilMs: START_MS + 2 * HOUR_MS }];
  for (const key of [ENDS, `${TENANT}/bucket-index.json.gz`]) {
    await tenant.bucket.delete(key);
    await tenant.compactor().clean();
    const nowMs = tenant.clock.nowMs();
    const listed = await buildBucketIndex(tenant.bucket, TENANT, undefined, { nowMs });
    assert.deepEqual(uploadEnds(listed.index), expected);
    assert.deepEqual((await readBucketIndex(tenant.bucket, TENANT))?.markedUploads, expected);
  }
});

test("a corrupt record of deleted uploads is kept and pauses deletion, until version 1 is restored", async () => {
  const tenant = new TestTenant();
  await uploadHours(tenant);
  const compactor = tenant.compactor();
  const clean = async (bytes: Uint8Array) => {
    await tenant.bucket.put(ENDS, bytes);
    await compactor.clean();
    assert.deepEqual(await tenant.bucket.get(ENDS, 1000), bytes);
    const index = must(await readBucketIndex(tenant.bucket, TENANT), "it was cleaned");
    const pauseReasons = compactor.status.deletions.flatMap((one) =>
      one.pauseReasons.map((d) => d.message),
    );
    return { ends: index.markedUploads, fault: index.uploadEndsFault, pauseReasons };
  };
  const fault = `${ENDS} is corrupt or has an unknown version; restore or remove it`;
  for (const corrupt of ["{", '{"version":2}']) {
    assert.deepEqual(await clean(text(corrupt)), { ends: undefined, fault, pauseReasons: [fault] });
  }
  const stored = await readFile(new URL("../sidecar/testdata/uploads-v1.json", import.meta.url));
  const ends = [{ labels: { site: "eu" }, untilMs: 1_700_000_000_000 }];
  assert.deepEqual(await clean(new Uint8Array(stored)), {
    ends,
    fault: undefined,
    pauseReasons: [],
  });
});

test("an end in the future does not displace a past one", () => {
  const ends = [5, 900, 7].map((untilMs) => ({ labels: { site: "eu" }, untilMs }));
  const index = withMarkedUploads({ blocks: [], deletionMarks: [], updatedAtMs: 10 }, ends);
  assert.deepEqual(uploadEnds(index), [ends[2]]);
  assert.deepEqual(uploadEnds({ ...index, updatedAtMs: 1000 }), [ends[1]]);
});

test("nor do many", () => {
  const ends = Array.from({ length: 30 }, (_, at) => ({ labels: {}, untilMs: 5 + 100 * at }));
  const index = withMarkedUploads({ blocks: [], deletionMarks: [], updatedAtMs: 10 }, ends);
  assert.deepEqual([uploadEnds(index), index.markedUploads?.length], [[ends[0]], 13]);
});

test("nor does it by a wrong clock, and a busy sidecar does not displace a quiet one", () => {
  const endsOf = (site: string, hours: number[]) =>
    hours.map((hour) => ({ labels: { site }, untilMs: hour * HOUR_MS }));
  const busy = endsOf(
    "us",
    Array.from({ length: 20_000 }, (_, at) => 100 + at),
  );
  const ends = endsOf("eu", [2, 4, 4, 6, 900]);
  for (const updatedAtMs of [0, 7 * HOUR_MS, 365 * DAY_MS]) {
    const index = withMarkedUploads(
      { blocks: [], deletionMarks: [], updatedAtMs },
      busy.concat(ends),
    );
    assert.equal(index.markedUploads?.length, 12 + 4 + Number(updatedAtMs > 100 * HOUR_MS));
    assert.deepEqual(uploadEnds({ ...index, updatedAtMs: 5 * HOUR_MS }), [ends[1]]);
  }
});

for (const isDeleted of [false, true]) {
  test(`a block from the future is no progress once its time has come, and queries warn: deleted ${isDeleted}`, async () => {
    const tenant = new TestTenant();
    const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[START_MS, 1]])) }];
    const upload = (hour: number) =>
      tenant.upload(
        hour === 0 ? series : [],
        { fromMs: hour * HOUR_MS, toMs: (hour + 2) * HOUR_MS },
        { site: "eu" },
        "sidecar",
      );
    const compactor = tenant.compactor();
    const after = async (hours: number) => {
      await tenant.clock.advance(hours * HOUR_MS);
      await tenant.bucket.delete(`${TENANT}/bucket-index.json.gz`);
      await tenant.compactor().clean();
      const index = must(await readBucketIndex(tenant.bucket, TENANT), "it was cleaned");
      return [
        uploadEnds(index).map(({ untilMs }) => (untilMs - START_MS) / HOUR_MS),
        doubtfulEnds(index).length,
      ];
    };
    await tenant.clock.advance(3 * HOUR_MS);
    await upload(0);
    const early = await upload(50);
    const mark = { kind: "mark", ulid: early, cause: { reason: "request" }, evidence: "" } as const;
    if (isDeleted) await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
    await compactor.clean();
    assert.deepEqual(await after(20), [[2], 0]);
    assert.deepEqual(await after(40), [[2], 1]);
    await upload(56);
    assert.deepEqual(await after(1), [[58], 0]);
  });
}

test("an early block is in doubt from its start", () => {
  const long = {
    ulid: ulid(1),
    source: "sidecar",
    labels: {},
    minTimeMs: 0,
    maxTimeMs: 9 * HOUR_MS,
  } as IndexedBlock;
  const empty = { blocks: [], deletionMarks: [], updatedAtMs: 2 * HOUR_MS };
  assert.deepEqual(doubtfulEnds(withMarkedUploads({ ...empty, blocks: [long] }, [])), [{}]);
});

test("none of many early blocks counts when its time comes, nor displaces a deleted end", () => {
  const blocks = Array.from({ length: 100 }, (_, at) => ({
    ulid: ulid(at),
    source: "sidecar",
    labels: {},
    minTimeMs: (50 + 2 * at) * HOUR_MS,
    maxTimeMs: (52 + 2 * at) * HOUR_MS,
  })) as IndexedBlock[];
  const deleted = { labels: {}, untilMs: 20 * HOUR_MS };
  const seen = withMarkedUploads({ blocks, deletionMarks: [], updatedAtMs: 0 }, [deleted]);
  const later = { ...seen, updatedAtMs: 60 * HOUR_MS };
  assert.deepEqual([uploadEnds(later), doubtfulEnds(later)], [[deleted], [{}]]);
});

test("ends that were recorded while all clocks were ahead are early once a current block is uploaded", async () => {
  const tenant = new TestTenant();
  const ahead = { labels: { site: "eu" }, until_ms: START_MS + 52 * HOUR_MS };
  const record = JSON.stringify({ version: 1, uploads: [ahead] });
  await tenant.bucket.put(`${TENANT}/sidecar-uploads.json`, new TextEncoder().encode(record));
  const indexAfter = async (hour?: number, site = "eu") => {
    if (hour !== undefined) {
      const range = { fromMs: hour * HOUR_MS, toMs: (hour + 2) * HOUR_MS };
      await tenant.upload([], range, { site }, "sidecar");
    }
    await tenant.compactor().clean();
    return must(await readBucketIndex(tenant.bucket, TENANT), "it was cleaned");
  };
  const doubts = (index: BucketIndex) =>
    futureEnds(index, index.updatedAtMs, index.updatedAtMs).length;
  await tenant.clock.advance(13 * HOUR_MS);
  assert.equal(doubts(await indexAfter(8)), 1, "a first index cannot tell what is new");
  assert.equal(doubts(await indexAfter(0)), 1);
  assert.equal(doubts(await indexAfter(10, "us")), 1);
  assert.equal(doubts(await indexAfter(10)), 0);
  await tenant.clock.advance(48 * HOUR_MS);
  await tenant.bucket.delete(`${TENANT}/bucket-index.json.gz`);
  const ends = uploadEnds(await indexAfter()).map(({ untilMs }) => (untilMs - START_MS) / HOUR_MS);
  assert.deepEqual(ends, [12, 12]);
});
