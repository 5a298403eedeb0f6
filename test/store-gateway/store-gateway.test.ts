import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { blockDirectory, blockFile } from "../../src/blocks/layout.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { labelSetsOf } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { DIRECTORY, EVERYTHING, fixtures, newGateway, UP } from "./gateway-fixture.ts";

const FIRST = { tenant: "t", ulid: ulid(1) };
const SECOND = { tenant: "t", ulid: ulid(2) };
const LABELS = { matcherSets: [UP], minTimeMs: 0, maxTimeMs: 7_200_000, limit: 0 };

test("series of several blocks are one answer, whatever lies in the caches [slow]", async () => {
  for (const isCached of [false, true]) {
    const { gateway, bucket } = newGateway({ isCached });
    const all = fixtures(40);
    await putBlock(bucket, FIRST, all.slice(0, 30));
    await putBlock(bucket, SECOND, all.slice(20), { isPlain: true, segmentBytesMax: 20_000 });
    const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid, SECOND.ulid] };
    const expected = readSeriesSet(seriesSet(all.filter((_, i) => i % 2 === 0)));
    for (let round = 0; round < 2; round++) {
      const { answer, blocks, failures } = await gateway.select("t", request);
      assert.deepEqual([blocks, failures], [request.blocks, []]);
      assert.deepEqual(readSeriesSet(answer), expected);
    }
  }
});

test("names, values and label sets", async () => {
  const { gateway, bucket } = newGateway();
  await putBlock(bucket, FIRST, fixtures(3));
  await putBlock(bucket, SECOND, fixtures(5));
  const request = { ...LABELS, blocks: [FIRST.ulid, SECOND.ulid] };
  assert.deepEqual((await gateway.labelNames("t", request)).answer, ["__name__", "pod"]);
  const values = await gateway.labelValues("t", "pod", request);
  assert.deepEqual(values.answer, ["pod-0", "pod-2", "pod-4"]);
  const series = await gateway.series("t", { ...request, seriesMax: 0 });
  assert.equal(series.answer.seriesCount, 3);
});

test("what a query takes from the bucket is counted, and the second time it is nothing [slow]", async () => {
  const { gateway, bucket, calls } = newGateway();
  await putBlock(bucket, FIRST, fixtures(100));
  calls.length = 0;
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  const cold = await gateway.select("t", request);
  assert.equal(cold.cost.requests, calls.length);
  assert.ok(cold.cost.requests <= 7, `${cold.cost.requests} requests`);
  const warm = await gateway.select("t", request);
  assert.deepEqual(warm.cost, { requests: 0, bytes: 0 });
  assert.deepEqual(readSeriesSet(warm.answer), readSeriesSet(cold.answer));
});

test("queries at the same time share what they read [slow]", async () => {
  const { gateway, bucket, calls } = newGateway();
  await putBlock(bucket, FIRST, fixtures(100));
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  await gateway.select("t", request);
  const alone = calls.filter(({ operation }) => operation === "getRange").length;
  const other = newGateway({ bucket });
  await Promise.all(Array.from({ length: 5 }, () => other.gateway.select("t", request)));
  const together = other.calls.filter(({ operation }) => operation === "getRange").length;
  assert.equal(together, alone);
});

test("a block that is not there is not in the answer, and leaves nothing behind", async () => {
  const { gateway, bucket, files } = newGateway({ isCached: false });
  await putBlock(bucket, FIRST, fixtures(4));
  const request = { ...EVERYTHING, matchers: UP };
  const wanted = [FIRST.ulid, ulid(9), "../../etc"];
  const found = await gateway.select("t", { ...request, blocks: wanted });
  assert.deepEqual([found.blocks, found.failures], [[FIRST.ulid], []]);
  // Another tenant has no way to it.
  const other = await gateway.select("t2", { ...request, blocks: [FIRST.ulid] });
  assert.deepEqual([other.blocks, other.answer.seriesCount], [[], 0]);
  // Deleted while its header is here.
  const left = [];
  for await (const { key } of bucket.list(`${blockDirectory("t", FIRST.ulid)}/`)) left.push(key);
  for (const key of left) await bucket.delete(key);
  const cold = { ...request, matchers: [], blocks: [FIRST.ulid] };
  assert.deepEqual((await gateway.select("t", cold)).blocks, []);
  assert.deepEqual(await files.list(`${DIRECTORY}/t`), []);
});

