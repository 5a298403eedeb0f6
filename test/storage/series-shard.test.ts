import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import * as fc from "fast-check";
import { finish } from "../../src/base/work.ts";
import type { Labels } from "../../src/model/labels.ts";
import { xxhash64 } from "../../src/promql/engine/xxhash64.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { haveCommonSeries, onlyShard, type SeriesShard } from "../../src/storage/series-shard.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { blockOf, NO_LIMITS, recordOf } from "../tsdb/block/fixtures.ts";
import { headOf, type PlainSeries, seriesLists } from "../tsdb/head/head-index-fixture.ts";

const ALL_TIME = { minTimeMs: 0, maxTimeMs: 10_000 };

const shards = fc
  .tuple(fc.constantFrom(1, 2, 8, 256), fc.nat())
  .map(([count, number]): SeriesShard => ({ index: number % count, count }));

function hashOf(labels: Labels): bigint {
  const texts = labels.flatMap(({ name, value }) => [name, value]);
  return xxhash64(Buffer.concat(texts.flatMap((text) => [Buffer.from(text), Buffer.of(0xff)])));
}

function textOf(labels: Labels): string {
  return labels.map(({ name, value }) => `${name}=${value}`).join(",");
}

function namesOf(set: EncodedSeriesSet): string[] {
  return Object.keys(readSeriesSet(set)).sort();
}

test("heads, blocks and whatever is filtered afterwards have the same series of a shard [slow]", async () => {
  await fc.assert(
    fc.property(seriesLists, shards, async (list, shard) => {
      const expected = list
        .filter(({ labels }) => hashOf(labels) % BigInt(shard.count) === BigInt(shard.index))
        .map(({ labels }) => textOf(labels))
        .sort();
      const block = await blockOf(list.map(fixtureOf));
      const request = { matchers: [], ...ALL_TIME, limits: NO_LIMITS };
      assert.deepEqual(namesOf(await block.select({ ...request, shard })), expected, "block");
      assert.deepEqual(
        namesOf(finish(onlyShard(await block.select(request), shard))),
        expected,
        "after",
      );
      const head = headOf(list);
      const refs = Uint32Array.from(list.keys());
      for (const time of ["first", "again"]) {
        const found = head.reader.collect(refs, { ...ALL_TIME, ...NO_LIMITS, shard });
        assert.ok(typeof found !== "string");
        assert.deepEqual(namesOf(found), expected, `head, ${time}`);
      }
    }),
  );
});

test("shards of different counts have series in common or not", async () => {
  const shard = fc
    .tuple(fc.integer({ min: 1, max: 12 }), fc.nat())
    .map(([count, number]) => ({ index: number % count, count }));
  await fc.assert(
    fc.property(shard, shard, (one, other) => {
      const hashes = Array.from({ length: one.count * other.count }, (_, hash) => hash);
      const isOf = ({ index, count }: SeriesShard, hash: number) => hash % count === index;
      const hasOne = hashes.some((hash) => isOf(one, hash) && isOf(other, hash));
      assert.equal(haveCommonSeries(one, other), hasOne);
    }),
  );
});

function fixtureOf({ labels, timeMs }: PlainSeries) {
  return { labels: recordOf(labels), chunks: cutChunks(columnsOf([[timeMs, timeMs / 2]])) };
}
