/** What the cardinality page costs other tenants, and what recording metric usage costs queries. */
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { UsageRecorder } from "../../src/usage/recorder.ts";
import { type ReadServices, recordedServices } from "../../src/usage/recording.ts";
import { SILENT } from "../../test/testkit/loggers.ts";
import { MemoryBucket } from "../../test/testkit/memory-bucket.ts";
import { TestClock } from "../../test/testkit/test-clock.ts";
import { discardingGet } from "../loadgen/discarding-get.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { longestPush } from "./isolation.ts";
import { BATCH_SERIES, bodyOf, push } from "./isolation-load.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

/** The budget of `isolation` for the values of the same unique label. */
const STALL_BUDGET_MS = 218;
const TRACKING_BUDGET_PERCENT = 2;

const VIEWS = [
  { id: "series", what: "the series view", search: "" },
  {
    id: "selector",
    what: "a drill-down to the unique label",
    search: 'selector={job="job-1"}&label=id',
  },
  { id: "growth", what: "the growth view", search: "view=growth" },
  { id: "usage", what: "the unused metrics", search: "view=usage" },
] as const;

export const cardinalityPage: BenchProgram = {
  name: "cardinality-page",
  what: "the cardinality page of a tenant with a million series, and another tenant's longest push",
  async run({ table, scale }: BenchContext) {
    await using server = await Server.start(MUNINN);
    for (let from = 0; from < scaled(1_000_000, scale, 10_000); from += BATCH_SERIES) {
      await push(server, "bench", bodyOf(from, BATCH_SERIES, Date.now(), `metric_${from}`));
    }
    // The usage view has to resolve these.
    for (const query of [
      'count({__name__=~"metric_1.*5000",pod="pod-1"})',
      'count({id="0000000000000000"})',
    ]) {
      await ask(server, query);
    }
    for (const { id, what, search } of VIEWS) {
      let seconds = 0;
      const before = server.cpuSeconds();
      const { wallMs, cpuMs } = await longestPush(server, async () => {
        const startMs = performance.now();
        await discardingGet(new URL(`${server.url}/cardinality?${search}`), "bench");
        seconds = (performance.now() - startMs) / 1000;
      });
      // With the probe's pushes.
      table.add(MUNINN.name, { id: `cpu-page-${id}`, unit: "s" }, server.cpuSeconds() - before);
      const stall = { unit: "ms", budget: STALL_BUDGET_MS };
      table.add(MUNINN.name, { id: `page-${id}`, what: `Time for ${what}`, unit: "s" }, seconds);
      table.add(
        MUNINN.name,
        { ...stall, id: `stall-page-${id}`, what: "Longest push meanwhile" },
        wallMs,
      );
      table.add(MUNINN.name, { ...stall, id: `busy-page-${id}` }, cpuMs);
    }
  },
};

/**
 * Two runs of a server differ by more than 2 %, so recording is timed alone, here, and set against the server's CPU for the
 * same queries. They are as cheap as a dashboard's get: ten series each.
 */
export const usageTracking: BenchProgram = {
  name: "usage-tracking",
  what: "the CPU of recording metric usage, as a share of small queries' CPU",
  async run({ table, scale }: BenchContext) {
    const names = Array.from({ length: scaled(500, scale, 20) }, (_, i) => `metric_${i}_total`);
    const queries = names.map(
      (name) => `sum by (job) (rate(${name}{pod=~"pod-.*"}[5m])) / count(${name})`,
    );
    await using server = await Server.start(MUNINN);
    for (const name of names) {
      for (const agoMs of [30_000, 0])
        await push(server, "bench", bodyOf(0, 10, Date.now() - agoMs, name));
    }
    const askAll = async (rounds: number): Promise<void> => {
      for (let round = 0; round < rounds; round++)
        for (const query of queries) await ask(server, query);
    };
    await askAll(WARM_ROUNDS);
    const before = server.cpuSeconds();
    await askAll(SERVER_ROUNDS);
    const queryUs = (1e6 * (server.cpuSeconds() - before)) / (SERVER_ROUNDS * queries.length);
    const trackingUs = await trackingMicroseconds(queries);
    table.add(
      MUNINN.name,
      { id: "usage-query-cpu", what: "CPU of a small query", unit: "µs" },
      queryUs,
    );
    table.add(
      MUNINN.name,
      { id: "usage-cpu", what: "Of that, recording and saving", unit: "µs" },
      trackingUs,
    );
    const share = {
      id: "usage-share",
      what: "Its share",
      unit: "%",
      budget: TRACKING_BUDGET_PERCENT,
    };
    table.add(MUNINN.name, share, (100 * trackingUs) / queryUs);
  },
};

const WARM_ROUNDS = 4;
const SERVER_ROUNDS = 10;
const REFRESH_MS = 30_000;
const HOUR_MS = 3_600_000;

/** Per query, over an hour in which each is repeated every 30 s. The bucket is in memory, so its requests are not counted. */
async function trackingMicroseconds(queries: readonly string[]): Promise<number> {
  const clock = new TestClock();
  const recorder = new UsageRecorder({
    bucket: new MemoryBucket(clock),
    deletedTenants: {
      deletedAtMs: () => undefined,
      isErasing: async () => false,
      isHidden: async () => false,
      isCurrent: true,
    },
    name: () => "bench",
    peers: () => [],
    clock,
    random: new SeededRandom(1),
    logger: SILENT,
  });
  const { limits } = defaultConfig();
  const inner = { querier: { query: () => undefined } } as unknown as ReadServices;
  const { querier } = recordedServices(inner, recorder, { forTenant: () => limits, version: 1 });
  const { signal } = new AbortController();
  const stats = newQueryStats();
  const window = {
    startMs: 0,
    endMs: 0,
    stepMs: 0,
    lookbackMs: undefined,
    timeoutMs: undefined,
    limit: 0,
  };
  const requests = queries.map((query) => ({ ...window, query }));
  const hour = async (): Promise<void> => {
    for (let atMs = 0; atMs < HOUR_MS; atMs += REFRESH_MS) {
      for (const request of requests) void querier.query("bench", request, signal, stats);
      await clock.advance(REFRESH_MS);
    }
  };
  await recorder.start();
  await hour();
  const before = process.cpuUsage();
  await hour();
  const { user, system } = process.cpuUsage(before);
  await recorder.stop();
  return (user + system) / ((HOUR_MS / REFRESH_MS) * queries.length);
}

function ask({ url }: Server, query: string): Promise<number> {
  return discardingGet(
    new URL(`${url}/prometheus/api/v1/query?query=${encodeURIComponent(query)}`),
    "bench",
  );
}
