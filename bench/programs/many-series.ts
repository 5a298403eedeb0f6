/** Queries over many series and short ranges: from the head, from blocks and through three replicas. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { must } from "../../src/base/assert.ts";
import { type FigureTable, geometricMean, type Row, timesPeers } from "../figure.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { assertSame, type Summary } from "./answers.ts";
import { expectSeries } from "./checks.ts";
import { ALL_SERIES_QUERY, MANY_SERIES_QUERIES } from "./many-series-queries.ts";
import { measureQuery, type Queried } from "./measure-query.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import type { Question } from "./questions.ts";

const PEER_BUDGET = timesPeers({ Prometheus: 1.1, VictoriaMetrics: 1.1 });
const SOURCES = {
  head: { what: "from the head", budget: 0.5 },
  blocks: { what: "from blocks, selector seen before", budget: 0.8 },
  "blocks-new": { what: "from blocks, new selector", budget: 0.8 },
};
const NO_SELECTION_CACHE = "-blocks-storage.bucket-store.selection-cache.max-size-bytes=0";

type Source = keyof typeof SOURCES;

interface Workload {
  readonly prefix: string;
  readonly load: Load;
  readonly queries: readonly Question[];
  readonly batches: number;
  readonly scale: number;
  /** The first result of each query, which all later ones must equal. */
  readonly expected: Map<string, Summary>;
}

export const manySeries: BenchProgram = {
  name: "many-series",
  what: "dashboard and rule queries over 100,000 series",
  run: (context) => besidePeers(context, hourOfSeries("many", context.scale)),
};

export const manySeriesMillion: BenchProgram = {
  name: "many-series-million",
  what: "the same over a million series",
  run: (context) =>
    besidePeers(context, {
      prefix: "million",
      load: loadOf(scaled(1_000_000, context.scale, 1000), 60),
      queries: [...MANY_SERIES_QUERIES, ALL_SERIES_QUERY],
      batches: 1,
      scale: context.scale,
      expected: new Map(),
    }),
};

export const manySeriesReplicas: BenchProgram = {
  name: "many-series-replicas",
  what: "the queries of many-series through a querier and three ingesters",
  async run({ table, scale }: BenchContext) {
    const workload = hourOfSeries("replicas", scale);
    await using cluster = await Cluster.start();
    await send(workload.load, { url: cluster.writeUrl, tenant: MUNINN.tenant, inStep: true });
    await expectSeries(cluster, workload.load);
    const querier = must(cluster.targets("querier")[0], "a querier");
    const readers = [querier, ...cluster.ingesters];
    const cpuSeconds = (): number => readers.reduce((sum, one) => sum + one.cpuSeconds(), 0);
    const cpuMs = await measureAll({ url: querier.url, kind: MUNINN, cpuSeconds }, workload);
    for (const [i, { id, what }] of workload.queries.entries()) {
      table.add(MUNINN.name, { id: `replicas-${id}`, what, unit: "ms" }, cpuMs[i] as number);
    }
  },
};

export function hourOfSeries(prefix: string, scale: number): Workload {
  const load = loadOf(scaled(100_000, scale, 1000), 240);
  return { prefix, load, queries: MANY_SERIES_QUERIES, batches: 3, scale, expected: new Map() };
}

function loadOf(series: number, rounds: number): Load {
  return buildLoad({ profile: `mixed:${series}`, rounds, samplesPerSeries: 20, endMs: Date.now() });
}

async function besidePeers({ servers, table }: BenchContext, workload: Workload): Promise<void> {
  const { prefix, load, queries } = workload;
  const resident: Row = {
    id: `${prefix}-resident`,
    what: "Resident memory after these queries",
    unit: "MiB",
    budgetBeside: timesPeers({ Prometheus: 1 }),
  };
  const ours = new Map<Source, number[]>();
  const peers: number[][] = [];
  for (const kind of servers) {
    await using server = await Server.start(kind);
    await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
    await expectSeries(server, load);
    await server.untilQuiet();
    const cpuMs = await measureAll(server, workload);
    for (const [i, { id, what }] of queries.entries()) {
      const row = { id: `${prefix}-${id}`, what, unit: "ms", budgetBeside: PEER_BUDGET };
      table.add(kind.name, row, cpuMs[i] as number);
    }
    table.add(kind.name, resident, server.residentBytes() / 2 ** 20);
    if (kind !== MUNINN) {
      peers.push(cpuMs);
      continue;
    }
    ours.set("head", cpuMs);
    await moveToBucket(server);
    for (const source of ["blocks", "blocks-new"] as const) {
      await server.restart(source === "blocks" ? [] : [NO_SELECTION_CACHE]);
      await server.ready();
      await expectSeries(server, load);
      const blocksMs = await measureAll(server, workload);
      await server.stop();
      ours.set(source, blocksMs);
      for (const [i, { id }] of queries.entries()) {
        table.add(
          kind.name,
          { id: `${prefix}-${id}-${source}`, unit: "ms" },
          blocksMs[i] as number,
        );
      }
    }
  }
  if (peers.length > 0) addRatios(table, prefix, ours, peers);
}

export async function measureAll(server: Queried, workload: Workload): Promise<number[]> {
  const { queries, load, expected } = workload;
  const cpuMs: number[] = [];
  for (const query of queries) {
    const measured = await measureQuery(server, query, load, workload);
    assert.ok(measured.summary.series > 0, `${query.id} has a result`);
    const known = expected.get(query.id);
    if (known === undefined) expected.set(query.id, measured.summary);
    else if (server.kind.name !== "VictoriaMetrics") {
      assertSame(server.kind, query.id, measured.summary, known);
    } else if (query.id !== "topk-range") {
      // Its own rate moves quantiles to other buckets and ranks other series first.
      assert.equal(measured.summary.series, known.series, `series of ${query.id}`);
    }
    cpuMs.push(measured.cpuMs);
  }
  return cpuMs;
}

/** Stops it with the samples in the bucket only, so that queries go through the store-gateway. */
async function moveToBucket(server: Server): Promise<void> {
  const flushed = await fetch(`${server.url}/ingester/flush?wait=true`, { method: "POST" });
  assert.ok(flushed.ok, await flushed.text());
  await server.stop();
  for (const folder of ["wal", "tsdb"]) await rm(join(server.folder, folder), { recursive: true });
}

function addRatios(
  table: FigureTable,
  prefix: string,
  ours: ReadonlyMap<Source, readonly number[]>,
  peers: readonly (readonly number[])[],
): void {
  for (const [source, measured] of ours) {
    const ratios = measured.map(
      (cpuMs, i) => cpuMs / Math.min(...peers.map((peer) => peer[i] as number)),
    );
    const mean = geometricMean(ratios);
    const what = `CPU ${SOURCES[source].what} ÷ the better peer's`;
    const id = `${prefix}-${source}`;
    const { budget } = SOURCES[source];
    table.add(MUNINN.name, { id, what: `${what}, geometric mean`, unit: "×", budget }, mean);
    const worst = { id: `${id}-worst`, what: `${what}, worst query`, unit: "×", budget: 1.1 };
    table.add(MUNINN.name, worst, Math.max(...ratios));
  }
}
