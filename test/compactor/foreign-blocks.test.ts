/** Each flaw of another writer, on each way in: the import, the upload API and a copy into the bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import { verifyOpenBlock } from "../../src/compactor/jobs/verify-block.ts";
import { verifyUpload } from "../../src/compactor/upload/verify-upload.ts";
import { formatSeries } from "../../src/storage/opaque-chunks.ts";
import { BlockDigest, verifyWrittenBlock } from "../../src/tsdb/block/block-digest.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { SampleCodec } from "../../src/tsdb/block/sample-codec.ts";
import { chunksOf } from "../../src/tsdb/block/series-chunks.ts";
import { asText, NOW_MS, Rig } from "../cli/tool/import/fixture.ts";
import { flawedBlocks } from "../testkit/flawed-blocks.ts";
import { FOREIGN_ULID, type ForeignBlock, foreignFiles } from "../testkit/foreign-block.ts";
import { histogramStFixtures } from "../testkit/histogram-fixtures.ts";
import { columnsOf } from "../testkit/xor.ts";
import { NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const DIRECTORY = `data/${FOREIGN_ULID}`;
const PAST = flawedBlocks(NOW_MS - DAY_MS);
const PRESENT = flawedBlocks(START_MS);
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

async function onDisk(block: ForeignBlock): Promise<Rig> {
  const rig = new Rig();
  for (const [path, bytes] of foreignFiles(block)) await rig.write(`${DIRECTORY}/${path}`, bytes);
  return rig;
}

/** As mimirtool does it. Resolves with the last check. */
async function upload(rig: Rig, block: ForeignBlock, changes = {}) {
  const files = new Map(foreignFiles(block));
  const meta = JSON.parse(Buffer.from(files.get("meta.json")!).toString());
  const sent = [...files].filter(([path]) => /^(?:index|chunks)/.test(path));
  meta.thanos = {
    files: sent.map(([path, { length }]) => ({ rel_path: path, size_bytes: length })),
  };
  const call = async (path: string, bytes: Uint8Array = new Uint8Array()) => {
    const { status, body } = await rig.send({
      method: path === "check" ? "GET" : "POST",
      url: `/api/v1/upload/block/${FOREIGN_ULID}/${path}`,
      headers: { "x-scope-orgid": "t" },
      bytes,
    });
    assert.equal(status, 200, body);
    return body;
  };
  await call("start", Buffer.from(JSON.stringify({ ...meta, ...changes })));
  for (const [path, bytes] of sent) await call(`files?path=${path}`, bytes);
  await call("finish");
  for (;;) {
    const check = JSON.parse(await call("check"));
    if (check.result !== "validating") return check;
  }
}

async function inBucket(block: ForeignBlock): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  for (const [path, bytes] of foreignFiles(block)) {
    await tenant.bucket.put(`${TENANT}/${FOREIGN_ULID}/${path}`, bytes);
  }
  const chunks = [{ columns: columnsOf([[START_MS + 3 * HOUR_MS, 1]]) }];
  const range = { fromMs: 2 * HOUR_MS, toMs: 4 * HOUR_MS };
  await tenant.upload([{ labels: { __name__: "other" }, chunks }], range);
  return tenant;
}

/** Labels and samples, as the kernel decodes them. Series are not joined, so a repeated one shows. */
async function queried(tenant: TestTenant, checksChunks?: true) {
  const hints = checksChunks && { resolutionMaxMs: 0, aggregates: [], checksChunks };
  const set = await blocksQueryable(tenant).select(TENANT, {
    matchers: [{ name: "job", type: "=~", value: "[a-d]" }],
    ...{
      minTimeMs: START_MS,
      maxTimeMs: START_MS + DAY_MS,
      limits: NO_LIMITS,
      ...(hints && { hints }),
    },
  });
  const codec = new SampleCodec();
  return Array.from({ length: set.seriesCount }, (_, series) => {
    const { times, values } = codec.decode(chunksOf(set, series, ALL_TIME));
    return [formatSeries(set, series), Array.from(times, (time, i) => [time, values[i]])] as const;
  }).sort(([a], [b]) => a.localeCompare(b));
}

