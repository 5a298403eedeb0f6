import type { FastifyInstance } from "fastify";
import { ActiveQueries } from "../../src/api/active-queries.ts";
import type { QueryOverview } from "../../src/api/api-server.ts";
import { queryApiMetrics } from "../../src/api/metrics.ts";
import { QueryHistory } from "../../src/api/query-history.ts";
import { type QueryRouteDependencies, registerQueryRoutes } from "../../src/api/routes.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { readersHook } from "../../src/http/any-tenant.ts";
import type { Limits } from "../../src/model/limits.ts";
import { QuerierComponent, type QuerierComponentOptions } from "../../src/querier/component.ts";
import { RingStatistics } from "../../src/querier/sources/ingesters/ring-statistics.ts";
import { QUERIER_DEFAULTS, type QuerierOptions } from "../../src/query/options.ts";
import type { TenantStatistics } from "../../src/query/tenant-statistics.ts";
import { federatedLimits } from "../../src/query/tenants.ts";
import { frontendCacheMetrics } from "../../src/query-frontend/metrics.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { type HttpFixture, newHttpFixture } from "../http/http-fixture.ts";
import { viewOf } from "../ring/fixture.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { openReusedPool } from "../testkit/reused-pools.ts";
import { TestClock } from "../testkit/test-clock.ts";

export const STAND_IN = new URL("../testkit/query-worker.ts", import.meta.url);

export const WITHOUT_INGESTERS = new RingStatistics(
  { view: () => viewOf([]), clock: new TestClock() },
  () => new MemoryIngester(),
);

/** A tenant without blocks. */
export const NO_BLOCKS = { getSoon: () => Promise.resolve(undefined) };

export function newOverview(clock: TestClock): QueryOverview {
  return {
    active: new ActiveQueries({ clock, random: new SeededRandom(1) }),
    history: new QueryHistory(),
  };
}

export interface QueryFixture extends HttpFixture, AsyncDisposable {
  readonly app: FastifyInstance;
  readonly component: QuerierComponent;
  readonly overview: QueryOverview;
  /** Path below /prometheus/api/v1/ of tenant "t". */
  get(path: string, tenant?: string): Promise<Answer>;
  post(path: string, form: string): Promise<Answer>;
  setLimits(limits: Partial<Limits>, tenant?: string): void;
}

export interface Answer {
  readonly status: number;
  readonly body: {
    readonly status: string;
    // oxlint-disable-next-line typescript/no-explicit-any -- tests look into whatever came
    readonly data?: any;
    readonly errorType?: string;
    readonly error?: string;
    readonly warnings?: string[];
    readonly infos?: string[];
  };
  readonly headers: Readonly<Record<string, unknown>>;
}

/** Below /prometheus, for up to three tenants at once. */
export function serveQueryApi(
  http: HttpFixture,
  parts: Pick<QueryRouteDependencies, "querier" | "reader" | "limits"> &
    Partial<QueryRouteDependencies>,
  options: Partial<QuerierOptions> = {},
): void {
  const dependencies = {
    ...http,
    overview: newOverview(http.clock),
    indexes: NO_BLOCKS,
    statistics: WITHOUT_INGESTERS,
    exemplarsAndMetadata: {
      exemplars: async () => ({ items: [], warnings: [] }),
      metadata: async () => ({ items: [], warnings: [] }),
    },
    rules: {
      alertmanagers: async () => ({ urls: [], warnings: [] }),
      groups: async () => ({ groups: [], warnings: [] }),
    },
    recorder: { record: () => undefined, known: () => Promise.reject(new Error("no recorder")) },
    metrics: queryApiMetrics(http.registry),
    onRequest: [
      readersHook({
        multitenancyEnabled: true,
        noAuthTenant: "",
        tenantsMax: 3,
        storedTenants: async () => [],
      }),
    ],
    ...parts,
  };
  const prometheusPrefix = "/prometheus";
  http.server.routes((app) =>
    registerQueryRoutes(app, { ...QUERIER_DEFAULTS, ...options, prometheusPrefix }, dependencies),
  );
}

/** The query API over HTTP (injected), on a virtual clock, with real worker threads. */
export function queryFixture(
  sources: readonly Queryable[],
  options: QuerierComponentOptions = {},
  statistics: TenantStatistics = WITHOUT_INGESTERS,
): QueryFixture {
  const http = newHttpFixture();
  let limits: Limits = defaultConfig().limits;
  const own = new Map<string, Limits>();
  const source = { forTenant: (tenant: string) => own.get(tenant) ?? limits, version: 1 };
  const overview = newOverview(http.clock);
  const component = new QuerierComponent(
    { threads: 1, ...options },
    { ...http, sources, limits: source, openPool: options.workerFile ? undefined : openReusedPool },
  );
  const { querier, reader } = component;
  const recent = {
    cache: new MemoryCache({ sizeMaxBytes: 2 ** 24 }, http.clock),
    metrics: frontendCacheMetrics(http.registry),
  };
  const parts = { querier, reader, limits: federatedLimits(source), overview, statistics, recent };
  serveQueryApi(http, parts, options);
  const { app } = http.server;
  const headers = { "x-scope-orgid": "t" };
  const answer = (response: { statusCode: number; body: string; headers: object }): Answer => ({
    status: response.statusCode,
    body: JSON.parse(response.body) as Answer["body"],
    headers: { ...response.headers },
  });
  const url = (path: string): string => `/prometheus/api/v1/${path}`;
  return {
    ...http,
    app,
    component,
    overview,
    get: async (path, tenant = "t") =>
      answer(
        await app.inject({ method: "GET", url: url(path), headers: { "x-scope-orgid": tenant } }),
      ),
    post: async (path, form) => {
      const type = { "content-type": "application/x-www-form-urlencoded" };
      const request = { method: "POST", url: url(path), payload: form } as const;
      return answer(await app.inject({ ...request, headers: { ...headers, ...type } }));
    },
    setLimits: (change, tenant) => {
      if (tenant === undefined) limits = { ...limits, ...change };
      else own.set(tenant, { ...limits, ...change });
    },
    [Symbol.asyncDispose]: async () => {
      await component.close();
      await app.close();
    },
  };
}
