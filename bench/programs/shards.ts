/** An aggregation over very many series of an ingester, whole and in shards; all in this process, with two threads that evaluate. */
import assert from "node:assert/strict";
import type { QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { IngesterFixture } from "../../test/ingester/ingester-fixture.ts";
import {
  type FrontendFixture,
  frontendFixture,
  type Question,
} from "../../test/query-frontend/frontend-fixture.ts";
import type { BatchSeries } from "../../test/testkit/series-batch.ts";
import { TestClock } from "../../test/testkit/test-clock.ts";
import { ownCpuSeconds } from "../process-usage.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { measureShardsApart } from "./shards-apart.ts";

const SERIES = 100_000;
const SAMPLES = 120;
const INTERVAL_MS = 15_000;
const BATCH_SERIES = 2000;
const STEP_MS = 60_000;
const RUNS = 5;
const START_MS = Date.UTC(2026, 0, 5);
const END_MS = START_MS + SAMPLES * INTERVAL_MS;

const ROWS = {
  whole: {
    wall: { id: "shards-whole", what: "Latency in one process, unsharded", unit: "ms" },
    cpu: { id: "shards-whole-cpu", what: "CPU in one process, unsharded", unit: "ms" },
  },
  sharded: {
    wall: { id: "shards", what: "Latency in one process, 8 shards", unit: "ms" },
    cpu: { id: "shards-cpu", what: "CPU in one process, 8 shards", unit: "ms" },
  },
} as const;

export const shards: BenchProgram = {
  name: "shards",
  what: "a query over very many series, whole and in shards",
  async run(context: BenchContext) {
    const { table, scale } = context;
    const seriesCount = scaled(SERIES, scale, 5000);
    const clock = new TestClock(END_MS);
    await using fixture = await fixtureOf(seriesCount, clock);
    for (const [name, service, shardCount] of [
      ["whole", fixture.querier, 0],
      ["sharded", fixture.inShardsOf(Math.ceil(seriesCount / 8)), 8],
    ] as const) {
      // The first one is there to be compiled, and to be seen.
      await ask(service);
      const cpuBefore = ownCpuSeconds();
      const startMs = performance.now();
      for (let run = 0; run < RUNS; run++) assert.equal(await ask(service), shardCount);
      table.add(MUNINN.name, ROWS[name].wall, (performance.now() - startMs) / RUNS);
      table.add(MUNINN.name, ROWS[name].cpu, ((ownCpuSeconds() - cpuBefore) * 1000) / RUNS);
    }
    await measureShardsApart(context);
  },
};

/** Gives the number of shards. */
async function ask(service: Pick<QueryService, "query">): Promise<number> {
  const question: Question = {
    query: "sum by (job) (rate(m[5m]))",
    startMs: START_MS + 5 * 60_000,
    endMs: END_MS,
    stepMs: STEP_MS,
  };
  const request = { ...question, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
  const stats = newQueryStats();
  const { body } = await service.query("t", request, new AbortController().signal, stats);
  assert.ok(body.length > 1000);
  return stats.shards;
}

async function fixtureOf(seriesCount: number, clock: TestClock): Promise<FrontendFixture> {
  const ingesters = await IngesterFixture.start({ clock, wal: { sync: "none" } });
  for (let from = 0; from < seriesCount; from += BATCH_SERIES) {
    const count = Math.min(BATCH_SERIES, seriesCount - from);
    const batch = Array.from({ length: count }, (_, i) => counter(from + i));
    await ingesters.push("t", batch);
  }
  return frontendFixture(ingesters.ingester, { clock, splitIntervalMs: 0, threads: 2 });
}

function counter(number: number): BatchSeries {
  return {
    labels: {
      __name__: "m",
      cluster: "production-eu",
      container: "main",
      instance: `10.0.${number >> 8}.${number & 255}:9090`,
      job: `job-${number % 20}`,
      namespace: `namespace-${number % 50}`,
      pod: `pod-${number}`,
    },
    samples: Array.from({ length: SAMPLES }, (_, i) => [
      START_MS + i * INTERVAL_MS,
      number + 3 * i + ((i * 7919) % 13),
    ]),
  };
}