test("external labels are labels of each series", async () => {
  const { gateway, bucket } = newGateway();
  const externalLabels = {
    cluster: "eu",
    pod: "outer",
    zone: "a",
    __compactor_shard_id__: "1_of_2",
  };
  await putBlock(bucket, FIRST, fixtures(2), { externalLabels });
  const blocks = [FIRST.ulid];
  const select = async (name: string, value: string) => {
    const matchers = [...UP, { type: "=" as const, name, value }];
    const { answer } = await gateway.select("t", { ...EVERYTHING, matchers, blocks });
    return Object.keys(readSeriesSet(answer));
  };
  const all = ["__name__=up,cluster=eu,pod=pod-0,zone=a"];
  assert.deepEqual(await select("cluster", "eu"), all);
  assert.deepEqual(await select("pod", "pod-0"), all);
  assert.deepEqual(await select("pod", "outer"), []);
  assert.deepEqual((await gateway.labelValues("t", "pod", { ...LABELS, blocks })).answer, [
    "pod-0",
  ]);
  assert.deepEqual(await select("cluster", "us"), []);
  const names = await gateway.labelNames("t", { ...LABELS, blocks });
  assert.deepEqual(names.answer, ["__name__", "cluster", "pod", "zone"]);
  const values = await gateway.labelValues("t", "zone", { ...LABELS, blocks });
  assert.deepEqual(values.answer, ["a"]);
  const series = await gateway.series("t", { ...LABELS, blocks, seriesMax: 0 });
  assert.deepEqual(
    labelSetsOf(series.answer).map((labels) => labels.map(({ value }) => value).join()),
    ["up,eu,pod-0,a"],
  );
});

test("limits hold for each block and for all together [slow]", async () => {
  const { gateway, bucket } = newGateway();
  await putBlock(bucket, FIRST, fixtures(20));
  await putBlock(bucket, SECOND, fixtures(20), { minTimeMs: 1 });
  const limits = { seriesMax: 9, chunksMax: 0, chunkBytesMax: 0 };
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid, SECOND.ulid] };
  await assert.rejects(gateway.select("t", { ...request, limits }), {
    code: "max-series-per-query",
  });
});

test("a flipped bit anywhere in a block: a failure that names the block, or the right answer; the other block is served [slow]", async () => {
  const all = fixtures(12, 30);
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid, SECOND.ulid] };
  const pristine = new MemoryBucket();
  await putBlock(pristine, FIRST, all);
  const both = readSeriesSet(seriesSet(all.filter((_, i) => i % 2 === 0)));
  const one = { "__name__=up,pod=other": both["__name__=up,pod=pod-0"] };
  const other = [{ ...all[0]!, labels: { __name__: "up", pod: "other" } }];
  const damage = fc.record({
    file: fc.constantFrom("meta.json", "index", "chunks/000001"),
    place: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
    bit: fc.nat({ max: 7 }),
  });
  await fc.assert(
    fc.property(damage, async ({ file, place, bit }) => {
      const { gateway, bucket } = newGateway();
      await putBlock(bucket, SECOND, other);
      for (const path of ["meta.json", "index", "chunks/000001"]) {
        const key = blockFile("t", FIRST.ulid, path);
        const bytes = (await pristine.get(key, 1 << 24)) as Uint8Array;
        const at = Math.floor(place * bytes.length);
        if (path === file) bytes[at] = (bytes[at] as number) ^ (1 << bit);
        await bucket.put(key, bytes);
      }
      const found = await gateway.select("t", request);
      const read = readSeriesSet(found.answer);
      if (found.blocks.length === 2) {
        assert.deepEqual(read, { ...both, ...one });
      } else {
        assert.deepEqual([found.blocks, read], [[SECOND.ulid], one]);
        // A meta.json may now name a file that is not there.
        if (file === "meta.json" && found.failures.length === 0) return;
        assert.equal(found.failures[0]?.block, FIRST.ulid);
        assert.match(found.failures[0]?.message ?? "", new RegExp(`${FIRST.ulid}/.* at byte `));
      }
    }),
    { numRuns: 300 },
  );
});

