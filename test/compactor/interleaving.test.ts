/** Compactors that see different rings, a bucket that keeps some of their calls for hours, and ingesters that upload late. */
import assert from "node:assert/strict";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { SeededRandom } from "../../src/base/random.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { planBlocks, RAW } from "../../src/querier/sources/blocks/plan-blocks.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const SEEDS = 10;
const EVER = { minTimeMs: 0, maxTimeMs: Number.MAX_SAFE_INTEGER };

/** Raw samples that a query finds now, by the names of series. */
async function found(tenant: TestTenant): Promise<Map<string, number>> {
  const nowMs = tenant.clock.nowMs();
  const { index } = await buildBucketIndex(tenant.bucket, TENANT, undefined, { nowMs });
  const chosen = new Set(planBlocks(index, EVER, RAW).blocks.map(({ block }) => block.ulid));
  const metas = (await tenant.blocks({ withMarked: true })).filter(({ ulid }) => chosen.has(ulid));
  const samples = Object.entries(await tenant.samples(metas));
  return new Map(samples.map(([labels, times]) => [labels, times.size]));
}

for (const shards of [0, 2]) {
  test(`whatever the order of events, queries find every sample: ${shards} shards [slow]`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new SeededRandom(seed);
      const below = (count: number): number => random.uint32() % count;
      const tenant = new TestTenant();
      tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: shards };
      const compactors = [tenant.compactor(), tenant.compactor()];
      const expected = new Map<string, number>();
      let series = 0;
      const upload = async (): Promise<void> => {
        const fromMs = below(12) * 2 * HOUR_MS;
        const job = `${series++}`;
        const samples = [0, 1, 2].map((i): [number, number] => [START_MS + fromMs + i * 60_000, i]);
        const labels = { __name__: "up", job };
        await tenant.upload([{ labels, chunks: cutChunks(columnsOf(samples)) }], {
          fromMs,
          toMs: fromMs + 2 * HOUR_MS,
        });
        expected.set(`__name__=up,job=${job}`, 3);
      };
      for (let i = 0; i < 4; i++) await upload();
      await tenant.clock.advance(2 * DAY_MS);
      let isWatching = false;
      tenant.bucket.before = async () => {
        if (isWatching) return;
        for (let turns = below(8); turns > 0; turns--) await turn();
        if (below(40) === 0) await tenant.clock.advance(below(14) * HOUR_MS);
      };
      for (let round = 0; round < 5; round++) {
        const running = compactors.map((one) => (below(2) === 0 ? one.compact() : one.clean()));
        await Promise.all([...running, below(2) === 0 ? upload() : undefined]);
        isWatching = true;
        assert.deepEqual(await found(tenant), expected, `seed ${seed}, round ${round}`);
        isWatching = false;
        await tenant.clock.advance(below(20) * HOUR_MS);
      }
    }
  });
}
