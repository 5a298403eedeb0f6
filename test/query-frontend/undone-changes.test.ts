/** A querier can see a change before the frontend. What it returned then must not be served once the change is undone. */
import assert from "node:assert/strict";
import test from "node:test";
import { Registry } from "prom-client";
import { readBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import type { Limits } from "../../src/model/limits.ts";
import type { QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { blockFacts } from "../../src/query-frontend/cache/block-facts.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { compactAndClean, uploadHours } from "../compactor/small-day.ts";
import { settle } from "../compactor/stored-data.ts";
import { indexed } from "../querier/blocks/fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { applyAction } from "../testkit/marks.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const RETENTIONS: Record<string, Partial<Limits>> = {
  blocks: { compactorBlocksRetentionPeriodMs: DAY_MS },
  series: { compactorSeriesRetention: [{ selector: "up", periodMs: DAY_MS }] },
};

for (const [kind, wrong] of Object.entries(RETENTIONS)) {
  test(`a restore invalidates results in a frontend that never saw the mark: ${kind}`, async () => {
    const tenant = new TestTenant();
    const { bucket, clock, limits } = tenant;
    const block = await uploadHours(tenant);
    await clock.advance(3 * DAY_MS);
    const facts = async (): Promise<string[]> => {
      const deps = { bucket, clock, logger: SILENT, registry: new Registry() };
      const index = await new BucketIndexes(BUCKET_INDEXES_DEFAULTS, deps).get(TENANT);
      return blockFacts(index).facts.map(({ text }) => text);
    };
    await compactAndClean(tenant);
    const seen = [await facts()];
    for (const time of ["first", "second"]) {
      for (const next of [{ ...limits, ...wrong }, limits]) {
        tenant.limits = next;
        await clock.advance(60_000);
        await compactAndClean(tenant);
      }
      const restored = await facts();
      assert.deepEqual(
        restored.map((text) => text.split(" ")[0]),
        [block],
      );
      for (const before of seen) assert.notDeepEqual(restored, before, time);
      seen.push(restored);
    }
    await clock.advance(2 * HOUR_MS);
    assert.deepEqual(await facts(), seen.at(-1), "from a listing");
    await compactAndClean(tenant);
    assert.deepEqual(await facts(), seen.at(-1), "after another cleanup");
  });
}

test("a result from a block that the frontend does not know yet is not cached", async (t) => {
  const clock = new TestClock(10 * DAY_MS);
  await using fixture = frontendFixture(new MemoryIngester(), { clock, splitIntervalMs: DAY_MS });
  const query = fixture.querier.query.bind(fixture.querier);
  const fromBlock: QueryService["query"] = (tenant, request, signal, stats) => {
    stats?.blocks.add(ulid(1));
    return query(tenant, request, signal, stats);
  };
  t.mock.method(fixture.querier, "query", fromBlock);
  const question = { query: "m", startMs: 3 * HOUR_MS, endMs: 4 * HOUR_MS, stepMs: 60_000 };
  const cachedSteps = async (): Promise<number> => {
    const stats = newQueryStats();
    await ask(fixture.frontend, question, stats);
    await fixture.results.written();
    return stats.cachedSteps;
  };
  assert.deepEqual([await cachedSteps(), await cachedSteps()], [0, 0]);
  const blocks = [indexed(ulid(1), 0, DAY_MS)];
  fixture.bucket.index = { blocks, deletionMarks: [], updatedAtMs: 0 };
  assert.deepEqual([await cachedSteps(), await cachedSteps()], [0, 61]);
});

test("the index remembers a block that came and went", async () => {
  const tenant = new TestTenant();
  const ulid = await uploadHours(tenant);
  const markedMs = tenant.clock.nowMs();
  const mark = { kind: "mark", ulid, cause: { reason: "request" }, evidence: "" } as const;
  await applyAction(tenant.bucket, TENANT, markedMs, mark);
  await settle(tenant);
  const index = await readBucketIndex(tenant.bucket, TENANT);
  assert.deepEqual([index?.blocks, index?.lastRemovalMs], [[], markedMs]);
});