for (const [flaw, block] of Object.entries(PAST.blocks)) {
  test(`the import and the upload API accept ${flaw}`, async () => {
    const rig = await onDisk(block);
    const { code, text } = await rig.run("data");
    assert.equal(code, 0, text);
    assert.deepEqual(
      Object.values((await rig.stored()).series),
      Array(3).fill(asText(PAST.samples)),
    );
    const meta = await verifyUpload(rig.disk, { verify: DIRECTORY, decodesChunks: true });
    assert.deepEqual(
      [meta.stats.numSeries, meta.stats.numSamples, meta.minTimeMs, meta.maxTimeMs],
      [3, 360, PAST.samples[0]![0], PAST.samples.at(-1)![0] + 1],
    );
  });
}

for (const [flaw, block] of Object.entries(PRESENT.blocks)) {
  test(`a copied block with ${flaw} is queried and compacted [slow]`, async () => {
    const tenant = await inBucket(block);
    const expected = ["a", "b", "c"].map((job) => [`m{job="${job}"}`, PRESENT.samples]);
    // A querier asks again with this hint when a chunk does not decode.
    const checksChunks = flaw === "a timestamp twice in a chunk" || undefined;
    assert.deepEqual(await queried(tenant, checksChunks), expected);
    await verifyOpenBlock(await openRemoteBlock(tenant.bucket, TENANT, FOREIGN_ULID), "block");
    await tenant.compactUntil(1);
    const keys = await tenant.keys();
    assert.ok(keys.includes(`${TENANT}/${FOREIGN_ULID}/deletion-mark.json`), keys.join("\n"));
    const [raw] = (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 0);
    assert.deepEqual([raw?.stats.numSeries, raw?.stats.numSamples], [4, 361]);
    assert.deepEqual(await queried(tenant), expected);
  });
}

