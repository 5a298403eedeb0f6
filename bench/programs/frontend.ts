/**
 * A panel of 30 days through the query frontend, for the first time and again, with what is kept in memory and in a Redis, and what the
 * frontend adds to a small query; in this process.
 */
import assert from "node:assert/strict";
import { findProgram } from "../../e2e/harness/requirements.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import type { QueryService } from "../../src/query/service.ts";
import { newQueryStats, type QueryStats } from "../../src/query/stats.ts";
import type { IngesterReads } from "../../src/rpc/ingester.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../../test/compactor/fixture.ts";
import {
  type FrontendFixture,
  type FrontendFixtureOptions,
  frontendFixture,
  type Question,
} from "../../test/query-frontend/frontend-fixture.ts";
import { instance } from "../../test/ring/fixture.ts";
import { newGateway } from "../../test/store-gateway/gateway-fixture.ts";
import { encodedSeries } from "../../test/testkit/encoded-series.ts";
import { MemoryIngester } from "../../test/testkit/memory-ingester.ts";
import { MemoryQueryable, testSeries } from "../../test/testkit/memory-queryable.ts";
import { TestClock } from "../../test/testkit/test-clock.ts";
import type { FigureTable } from "../figure.ts";
import { MUNINN } from "../servers/kinds.ts";
import { TestRedis } from "../servers/redis.ts";
import { measureDashboard } from "./dashboard.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const DAYS = 30;
const INTERVAL_MS = 15_000;
const MINUTE_MS = 60_000;

const ROWS = {
  whole: {
    id: "frontend-whole",
    what: "Latency of a 30-day query without the frontend",
    unit: "ms",
  },
  cold: {
    id: "frontend-cold",
    what: "Latency of a 30-day query, split by day, cold cache",
    unit: "ms",
  },
  warm: {
    id: "frontend-warm",
    what: "Latency of a 30-day query, warm in-memory cache",
    unit: "ms",
  },
  share: {
    id: "frontend-warm-share",
    what: "Warm ÷ cold latency of a 30-day query, in-memory cache",
    unit: "×",
    budget: 0.02,
  },
  warmRedis: {
    id: "frontend-warm-redis",
    what: "Latency of a 30-day query, warm Redis cache",
    unit: "ms",
  },
  shareRedis: { id: "frontend-warm-redis-share", unit: "×", budget: 0.02 },
  added: { id: "frontend-added", unit: "ms" },
} as const;

export const frontend: BenchProgram = {
  name: "frontend",
  what: "a panel of 30 days through the query frontend, cold and warm; a dashboard that many have open",
  async run(context: BenchContext) {
    const { table, scale } = context;
    const tenant = await tenantWith(scaled(50, scale, 2));
    await inMemory(tenant, table);
    await inRedis(tenant, table);
    table.add(MUNINN.name, ROWS.added, await addedMs());
    await measureDashboard(context);
  },
};

async function inMemory(tenant: TestTenant, table: FigureTable): Promise<void> {
  const { clock } = tenant;
  await using fixture = await frontendOf(tenant);
  const month = monthUntil(clock.nowMs());
  await timed(fixture.querier, { ...month, startMs: month.endMs - DAY_MS });
  table.add(MUNINN.name, ROWS.whole, await timed(fixture.querier, month));
  const { coldMs, warmMs } = await coldAndWarm(fixture, month);
  table.add(MUNINN.name, ROWS.cold, coldMs);
  table.add(MUNINN.name, ROWS.warm, warmMs);
  table.add(MUNINN.name, ROWS.share, warmMs / coldMs);
}

async function inRedis(tenant: TestTenant, table: FigureTable): Promise<void> {
  if (findProgram("redis-server") === undefined) return;
  const { clock } = tenant;
  await using redis = await TestRedis.start();
  await using fixture = await frontendOf(tenant, { cache: redis.cache });
  const month = monthUntil(clock.nowMs());
  await timed(fixture.querier, { ...month, startMs: month.endMs - DAY_MS });
  const { coldMs, warmMs } = await coldAndWarm(fixture, month);
  table.add(MUNINN.name, ROWS.warmRedis, warmMs);
  table.add(MUNINN.name, ROWS.shareRedis, warmMs / coldMs);
}

/** Steps lie at full hours: others are not kept. */
function monthUntil(nowMs: number): Question {
  const endMs = Math.floor(nowMs / HOUR_MS) * HOUR_MS;
  const startMs = endMs - (DAYS - 1) * DAY_MS;
  return { query: "sum by (pod) (rate(m[1h]))", startMs, endMs, stepMs: HOUR_MS };
}

