/**
 * An aggregation over very many series, whole and in shards, answered by four queriers in processes of their own. On machines of their own they
 * would all work at the same time, so what counts is the one that has most to do.
 */
import type { Row } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { Cluster, type ClusterProcess } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, scaled } from "./program.ts";
import { MINUTE_MS } from "./questions.ts";

const SERIES = 100_000;
const QUERIERS = 4;
const RUNS = 10;
const QUERY = "sum by (job) (rate(m[5m]))";

const ROWS = {
  whole: {
    id: "shards-apart-whole",
    what: "CPU of the one querier that runs an unsharded query",
    unit: "ms",
  },
  busiest: {
    id: "shards-apart",
    what: "CPU of the busiest of four queriers, 4 shards",
    unit: "ms",
  },
  ingesters: {
    whole: { id: "shards-apart-ingesters-whole", unit: "ms" },
    sharded: { id: "shards-apart-ingesters", unit: "ms" },
  },
} as const satisfies Record<string, Row | Record<string, Row>>;

export async function measureShardsApart({ table, scale }: BenchContext): Promise<void> {
  const seriesCount = scaled(SERIES, scale, 2000);
  const load = buildLoad({ profile: `m:${seriesCount}`, rounds: 120, endMs: Date.now() });
  const size = { queriers: scaled(QUERIERS, scale, 2), runs: scaled(RUNS, scale, 2) };
  const whole = await measured(load, size, []);
  const sharded = await measured(load, size, [
    "-query-frontend.parallelize-shardable-queries=true",
    `-query-frontend.query-sharding-target-series-per-shard=${Math.ceil(seriesCount / size.queriers)}`,
  ]);
  // A query that is not in shards is answered by one querier, and the next by another one.
  table.add(
    MUNINN.name,
    ROWS.whole,
    whole.queriersMs.reduce((sum, ms) => sum + ms, 0),
  );
  table.add(MUNINN.name, ROWS.busiest, Math.max(...sharded.queriersMs));
  table.add(MUNINN.name, ROWS.ingesters.whole, whole.ingesterMs);
  table.add(MUNINN.name, ROWS.ingesters.sharded, sharded.ingesterMs);
}

/** CPU for a query. */
async function measured(
  load: Load,
  { queriers, runs }: { readonly queriers: number; readonly runs: number },
  flags: readonly string[],
): Promise<{ readonly queriersMs: readonly number[]; readonly ingesterMs: number }> {
  await using cluster = await Cluster.start({ queriers, frontends: 1, flags });
  await send(load, { url: cluster.writeUrl, tenant: cluster.kind.tenant });
  await expectSeries(cluster, load);
  const [frontend] = cluster.targets("query-frontend") as [ClusterProcess];
  const api = cluster.apiOf(frontend);
  const bounds = { startMs: load.endMs - 25 * MINUTE_MS, endMs: load.endMs, stepMs: MINUTE_MS };
  const ask = async (times: number): Promise<void> => {
    for (let run = 0; run < times; run++) await api.range(QUERY, bounds);
  };
  // Each querier compiles what it runs.
  await ask(3 * queriers);
  const processes = [...cluster.targets("querier"), ...cluster.ingesters];
  const before = processes.map((process) => process.cpuSeconds());
  await ask(runs);
  const spentMs = processes.map(
    (process, i) => ((process.cpuSeconds() - (before[i] ?? 0)) * 1000) / runs,
  );
  const ingestersMs = spentMs.slice(queriers);
  return {
    queriersMs: spentMs.slice(0, queriers),
    ingesterMs: ingestersMs.reduce((sum, ms) => sum + ms, 0) / ingestersMs.length,
  };
}
