import assert from "node:assert/strict";
import { test } from "node:test";
import { type ByteSource, memorySource } from "../../../src/base/byte-source.ts";
import { SeededRandom } from "../../../src/base/random.ts";
import { ChunkKernel, type Columns } from "../../../src/kernel/host/chunk-kernel.ts";
import { crc32c } from "../../../src/kernel/host/crc32c.ts";
import { CHUNK_ENCODING } from "../../../src/storage/encoded-series.ts";
import { chunkBytes } from "../../../src/storage/opaque-chunks.ts";
import { Block } from "../../../src/tsdb/block/block.ts";
import { LOSSLESS_HINT } from "../../../src/tsdb/block/lossless.ts";
import { readChunks } from "../../../src/tsdb/block/read-chunks.ts";
import { type Segment, SegmentWriter } from "../../../src/tsdb/block/segment-writer.ts";
import { TimesSharer } from "../../../src/tsdb/block/shared-times.ts";
import { STALE_BITS } from "../../../src/wire/histogram.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { asPacked, columnsOf, randomColumns } from "../../testkit/packed.ts";
import { SEED } from "../../testkit/seed.ts";
import type { ChunkFixture, SeriesFixture } from "../../testkit/series-set.ts";
import { bitsOf } from "../../testkit/xor.ts";
import { blockOf, NO_LIMITS } from "./fixtures.ts";

const kernel = new ChunkKernel();
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

function packed(columns: Columns): ChunkFixture {
  const timestampsMs = BigInt64Array.from(columns.times, BigInt);
  const bytes = kernel.pack(columns)[0]!.bytes.slice();
  return {
    columns: { timestampsMs, values: columns.values },
    encoding: CHUNK_ENCODING.packed,
    bytes,
  };
}

/** In the order of their labels. The series of a target have the same jitter. */
function scraped(metrics: number, targets: number, days: number, jitterMs = 50): SeriesFixture[] {
  const random = new SeededRandom(SEED);
  const timesOf = (day: number) =>
    Float64Array.from(
      { length: 300 },
      (_, i) => 86_400_000 * day + 60_000 * i + Math.floor(jitterMs * random.float()),
    );
  const times = Array.from({ length: targets }, () =>
    Array.from({ length: days }, (_, day) => timesOf(day)),
  );
  return Array.from({ length: metrics * targets }, (_, i) => ({
    labels: { __name__: `m${100 + Math.floor(i / targets)}`, target: `${100 + (i % targets)}` },
    chunks: times[i % targets]!.map((day) =>
      packed({ times: day, values: randomColumns(random, 300).values.map((value) => value || 0) }),
    ),
  }));
}

const sizeOf = (block: Block) => block.segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
const chunksOf = (series: readonly SeriesFixture[]) =>
  series.flatMap(({ chunks }) => chunks.map(({ bytes }) => bytes!));
const framedBytes = (series: readonly SeriesFixture[]) =>
  chunksOf(series).reduce((sum, { length }) => sum + length + (length < 128 ? 6 : 7), 8);

async function scanned(block: Block): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  for await (const { set } of block.scan()) {
    set.chunkEncodings.forEach((encoding, chunk) => {
      assert.equal(encoding, CHUNK_ENCODING.packed);
      chunks.push(chunkBytes(set, chunk));
    });
  }
  return chunks;
}

test("chunks come back whole, whatever the size of segments", async () => {
  const series = scraped(10, 4, 3);
  for (const segmentBytesMax of [2 ** 29, 5000, 1]) {
    const block = await blockOf(series, { segmentBytesMax });
    assert.deepEqual(await scanned(block), chunksOf(series));
    assert.deepEqual(block.meta.stats, { numSeries: 40, numChunks: 120, numSamples: 36_000 });
    assert.deepEqual(
      block.meta.thanos?.files
        ?.slice(0, -2)
        .map(({ path, sizeBytes }) => [`block/${path}`, sizeBytes]),
      block.segments.map(({ name, sizeBytes }) => [name, sizeBytes]),
    );
  }
});