async function coldAndWarm(
  { frontend, results, clock }: FrontendFixture,
  month: Question,
): Promise<{ readonly coldMs: number; readonly warmMs: number }> {
  const coldMs = await timed(frontend, month);
  await results.written();
  await clock.advance(MINUTE_MS);
  const stats = newQueryStats();
  await timed(frontend, month, stats);
  assert.ok(stats.cachedSteps > 0.95 * stats.askedSteps, "the results cache is warm");
  return { coldMs, warmMs: median(await several(() => timed(frontend, month))) };
}

/** Of a dashboard's usual query, over what is in memory. */
async function addedMs(): Promise<number> {
  const clock = new TestClock(START_MS + 12 * HOUR_MS);
  const endMs = clock.nowMs();
  const values = Array.from({ length: 240 }, (_, i) => i);
  const series = testSeries({ __name__: "m" }, endMs - HOUR_MS, INTERVAL_MS, values);
  const ingester = new MemoryIngester({ [TENANT]: [series] });
  await using fixture = frontendFixture(ingester, { clock, splitIntervalMs: DAY_MS });
  const startMs = endMs - 15 * MINUTE_MS;
  const small = { query: "sum(rate(m[5m]))", startMs, endMs, stepMs: INTERVAL_MS };
  const ask = (service: QueryService) => several(() => timed(service, small));
  // The first round is there to be compiled.
  await ask(fixture.frontend);
  const direct = await ask(fixture.querier);
  return median(await ask(fixture.frontend)) - median(direct);
}

async function tenantWith(seriesCount: number): Promise<TestTenant> {
  const tenant = new TestTenant();
  for (let day = 0; day < DAYS; day++) {
    const range = { fromMs: day * DAY_MS, toMs: (day + 1) * DAY_MS };
    const series = Array.from({ length: seriesCount }, (_, number) => {
      const times = Float64Array.from(
        { length: DAY_MS / INTERVAL_MS },
        (__, i) => START_MS + range.fromMs + i * INTERVAL_MS,
      );
      const values = times.map((timeMs, i) => (timeMs - START_MS) / 1000 + ((i * 7919) % 101));
      return encodedSeries({ __name__: "m", pod: `pod-${number}` }, { times, values });
    });
    await tenant.clock.advance(DAY_MS);
    await tenant.upload(series, range);
  }
  return tenant;
}

/** Over the bucket, and an ingester that has nothing. */
async function frontendOf(
  { bucket, clock }: TestTenant,
  options: Pick<FrontendFixtureOptions, "cache"> = {},
): Promise<FrontendFixture> {
  const store = newGateway({ bucket, clock });
  const holder = instance("i", { registeredAtMs: clock.nowMs() });
  const samples = allSamples(
    { ingesterRetentionMs: HOUR_MS },
    {
      ...store,
      ingesters: new MemoryQueryable({}),
      ingesterRing: {
        view: {
          members: [{ instance: holder, isAlive: true }],
          losses: [],
          lastLossMs: 0,
          minSuccess: 1,
        },
      },
      gatewaysFor: onlyGateway(store.gateway),
    },
  );
  const reads: IngesterReads = {
    select: (tenant, request) => samples.select(tenant, request),
    labelNames: (tenant, request) => samples.labelNames(tenant, request),
    labelValues: (tenant, name, request) => samples.labelValues(tenant, name, request),
    series: (tenant, request) => samples.series(tenant, request),
    lateSamples: () => Promise.resolve({ knownSinceMs: 0, hours: [] }),
  };
  const fixture = frontendFixture(reads, { ...options, clock, splitIntervalMs: DAY_MS });
  // A result is cached only if the frontend has the index that the querier read.
  fixture.bucket.index = await store.indexes.get(TENANT);
  return fixture;
}

async function timed(
  service: QueryService,
  question: Question,
  stats?: QueryStats,
): Promise<number> {
  const request = { ...question, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
  const startMs = performance.now();
  const { body } = await service.query(TENANT, request, new AbortController().signal, stats);
  const tookMs = performance.now() - startMs;
  assert.ok(body.length > 1000);
  return tookMs;
}

async function several(run: () => Promise<number>): Promise<number[]> {
  const all: number[] = [];
  for (let time = 0; time < 201; time++) all.push(await run());
  return all;
}

function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[values.length >> 1] ?? Number.NaN;
}
