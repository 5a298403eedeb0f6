import assert from "node:assert/strict";
import { test } from "node:test";
import { freeBytes } from "../../src/base/free-bytes.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { EVERYTHING, fixtures, newGateway, UP } from "./gateway-fixture.ts";

const BLOCK = { tenant: "t", ulid: ulid(1) };
const CHUNK_MS = 120 * 15_000;

async function warmGateway() {
  const { gateway, bucket } = newGateway({ isCached: false });
  await putBlock(bucket, BLOCK, fixtures(4));
  const request = { ...EVERYTHING, maxTimeMs: 1000, matchers: UP, blocks: [BLOCK.ulid] };
  const expected = readSeriesSet((await gateway.select("t", request)).answer);
  const { answer, cost } = await gateway.select("t", request);
  assert.ok(cost.requests > 0, "one read caches nothing");
  freeBytes([answer.data, answer.labels]);
  return { gateway, request, expected };
}

test("a selection is served from the cache while the range overlaps the same chunks", async () => {
  const { gateway, request, expected } = await warmGateway();
  for (const maxTimeMs of [1000, CHUNK_MS - 1]) {
    const { answer, cost } = await gateway.select("t", { ...request, maxTimeMs });
    assert.deepEqual([readSeriesSet(answer), cost.requests], [expected, 0]);
    freeBytes([answer.data, answer.labels]);
  }
  const { answer } = await gateway.select("t", { ...request, maxTimeMs: CHUNK_MS });
  assert.equal(answer.chunkByteLengths.length, 2 * answer.seriesCount);
});

test("a select stops before it reads more bytes of chunks than its hint allows, over all its blocks", async () => {
  const { gateway, bucket } = newGateway({ isCached: false });
  const blocks = [ulid(1), ulid(2)];
  for (const one of blocks) await putBlock(bucket, { tenant: "t", ulid: one }, fixtures(4));
  const request = { ...EVERYTHING, matchers: [], blocks: blocks.slice(1) };
  const readBytesMax = 1.5 * (await gateway.select("t", request)).answer.data.length;
  const hints = { resolutionMaxMs: 0, aggregates: [], readBytesMax };
  await assert.rejects(gateway.select("t", { ...request, hints, blocks }), {
    code: "max-chunks-bytes-per-query",
  });
  await gateway.select("t", { ...request, hints });
});

test("a new selector reads no page of a header that another has read [slow]", async () => {
  const { gateway, bucket, files } = newGateway();
  await putBlock(bucket, BLOCK, fixtures(2000, 1));
  const request = { ...EVERYTHING, matchers: UP, blocks: [BLOCK.ulid] };
  const expected = readSeriesSet((await gateway.select("t", request)).answer);
  files.pause = () => assert.fail("the disk is read");
  const matchers = [...UP, { type: "!=", name: "other", value: "1" }] as const;
  const { answer } = await gateway.select("t", { ...request, matchers });
  assert.deepEqual(readSeriesSet(answer), expected);
});

test("a merged answer shares no memory with the cache, also if one block has all of it [slow]", async () => {
  for (const second of [fixtures(4, 300, 7_200_000), fixtures(4), fixtures(2).slice(1)]) {
    const { gateway, bucket } = newGateway({ isCached: false });
    const blocks = [ulid(1), ulid(2)];
    await putBlock(bucket, BLOCK, fixtures(4));
    await putBlock(bucket, { tenant: "t", ulid: ulid(2) }, second, { maxTimeMs: 14_400_000 });
    const request = { ...EVERYTHING, maxTimeMs: 14_400_000, matchers: UP, blocks };
    const expected = readSeriesSet((await gateway.select("t", request)).answer);
    for (let run = 0; run < 5; run++) {
      const { answer, cost } = await gateway.select("t", request);
      assert.deepEqual([readSeriesSet(answer), cost.requests > 0], [expected, run === 0]);
      freeBytes(Object.values(answer).filter((column) => ArrayBuffer.isView(column)));
    }
  }
});

test("a repeated merge keeps to each request's labels, range and limits", async () => {
  const { gateway, bucket } = newGateway({ isCached: false });
  const blocks = [ulid(1), ulid(2)];
  await putBlock(bucket, BLOCK, fixtures(4));
  const later = { tenant: "t", ulid: ulid(2) };
  await putBlock(bucket, later, fixtures(6, 300, 7_200_000), { maxTimeMs: 14_400_000 });
  const whole = { ...EVERYTHING, maxTimeMs: 14_400_000, matchers: UP, blocks };
  const requests = [
    whole,
    { ...whole, labelsWanted: ["__name__"] },
    { ...whole, minTimeMs: CHUNK_MS },
    { ...whole, maxTimeMs: 7_200_000 },
  ];
  const answers = async () => {
    const found = [];
    for (const one of requests) found.push(readSeriesSet((await gateway.select("t", one)).answer));
    return found;
  };
  const first = await answers();
  assert.equal(new Set(first.map((one) => JSON.stringify(one))).size, requests.length);
  for (let run = 0; run < 4; run++) assert.deepEqual(await answers(), first);
  const chunksMax = (await gateway.select("t", whole)).answer.chunkByteLengths.length - 1;
  await assert.rejects(gateway.select("t", { ...whole, limits: { ...whole.limits, chunksMax } }), {
    code: "max-chunks-per-query",
  });
});

test("limits hold for a cached selection", async () => {
  const { gateway, request } = await warmGateway();
  for (const [limit, code] of [
    ["seriesMax", "max-series-per-query"],
    ["chunksMax", "max-chunks-per-query"],
    ["chunkBytesMax", "max-chunks-bytes-per-query"],
  ] as const) {
    const limits = { ...request.limits, [limit]: 1 };
    await assert.rejects(gateway.select("t", { ...request, limits }), { code });
  }
});

test("chunks beyond the range are neither verified nor kept, although they are read", async () => {
  const { gateway, bucket } = newGateway({ isCached: false });
  await putBlock(bucket, BLOCK, fixtures(40));
  const everything = { ...EVERYTHING, matchers: UP, blocks: [BLOCK.ulid] };
  const request = { ...everything, minTimeMs: CHUNK_MS, maxTimeMs: CHUNK_MS + 1000 };
  const { answer: all } = await gateway.select("t", everything);
  const key = `t/${BLOCK.ulid}/chunks/000001`;
  const segment = Buffer.from((await bucket.get(key, 2 ** 20)) as Uint8Array);
  // The first chunk of a series in the middle.
  const chunk = all.chunkOffsets[10] as number;
  const offset = all.chunkByteOffsets[chunk] as number;
  const at = segment.indexOf(
    all.data.subarray(offset, offset + (all.chunkByteLengths[chunk] as number)),
  );
  segment.writeUInt8(segment.readUInt8(at) ^ 1, at);
  await bucket.put(key, new Uint8Array(segment));
  for (const source of ["bucket", "bucket", "cache"]) {
    const { answer, cost } = await gateway.select("t", request);
    const wantedBytes = answer.chunkByteLengths.reduce((sum, length) => sum + length, 0);
    assert.deepEqual([answer.chunkByteLengths.length, answer.data.length], [20, wantedBytes]);
    assert.ok(source === "cache" ? cost.bytes === 0 : cost.bytes > 2 * wantedBytes);
  }
  const { failures } = await gateway.select("t", everything);
  assert.match(failures[0]?.message ?? "", /the checksum of a chunk is wrong/);
  assert.ok(failures[0]?.message.includes(BLOCK.ulid));
});