test("equal times are shared, and regular or unique ones cost nothing more", async () => {
  const series = scraped(10, 4, 3);
  const block = await blockOf(series);
  const timesBytes = block.segments[1]!.sizeBytes;
  assert.ok(timesBytes > 12 * 200 && timesBytes < 12 * 350);
  assert.ok(sizeOf(block) < framedBytes(series) - 7 * timesBytes);
  for (const others of [scraped(10, 4, 3, 0), scraped(1, 20, 3)]) {
    assert.equal(sizeOf(await blockOf(others)), framedBytes(others));
  }
});

test("the times of a series' 32 days take one more read [slow]", async () => {
  const series = scraped(3, 5, 32);
  const reads: string[] = [];
  const block = await losslessCopy(series, reads);
  const { set } = await block.selectRefs((await block.refs([])).subarray(12, 13), ALL_TIME);
  assert.deepEqual(
    Array.from(set.chunkEncodings, (_, chunk) => chunkBytes(set, chunk)),
    chunksOf([series[12]!]),
  );
  assert.deepEqual(reads, ["block/chunks/000001", "block/chunks/000002"]);
});

test("the limit on chunk bytes counts shared times for each chunk", async () => {
  const series = scraped(10, 1, 1);
  const block = await blockOf(series);
  const bytes = chunksOf(series).reduce((sum, { length }) => sum + length, 0);
  const select = (chunkBytesMax: number) =>
    block.select({ ...ALL_TIME, matchers: [], limits: { ...NO_LIMITS, chunkBytesMax } });
  assert.equal((await select(bytes)).seriesCount, 10);
  await assert.rejects(select(bytes - 1), /bytes/);
});

test("times that a full table has forgotten are stored again", async () => {
  const fileSystem = new MemoryFileSystem();
  await fileSystem.makeDirectory("block/chunks");
  const segments: Segment[] = [];
  const list = { fileSystem, directory: "block", segmentBytesMax: 2 ** 29, segments };
  const [values, times] = [new SegmentWriter(list), new SegmentWriter(list)];
  const sharer = new TimesSharer(values, times, 16);
  const chunks = chunksOf(scraped(6, 10, 3));
  const refs = Float64Array.from(chunks, (bytes) => sharer.add(bytes, 0, bytes.length));
  await values.finish();
  await times.finish();
  assert.equal(segments.length, 2);
  const sources = await Promise.all(
    segments.map(async ({ path }) =>
      memorySource(path, await fileSystem.readFile(`block/${path}`)),
    ),
  );
  const { data, chunkByteOffsets, chunkByteLengths } = await readChunks(sources, refs);
  assert.deepEqual(
    Array.from(chunkByteOffsets, (at, i) => data.subarray(at, at + chunkByteLengths[i]!)),
    chunks,
  );
});

/** 0.5.0 wrote these samples as one chunk of encoding 131, two of 132 and their times. */
const TIMES = [
  0, 60_003, 120_001, 180_700, 240_002, 300_000, 360_001, 900_000, 960_002, 1_020_000,
].map((ms) => 1_766_000_000_000 + ms);
const VALUES = [
  [0.25, 0.5, 0.75, 1.25, 0, 0.25, 0.1 + 0.2, -0, 7, STALE_BITS],
  [4096, 8192, 12_288, 20_480, 24_576, 28_672, 32_768, 40_960, 45_056, STALE_BITS],
  [
    Math.PI,
    Math.PI,
    Math.PI,
    Math.E,
    Math.E,
    Math.E,
    Infinity,
    0x7ff8000000000001n,
    Math.E,
    STALE_BITS,
  ],
];
const SEGMENTS = [
  [
    "85bd40dd010000004d83000a260180f0ebdce56682cc3a60900f00178000cc9e070bbdc2555d0180",
    "ab5d0180570106f2d63a000a0232000e0000000e1ae200050008050a0f19000506068c0002190000",
    "00000000000080459d63c11684010829000080400080c0050a60804080208005018800cb003c9167",
    "840108290e1f182d4454fb2109401f6957148b0abf05401f6957148b0abf05401f000000000000f0",
    "7f3ebfd2dda2b1d1c2df85800100000500ded6fe9299bcb10300ded6fe9299bcb10300ded6fe9299",
    "bcb10303aea2ddceaebda0ea7f00b0a2ddceaebda0f27f003f699d68",
  ].join(""),
  [
    "85bd40dd010000002985000a260180f0ebdce56682cc3a60900f00178000cc9e070bbdc2555d0180",
    "ab5d0180570106f2d63a0085a93920",
  ].join(""),
];
const REFS = [8, 91, 119];