test("a flipped bit anywhere in a header on this disk changes no answer [slow]", async () => {
  const bucket = new MemoryBucket();
  await putBlock(bucket, FIRST, fixtures(12, 30));
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  const disk = newGateway({ bucket });
  const expected = readSeriesSet((await disk.gateway.select("t", request)).answer);
  const path = `${DIRECTORY}/t/${FIRST.ulid}`;
  const pristine = await disk.files.readFile(path);
  const place = fc.record({ at: fc.nat({ max: pristine.length - 1 }), bit: fc.nat({ max: 7 }) });
  await fc.assert(
    fc.property(place, async ({ at, bit }) => {
      const { gateway, files } = newGateway({ bucket });
      const bytes = pristine.slice();
      bytes[at] = (bytes[at] as number) ^ (1 << bit);
      await files.makeDirectory(`${DIRECTORY}/t`);
      await files.writeFileAtomic(path, bytes);
      const { answer, blocks } = await gateway.select("t", request);
      assert.deepEqual([blocks, readSeriesSet(answer)], [request.blocks, expected]);
    }),
  );
});

test("damage that came about on the way is not kept", async () => {
  const { gateway, bucket } = newGateway();
  await putBlock(bucket, FIRST, fixtures(10));
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  const getRange = bucket.getRange.bind(bucket);
  let isDamaging = true;
  bucket.getRange = async (key, ...rest) => {
    const bytes = await getRange(key, ...rest);
    if (key.includes("chunks/") && isDamaging && bytes !== undefined) bytes[100]! ^= 1;
    isDamaging &&= !key.includes("chunks/");
    return bytes;
  };
  for (let round = 0; round < 2; round++) {
    assert.deepEqual((await gateway.select("t", request)).failures, []);
  }
});

test("a damaged header on this disk is fetched again, one in the bucket is left alone for a while", async () => {
  const { gateway, bucket, files, calls } = newGateway();
  await putBlock(bucket, FIRST, fixtures(10));
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  await files.makeDirectory(`${DIRECTORY}/t`);
  await files.writeFileAtomic(`${DIRECTORY}/t/${FIRST.ulid}`, new Uint8Array(100));
  assert.deepEqual((await gateway.select("t", request)).blocks, [FIRST.ulid]);
  await putBlock(bucket, SECOND, fixtures(10));
  await bucket.put(blockFile("t", SECOND.ulid, "index"), new Uint8Array(1000));
  const damaged = { ...request, blocks: [SECOND.ulid] };
  assert.equal((await gateway.select("t", damaged)).failures.length, 1);
  calls.length = 0;
  assert.equal((await gateway.select("t", damaged)).failures.length, 1);
  assert.equal(calls.length, 0);
});

test("a header that is corrupted while it is open is fetched again", async () => {
  const { gateway, bucket, files } = newGateway({ isCached: false });
  await putBlock(bucket, FIRST, fixtures(10));
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  const before = await gateway.select("t", request);
  const path = `${DIRECTORY}/t/${FIRST.ulid}`;
  const intact = Buffer.from(await files.readFile(path));
  files.corrupt(path, intact.indexOf("__name__"), 1);
  for (const after of await Promise.all([1, 2].map(() => gateway.select("t", request)))) {
    assert.deepEqual([after.failures, after.blocks], [[], before.blocks]);
  }
  assert.deepEqual(Buffer.from(await files.readFile(path)), intact);
});

test("a bucket that is down is an error, not an answer without its blocks", async () => {
  const { gateway, bucket } = newGateway();
  await putBlock(bucket, FIRST, fixtures(10));
  bucket.before = () => {
    throw new Error("down");
  };
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  await assert.rejects(gateway.select("t", request), /down/);
});

test("a request waits for its turn, but not for long, and not behind another tenant", async () => {
  const { gateway, bucket, clock } = newGateway({ concurrentMax: 1 });
  await putBlock(bucket, FIRST, fixtures(2));
  const { promise, resolve } = Promise.withResolvers<void>();
  bucket.before = () => promise;
  const request = { ...EVERYTHING, matchers: UP, blocks: [FIRST.ulid] };
  const first = gateway.select("t", request);
  const second = assert.rejects(gateway.select("t", request), { code: "store-gateway-overloaded" });
  const other = gateway.select("other", request);
  await clock.advance(5_000);
  await second;
  resolve();
  assert.deepEqual((await other).failures, []);
  assert.deepEqual((await first).blocks, [FIRST.ulid]);
});
