/** `auto` through the compactor, store-gateway, ingesters, querier and frontend. */

import assert from "node:assert/strict";
import { after, beforeEach, test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import type { QueryRequest } from "../../src/query/service.ts";
import { newQueryStats, resolutionTexts } from "../../src/query/stats.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { addLossyCopies } from "../compactor/lossy-copies.ts";
import { ask, frontendFixture } from "../query-frontend/frontend-fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { encodedSeries } from "../testkit/encoded-series.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

const DAYS = 4;
const SCRAPE_MS = 30_000;
const PER_DAY = DAY_MS / SCRAPE_MS;

const random = new SeededRandom(3);

function counter(increment: (scrape: number) => number): (scrape: number) => number {
  let total = 0;
  return (scrape) => (total = random.float() < 0.0003 ? 0 : total + increment(scrape));
}

const noisy = (): number => 5 + (random.uint32() % 11);
const SERIES = [
  [{ __name__: "requests_total", pod: "a" }, counter(noisy)],
  [{ __name__: "requests_total", pod: "b" }, counter(noisy)],
  [{ __name__: "requests_total", pod: "rare" }, counter(() => Number(random.float() < 0.02))],
  [{ __name__: "bursts_total" }, counter((scrape) => (scrape % 120 === 34 ? 1000 : 0))],
  [{ __name__: "idle_total" }, () => Number.NaN],
  [{ __name__: "signed_total", pod: "up" }, counter(noisy)],
  [{ __name__: "signed_total", pod: "down" }, (scrape: number) => -19 - (scrape % 2)],
] as const;

const tenant = new TestTenant();
tenant.afterCompaction = addLossyCopies;
for (let day = 0; day < DAYS; day++) {
  const scrapes = Float64Array.from({ length: PER_DAY }, (_, i) => day * PER_DAY + i);
  const times = scrapes.map((scrape) => START_MS + scrape * SCRAPE_MS);
  const series = SERIES.map(([labels, value]) =>
    encodedSeries(labels, { times, values: scrapes.map(value) }),
  );
  await tenant.upload(series, { fromMs: day * DAY_MS, toMs: (day + 1) * DAY_MS });
}
await tenant.compactUntil(DAYS);

const { bucket, clock } = tenant;
const store = newGateway({ bucket, clock });
let edit = (block: IndexedBlock): IndexedBlock[] => [block];
const index = async (): Promise<BucketIndex> => {
  const whole = await store.indexes.get(TENANT);
  return { ...whole, blocks: whole.blocks.flatMap((block) => edit(block)) };
};
const samples = allSamples(
  { ingesterRetentionMs: HOUR_MS },
  {
    ...store,
    ingesters: new MemoryQueryable({}),
    ingesterRing: { view: { members: [], losses: [], lastLossMs: 0, minSuccess: 1 } },
    indexes: { get: index, getSoon: index, reload: index },
    gatewaysFor: onlyGateway(store.gateway),
  },
);
const fixture = frontendFixture(
  Object.assign(new MemoryIngester(), { select: samples.select.bind(samples) }),
  { clock, splitIntervalMs: DAY_MS },
);
after(() => fixture[Symbol.asyncDispose]());
beforeEach(() => {
  edit = (block) => [block];
});

const GRAPH = { startMs: START_MS + DAY_MS, endMs: START_MS + 3.5 * DAY_MS, stepMs: 12 * HOUR_MS };
const STEADY = 'rate(requests_total{pod!="rare"}[12h1m])';
const BURSTY = "rate(bursts_total[12h43m])";

/** Compares `auto` with raw data, and gives the resolutions that answered. */
async function resolutionsOf(
  query: string,
  request: Partial<QueryRequest> = {},
  service = fixture.querier,
): Promise<string> {
  const question = { query, ...GRAPH, ...request };
  const stats = newQueryStats();
  const { answer: auto, failure } = await ask(service, question, stats);
  const { answer: raw } = await ask(fixture.querier, { ...question, resolutionMaxMs: 0 });
  assert.ok(auto !== undefined && raw !== undefined && raw.json.includes("metric"), failure);
  assert.deepEqual([auto.warnings, auto.infos], [raw.warnings, raw.infos]);
  assert.equal(auto.json, raw.json, query);
  return resolutionTexts(stats).join();
}

test("auto reads samples where they are left, also after an explicit resolution was cached [slow]", async () => {
  // Results from blocks that the frontend does not know are not cached.
  fixture.bucket.index = await index();
  const frontend = fixture.frontendWith({ splitIntervalMs: DAY_MS });
  for (const query of [STEADY, BURSTY]) {
    await ask(frontend, { query, ...GRAPH, resolutionMaxMs: HOUR_MS });
    await fixture.results.written();
    assert.equal(await resolutionsOf(query, {}, frontend), "raw");
    await fixture.results.written();
    assert.equal(await resolutionsOf(query, {}, frontend), "", "from the cache");
  }
});

test("results are annotated where raw data has expired, and only there [slow]", async () => {
  edit = (block) => (block.resolutionMs === 0 && block.minTimeMs === START_MS ? [] : [block]);
  for (const query of [STEADY, BURSTY, "requests_total"]) {
    const { answer } = await ask(fixture.querier, { query, ...GRAPH });
    assert.match(answer?.infos.join() ?? "", /approximate/, query);
    const later = await ask(fixture.querier, { query, ...GRAPH, startMs: START_MS + 2 * DAY_MS });
    assert.deepEqual(later.answer?.infos, []);
  }
});

test("a backfill into a day whose raw data has expired neither hides that day nor is hidden [slow]", async () => {
  const times = Float64Array.from({ length: PER_DAY }, (_, i) => START_MS + i * SCRAPE_MS);
  const series = [{ __name__: "backfilled_total" }, SERIES[6][0]].map((labels) =>
    encodedSeries(labels, { times, values: times.map(() => -19) }),
  );
  const expired = new Set((await index()).blocks.map(({ ulid }) => ulid));
  await clock.advance(HOUR_MS);
  await tenant.upload(series, { fromMs: 0, toMs: DAY_MS });
  await bucket.delete(`${TENANT}/bucket-index.json.gz`);
  await store.indexes.reload(TENANT);
  // As the compactor leaves it: nothing but its sources tells it from the day's own raw block.
  const merged = { source: "compactor-uploads", compactionLevel: 9 };
  edit = (block) => {
    if (block.resolutionMs > 0) return [block];
    return expired.has(block.ulid) ? [] : [{ ...block, ...merged }];
  };
  const noon = { ...GRAPH, startMs: START_MS + 12 * HOUR_MS, endMs: START_MS + 12 * HOUR_MS };
  for (const request of [{}, { resolutionMaxMs: 0 }, { resolutionMaxMs: HOUR_MS }]) {
    for (const selector of ["backfilled_total", "bursts_total", 'signed_total{pod="down"}']) {
      const query = `count_over_time(${selector}[6h])`;
      const { answer } = await ask(fixture.querier, { query, ...noon, ...request });
      // A sample on the edge of a window may count for either side.
      assert.match(answer?.json ?? "", /"(719|720|721)"/, query);
      assert.equal(/approximate/.test(answer?.infos.join() ?? ""), selector !== "backfilled_total");
    }
  }
});

test("a raw block wins the windows of a copy that is read beside it, wherever the query starts and ends [slow]", async () => {
  const { blocks } = await index();
  const unrelated = blocks.filter(({ resolutionMs }) => resolutionMs === 0).map(({ ulid }) => ulid);
  const startMs = START_MS + DAY_MS + 67 * 60_000;
  for (const resolutionMs of [300_000, HOUR_MS]) {
    for (const query of ["requests_total", "count_over_time(requests_total[7m])"]) {
      for (const endMs of [startMs, startMs + 2 * HOUR_MS]) {
        const question = { query, startMs, endMs, stepMs: HOUR_MS, resolutionMaxMs: 0 };
        edit = (block) => [block];
        const { answer: raw } = await ask(fixture.querier, question);
        edit = (block) => {
          const { copyOf: _, ...copy } = block;
          if (block.resolutionMs === 0) return [block];
          return block.resolutionMs === resolutionMs ? [{ ...copy, unrelated }] : [];
        };
        const stats = newQueryStats();
        const { answer } = await ask(fixture.querier, question, stats);
        assert.equal(resolutionTexts(stats).length, 2);
        assert.ok(raw?.json.includes("metric"));
        assert.equal(answer?.json, raw?.json, query);
      }
    }
  }
});

test("the choice of a replica does not depend on the query's range where raw data has expired [slow]", async () => {
  edit = (block) => (block.resolutionMs === HOUR_MS ? [block] : []);
  const atMs = START_MS + DAY_MS + 210 * 60_000;
  const valueAt = async (query: string, marginMs: number): Promise<unknown> => {
    const range = { startMs: atMs - marginMs, endMs: atMs + marginMs, stepMs: HOUR_MS };
    const { answer } = await ask(fixture.querier, { query, ...range, replicaLabels: ["pod"] });
    return answer?.json.match(new RegExp(`\\[${atMs / 1000},"(.*?)"`))?.[1];
  };
  for (const name of ["min_over_time", "max_over_time", "sum_over_time", "irate"]) {
    const query = `${name}(requests_total[3m])`;
    const inside = await valueAt(query, 6 * HOUR_MS);
    assert.ok(inside !== undefined, query);
    assert.equal(await valueAt(query, 0), inside, query);
  }
});