function fixtureSegments(): ByteSource[] {
  return SEGMENTS.map((hex, i) =>
    memorySource(`block/chunks/00000${i + 1}`, new Uint8Array(Buffer.from(hex, "hex"))),
  );
}

test("the chunk files of 0.5.0 are read", async () => {
  const found = await readChunks(fixtureSegments(), Float64Array.from(REFS));
  VALUES.forEach((samples, i) => {
    const bytes = found.data
      .subarray(found.chunkByteOffsets[i])
      .subarray(0, found.chunkByteLengths[i]);
    assert.equal(found.chunkEncodings[i], 131);
    const { times, values } = kernel.fingerprints([asPacked({ ...ALL_TIME, bytes })]);
    assert.deepEqual([...times], TIMES);
    assert.deepEqual(bitsOf(values), bitsOf(columnsOf(TIMES, samples).values));
  });
});

test("damaged times and wrong references are corruption in a file of the block", async () => {
  const refs = Float64Array.from(REFS);
  const expected = { code: "corruption", message: /^block\/chunks\/00000[12] at byte \d+: / };
  const [values, times] = fixtureSegments() as [ByteSource, ByteSource];
  await assert.rejects(readChunks([values], refs), expected);
  for (let at = 8; at < times.sizeBytes; at++) {
    const bytes = await times.read(0, times.sizeBytes);
    await assert.rejects(
      readChunks([values, memorySource(times.name, bytes.slice(0, at))], refs),
      expected,
    );
    bytes[at]! ^= 0x10;
    await assert.rejects(readChunks([values, memorySource(times.name, bytes)], refs), expected);
  }
  // Segment, offset and length of a reference, under a valid checksum.
  for (const [field, wrong] of [
    [0, 0],
    [0, 2],
    [1, 9],
    [1, 127],
    [2, 1],
    [2, 127],
  ] as const) {
    const bytes = Buffer.from(await values.read(0, values.sizeBytes));
    const body = REFS[1]! + 1;
    const end = body + 1 + bytes[body - 1]!;
    bytes[body + 1 + field] = wrong;
    bytes.writeUInt32BE(crc32c(bytes.subarray(body, end)), end);
    await assert.rejects(
      readChunks([memorySource(values.name, bytes), times], refs.subarray(1, 2)),
      expected,
    );
  }
});

async function losslessCopy(series: readonly SeriesFixture[], reads: string[] = []) {
  const { meta, index, segments } = await blockOf(series, { batchSize: 500 });
  const counted = segments.map(
    (source): ByteSource => ({
      ...source,
      read: (offset, length) => {
        reads.push(source.name);
        return source.read(offset, length);
      },
    }),
  );
  const compaction = { ...meta.compaction, hints: [LOSSLESS_HINT] };
  return await Block.open({ meta: { ...meta, compaction }, index, segments: counted });
}

/** A constant with some 50 KB of times. */
function sparse(count: number): SeriesFixture[] {
  const random = new SeededRandom(SEED);
  const times = Float64Array.from(
    { length: 30_000 },
    (_, i) => 10_000 * i + Math.floor(9000 * random.float()),
  );
  const chunk = packed({ times, values: new Float64Array(times.length) });
  return Array.from({ length: count }, (_, i) => ({
    labels: { i: `${1000 + i}` },
    chunks: [chunk],
  }));
}

test("a lossless copy's long chunk takes one read", async () => {
  const reads: string[] = [];
  const block = await losslessCopy(sparse(1), reads);
  assert.ok((await scanned(block))[0]!.length > 40_000);
  assert.equal(reads.length, 1);
});

test("a scan's batches stay small though shared times make chunks grow [slow]", async () => {
  const block = await losslessCopy(sparse(1000));
  const sizes: number[] = [];
  for await (const { set } of block.scan()) sizes.push(set.data.length);
  assert.ok(sizes.reduce((a, b) => a + b) > 45 * 2 ** 20);
  assert.ok(Math.max(...sizes) < 33 * 2 ** 20);
});
