/** A querier over series in memory, and a frontend before it: whatever one answers, the other must. */
import { Registry } from "prom-client";
import type { TimeSlicer } from "../../src/base/time-slicer.ts";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import type { Cache } from "../../src/cache/cache.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { QuerierComponent } from "../../src/querier/component.ts";
import type { RemoteReader } from "../../src/querier/remote-read/remote-reader.ts";
import { RingStatistics } from "../../src/querier/sources/ingesters/ring-statistics.ts";
import { QueryEstimates } from "../../src/query/estimates.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import type { QueryRequest, QueryResult, QueryService } from "../../src/query/service.ts";
import { newQueryStats, type QueryStats } from "../../src/query/stats.ts";
import { InvalidationSource } from "../../src/query-frontend/cache/invalidation-state.ts";
import { ResultsCache } from "../../src/query-frontend/cache/results-cache.ts";
import { QueryFrontend } from "../../src/query-frontend/frontend.ts";
import { frontendCacheMetrics, shardingMetrics } from "../../src/query-frontend/metrics.ts";
import type { IngesterClient, IngesterReads } from "../../src/rpc/ingester.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { openReusedPool } from "../testkit/reused-pools.ts";
import { TestClock } from "../testkit/test-clock.ts";

export interface FrontendFixture extends AsyncDisposable {
  readonly clock: TestClock;
  readonly querier: QueryService;
  readonly reader: RemoteReader;
  readonly cache: Cache;
  /** Of the frontend. */
  readonly registry: Registry;
  readonly results: ResultsCache;
  readonly frontend: QueryFrontend;
  /** Another one with the same cache. `seriesPerShard`: its queries are sharded, too. */
  frontendWith(options: { splitIntervalMs: number; seriesPerShard?: number }): QueryFrontend;
  /** Before the querier: a query has a shard for so many series that it reads. */
  inShardsOf(seriesPerShard: number): QueryFrontend;
  /** What the bucket has, and when somebody deleted series there. */
  readonly bucket: { index: BucketIndex | undefined; deletedAtMs: number };
  setLimits(limits: Partial<Limits>): void;
}

export interface FrontendFixtureOptions {
  readonly clock: TestClock;
  readonly splitIntervalMs: number;
  /** Absent: in memory. */
  readonly cache?: Cache;
  readonly threads?: number;
  readonly slicer?: TimeSlicer;
  /** Whose index says how many series a query reads; absent: one without any. */
  readonly indexed?: IngesterClient;
}

export function frontendFixture(
  ingesters: IngesterReads,
  {
    clock,
    splitIntervalMs,
    cache = new MemoryCache({ sizeMaxBytes: 2 ** 28 }, clock),
    threads = 1,
    slicer,
    indexed = new MemoryIngester(),
  }: FrontendFixtureOptions,
): FrontendFixture {
  let own: Limits = { ...defaultConfig().limits, enabledPromqlExperimentalFunctions: ["all"] };
  const limits = { forTenant: () => own, version: 1 };
  const component = new QuerierComponent(
    { threads },
    {
      sources: [ingesters],
      limits,
      clock,
      slicer,
      registry: new Registry(),
      openPool: openReusedPool,
    },
  );
  const { querier, reader } = component;
  const results = new ResultsCache(cache);
  const registry = new Registry();
  const bucket: FrontendFixture["bucket"] = {
    index: { blocks: [], deletionMarks: [], updatedAtMs: 0 },
    deletedAtMs: 0,
  };
  const indexes = { getSoon: () => Promise.resolve(bucket.index) };
  const invalidation = new InvalidationSource({
    ingesters,
    indexes,
    deletions: { of: () => Promise.resolve({ version: String(bucket.deletedAtMs || "") }) },
    clock,
  });
  const view = viewOf(alive(instance("i-0")));
  const statistics = new RingStatistics({ view: () => view, clock }, () => indexed);
  const parts = {
    querier,
    shardingMetrics: shardingMetrics(new Registry()),
    queue: component.newQueue(),
    estimates: new QueryEstimates({ statistics, indexes, clock }),
    limits,
    clock,
    slicer,
    cache: { results, lists: cache, invalidation, metrics: frontendCacheMetrics(registry) },
  };
  const frontendWith: FrontendFixture["frontendWith"] = ({ splitIntervalMs, seriesPerShard }) =>
    new QueryFrontend(
      {
        ...QUERIER_DEFAULTS,
        splitIntervalMs,
        isSharding: seriesPerShard !== undefined,
        seriesPerShard: seriesPerShard ?? 0,
      },
      parts,
    );
  return {
    clock,
    querier,
    reader,
    cache,
    results,
    registry,
    frontend: frontendWith({ splitIntervalMs }),
    frontendWith,
    inShardsOf: (seriesPerShard) => frontendWith({ splitIntervalMs: 0, seriesPerShard }),
    bucket,
    setLimits: (change) => {
      own = { ...own, ...change };
    },
    [Symbol.asyncDispose]: () => component.close(),
  };
}

export type Question = Pick<QueryRequest, "query" | "startMs" | "endMs" | "stepMs">;

export interface Outcome {
  readonly answer?: Omit<QueryResult, "body"> & { readonly json: string };
  /** The code of what it failed with. */
  readonly failure?: string;
}

/** What a service says about a question, in a form that can be compared. */
export async function ask(
  service: Pick<QueryService, "query">,
  question: Question & Partial<QueryRequest>,
  stats: QueryStats = newQueryStats(),
): Promise<Outcome> {
  const request = { lookbackMs: undefined, timeoutMs: undefined, limit: 0, ...question };
  try {
    const answer = await service.query("t", request, new AbortController().signal, stats);
    const { body, infos } = answer;
    const warnings = [...new Set(answer.warnings.map(withoutValue))];
    return { answer: { json: new TextDecoder().decode(body), warnings, infos } };
  } catch (error) {
    const { code } = error as { readonly code?: string };
    if (code === undefined) throw error;
    return { failure: code };
  }
}

/** The data of generated queries are multiples of 1/8, of which sums are the same in any order. Of these queries they are not. */
export function hasInexactSums(query: string): boolean {
  return /\b(sum|avg)\b/.test(query) && /[/%]|irate|sqrt|smoothed|anchored|ts_of/.test(query);
}

/** For answers that were put together in another order. Whether 0 or -0 is the least is up to that, too. */
export function rounded({ answer, ...outcome }: Outcome, digits: number): object {
  const json = answer?.json.replaceAll(/"(-?\d[^"]*)"\]/g, (_, value) => {
    return `"${Number(Number(value).toPrecision(digits)) + 0}"]`;
  });
  return { ...outcome, answer: { ...answer, json } };
}

/** "quantile value should be between 0 and 1, got -7": the lowest of the query, and of pieces the lowest of each. */
function withoutValue(warning: string): string {
  return warning.replace(/, got \S+/, "");
}
