/** A single process whose queries are asked on both paths: `stats=all` keeps one on the ordinary path. */
import assert from "node:assert/strict";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { forRuleResults } from "../../src/write/appender.ts";
import { SeriesAppender, type TypedSeries } from "../../src/write/series.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { labelsOf } from "../testkit/series-batch.ts";
import { during, newApp } from "./app-fixture.ts";

export type LabelRecord = Readonly<Record<string, string>>;
export type Samples = TypedSeries["samples"];

const API = "/prometheus/api/v1";
const NEVER = new AbortController().signal;

export async function startPrepared() {
  const disk = new MemoryFileSystem();
  const setOverrides = (overrides: object): Promise<void> =>
    disk.writeFileAtomic("/runtime.yaml", Buffer.from(JSON.stringify({ overrides })));
  await setOverrides({});
  const { app, server, clock } = newApp({
    disk,
    config: {
      runtimeConfig: { files: ["/runtime.yaml"], reloadPeriodMs: 1000 },
      limits: { ...defaultConfig().limits, adminApiEnabled: true },
    },
  });
  await during(clock, app.start());
  const parts = app.parts;
  const appender = new SeriesAppender(forRuleResults(must(parts.appender, "it writes")));
  const { querier } = must(parts.querier, "it reads");
  const call = async (tenant: string, path: string, method: "GET" | "POST" = "GET") => {
    const headers = { "x-scope-orgid": tenant, "cache-control": "no-store" };
    const reply = await during(clock, server.app.inject({ method, url: API + path, headers }));
    return `${reply.statusCode} ${reply.body}`;
  };
  const preparedCount = async (): Promise<number> => {
    const metric = app.registry.getSingleMetric("muninn_querier_prepared_queries_total");
    return (await metric?.get())?.values[0]?.value ?? 0;
  };
  return {
    app,
    clock,
    disk,
    call,
    setOverrides: async (overrides: object): Promise<void> => {
      await setOverrides(overrides);
      await clock.advance(1000);
    },
    /** It may write hidden labels. */
    write: async (tenant: string, series: readonly (readonly [LabelRecord, Samples])[]) => {
      const typed = series.map(([labels, samples]) => ({ labels: labelsOf(labels), samples }));
      const limits = must(parts.limits, "it has limits").forTenant(tenant);
      await during(clock, appender.append(tenant, typed, limits));
    },
    flush: () => during(clock, must(parts.ingester, "it ingests").ingester.flush()),
    /** Checks that both paths give the same bytes, and tells whether a program has run. */
    ask: async (tenant: string, parameters: Record<string, string>) => {
      const path = `/${"step" in parameters ? "query_range" : "query"}?${new URLSearchParams(parameters).toString()}`;
      const before = await preparedCount();
      const body = await call(tenant, path);
      const isPrepared = (await preparedCount()) > before;
      const ordinary = await call(tenant, `${path}&stats=all`);
      const expected = ordinary.replace(/,"stats":\{.*"missBytes":\d+\}\}/, "");
      assert.equal(body, expected, `${tenant} ${JSON.stringify(parameters)}`);
      return { isPrepared, body };
    },
    /** Does the same for a rule. Hidden samples, of which there are none, keep it on the ordinary path. */
    askRule: async (tenant: string, query: string, timeMs: number) => {
      const run = async (request: object) => {
        const stats = newQueryStats();
        const result = querier.vector(tenant, { query, timeMs, ...request }, NEVER, stats);
        const outcome = await during(clock, result.catch(String));
        return { outcome, isEmpty: stats.fetchedSeries === 0 };
      };
      const found = await run({});
      const expected = await run({ hidden: { fromMs: 0, of: () => undefined } });
      assert.deepEqual(found, expected, `${tenant} ${query} at ${timeMs}`);
      return found.outcome;
    },
  };
}

export type PreparedSite = Awaited<ReturnType<typeof startPrepared>>;