for (const [damage, block] of Object.entries(PAST.unreadable)) {
  test(`${damage} costs the import one series`, async () => {
    const rig = await onDisk(block);
    const { code, text } = await rig.run("data");
    assert.equal(code, 1, text);
    assert.match(
      text,
      /Left out 1 series of .* cannot be read\n {2}(m\{job="b"\}|number \d+ of the index): /,
    );
    assert.doesNotMatch(text, /The counts match/);
    assert.deepEqual(
      Object.values((await rig.stored()).series),
      Array(2).fill(asText(PAST.samples)),
    );
  });

  test(`${damage} costs an upload one series, and each attempt names it`, async () => {
    const rig = new Rig();
    for (const attempts of [1, 2]) {
      const { result, error } = await upload(rig, block);
      const { metas, series } = await rig.stored();
      assert.equal(result, "failed");
      const [, ulid] =
        /1 series cannot be read, so keep your copy. The other 2 series are stored as block (\w+),.* Left out: (?:m\{job="b"\}|number \d+ of the index) \(/.exec(
          error,
        ) ?? assert.fail(error);
      assert.ok(ulid !== FOREIGN_ULID && metas.some((meta) => meta.ulid === ulid));
      const samples = asText(PAST.samples).flatMap((sample) => Array(attempts).fill(sample));
      assert.deepEqual(series, { "__name__=m,job=a": samples, "__name__=m,job=c": samples });
    }
  });

  test(`the compactor keeps a copied block with ${damage}, and names the series [slow]`, async () => {
    const tenant = await inBucket(PRESENT.unreadable[damage]!);
    const compactor = tenant.compactor();
    // The first failure only makes the block a suspect.
    for (let round = 0; round < 2; round++) {
      await tenant.clock.advance(3 * DAY_MS);
      await compactor.compact();
    }
    const folder = `${TENANT}/${FOREIGN_ULID}`;
    assert.ok(!(await tenant.keys()).includes(`${folder}/deletion-mark.json`));
    const mark = await tenant.bucket.get(`${folder}/no-compact-mark.json`, 1 << 20);
    assert.match(Buffer.from(mark!).toString(), /, in series /);
    const set = await blocksQueryable(tenant).select(TENANT, {
      matchers: [{ name: "job", type: "=~", value: "a|c" }],
      ...{ minTimeMs: START_MS, maxTimeMs: START_MS + DAY_MS, limits: NO_LIMITS },
    });
    assert.equal(set.seriesCount, 2);
  });
}

test("an upload's error says whether all of its series were stored, or none", async () => {
  const { samples } = PAST;
  const labels = [["__name__", "m"]] as const;
  const rig = new Rig();
  const damaged = { series: [{ labels, chunks: [{ samples, hasWrongChecksum: true }] }] };
  assert.match((await upload(rig, damaged)).error, /no series can be read: .* in series m/);
  assert.deepEqual((await rig.stored()).metas, []);
  const times = [samples[0]![0], samples[59]![0]] as const;
  const hiding = { series: [{ labels, chunks: [{ samples, times }] }] };
  assert.match((await upload(rig, hiding)).error, /repaired. All its 1 series are stored/);
  assert.deepEqual(Object.values((await rig.stored()).series), [asText(samples)]);
});

test("the readable series of an upload are held to the rules of any upload", async () => {
  const [block] = Object.values(flawedBlocks(NOW_MS + DAY_MS).unreadable);
  const meta = { minTime: NOW_MS - DAY_MS, maxTime: NOW_MS - HOUR_MS };
  const rig = new Rig();
  assert.match((await upload(rig, block!, meta)).error, /greater than the present/);
  assert.deepEqual((await rig.stored()).metas, []);
});

test("flaws are corruption in a block that Muninn wrote", async () => {
  const compaction = { level: 1, sources: [FOREIGN_ULID], hints: ["muninn:ingested:0"] };
  for (const flaw of [
    "chunks in reverse order",
    "unsorted labels",
    "a chunk that was still open",
  ]) {
    const { disk } = await onDisk(PAST.blocks[flaw]!);
    await assert.rejects(
      verifyWrittenBlock(disk, DIRECTORY, new BlockDigest()),
      /not in order|too large/,
    );
  }
  for (const flaw of ["chunks that overlap", "a chunk twice", "unsorted series", "wrong stats"]) {
    const block = PAST.blocks[flaw]!;
    const { disk } = await onDisk({ ...block, meta: { ...block.meta, compaction } });
    const local = await openLocalBlock(disk, DIRECTORY);
    await assert.rejects(verifyOpenBlock(local.block, "block"), { code: "corruption" });
  }
});

test("histograms with start times are imported and uploaded with their counts [slow]", async () => {
  const fixtures = histogramStFixtures();
  const codec = new SampleCodec();
  const series = fixtures.map(({ encoding, bytes, plain }, i) => {
    const chunk = {
      ...ALL_TIME,
      encoding: encoding - 3,
      data: plain,
      offset: 0,
      length: plain.length,
    };
    const samples = Array.from(codec.decode([chunk]).times, (timeMs) => [timeMs, 0] as const);
    return {
      labels: [["n", String(10 + i)] as const],
      chunks: [{ samples, encoded: { encoding, bytes } }],
    };
  });
  // A second chunk with the same samples makes the import decode and merge them.
  const overlapping = series.map((one, i) => ({
    ...one,
    chunks: [
      ...one.chunks,
      {
        ...one.chunks[0]!,
        encoded: { encoding: fixtures[i]!.encoding - 3, bytes: fixtures[i]!.plain },
      },
    ],
  }));
  for (const block of [{ series }, { series: overlapping }]) {
    const rig = await onDisk(block);
    const { code, text } = await rig.run("data");
    assert.equal(code, 0, text);
    const { metas } = await rig.stored();
    assert.equal(
      metas[0]?.stats.numSamples,
      fixtures.reduce((sum, { count }) => sum + count, 0),
    );
  }
});
