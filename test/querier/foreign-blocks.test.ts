/** PromQL on blocks of other programs that were copied into the bucket and are not compacted yet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeHistogramChunk } from "../../src/kernel/host/histogram-chunks.ts";
import { blocksQueryable, HOUR_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { ask, frontendFixture } from "../query-frontend/frontend-fixture.ts";
import { flawedBlocks } from "../testkit/flawed-blocks.ts";
import { FOREIGN_ULID, type ForeignBlock, foreignFiles } from "../testkit/foreign-block.ts";
import { histogramStFixtures } from "../testkit/histogram-fixtures.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";

/** Where the histogram chunks begin. */
const FROM_MS = 1_700_000_000_000;

/** The series of each query's result at the end of the first hour. */
async function results(block: ForeignBlock, ...queries: string[]) {
  const tenant = new TestTenant();
  for (const [path, bytes] of foreignFiles(block)) {
    await tenant.bucket.put(`${TENANT}/${FOREIGN_ULID}/${path}`, bytes);
  }
  const samples = blocksQueryable(tenant);
  const source = Object.assign(new MemoryIngester(), { select: samples.select.bind(samples) });
  await using fixture = frontendFixture(source, { clock: tenant.clock, splitIntervalMs: HOUR_MS });
  const found: string[] = [];
  for (const query of queries) {
    const atMs = FROM_MS + HOUR_MS;
    const outcome = await ask(fixture.querier, { query, startMs: atMs, endMs: atMs, stepMs: 1000 });
    found.push(outcome.answer?.json ?? assert.fail(`${query}: ${outcome.failure}`));
  }
  return found;
}

test("a flawed block answers as one without flaws [slow]", async () => {
  const { blocks } = flawedBlocks(FROM_MS);
  const queries = [
    "count_over_time(m[2h])",
    'sum by (job) (sum_over_time(m{job=~"a|b"}[2h]))',
    "count(rate(m[2h]))",
  ];
  const expected = await results(blocks["index version 3"]!, ...queries);
  assert.equal(expected[0]?.match(/"120"/g)?.length, 3);
  assert.equal(expected[1]?.match(/"7260"/g)?.length, 2);
  for (const [flaw, block] of Object.entries(blocks)) {
    assert.deepEqual(await results(block, ...queries), expected, flaw);
  }
});

test("histograms with start times answer as those without [slow]", async () => {
  const blockOf = (hasStarts: boolean): ForeignBlock => ({
    series: histogramStFixtures().map(({ encoding, bytes, plain }, i) => {
      const { timestampsMs } = decodeHistogramChunk(encoding - 3, plain);
      const samples = Array.from(timestampsMs, (timeMs) => [Number(timeMs), 0] as const);
      const encoded = hasStarts ? { encoding, bytes } : { encoding: encoding - 3, bytes: plain };
      return { labels: [["n", String(10 + i)]], chunks: [{ samples, encoded }] };
    }),
  });
  const queries = ["count_over_time", "sum_over_time", "rate"].map(
    (name) => `${name}({n!=""}[2h])`,
  );
  const expected = await results(blockOf(false), ...queries);
  assert.match(expected[0]!, /"130"/);
  assert.match(expected[2]!, /"buckets"/);
  assert.deepEqual(await results(blockOf(true), ...queries), expected);
});
