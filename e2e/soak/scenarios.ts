/** How each scenario fills the store. What follows is the same for all (stages.ts). */
import assert from "node:assert/strict";
import { pollUntil } from "../harness/poll.ts";
import type { Labels } from "../harness/query.ts";
import { SHARDS } from "./check.ts";
import { HOUR_MS, MINUTE_MS, mebibytes, type Run, START_MS, TIMEOUT_MS } from "./run.ts";

export interface Scenario {
  readonly flags: readonly string[];
  /** Samples lie in so many hours from START_MS. */
  readonly hours: number;
  load(run: Run): Promise<void>;
}

export const SIZES = {
  full: {
    series: 5_000_000,
    labelBytes: 2.1 * 2 ** 30,
    generations: 30,
    generationSeries: 100_000,
    tenants: 2000,
    uniqueSeries: 144_000,
  },
  small: {
    series: 20_000,
    labelBytes: 16 * 2 ** 20,
    generations: 10,
    generationSeries: 5000,
    tenants: 20,
    uniqueSeries: 5000,
  },
};
type Size = typeof SIZES.full;

const CHURN_GROWTH_MAX = 1.3;
const RAISED_LIMITS = [
  "-ingester.max-global-series-per-user=0",
  "-distributor.ingestion-rate-limit=100000000",
  "-distributor.ingestion-burst-size=100000000",
];
const CHURN_FLAGS = [
  ...RAISED_LIMITS,
  "-blocks-storage.tsdb.head-compaction-interval=200ms",
  // Days of samples arrive in minutes, sooner than queriers look for new blocks.
  "-querier.query-ingesters-within=0",
  "-blocks-storage.tsdb.retention-period=7d",
];
const FIRST_SCRAPES_MS = [START_MS + MINUTE_MS, START_MS + 2 * MINUTE_MS];

function podLabels(id: number): Labels {
  return { job: `job-${id % 7}`, pod: `pod-${Math.floor(id / 10)}`, shard: `${id % SHARDS}` };
}

function churnLabels(id: number): Labels {
  return { ...podLabels(id), uid: `${id}-`.padEnd(16 + (id % 40), "u") };
}

function manySeries({ series }: Size): Scenario {
  return {
    flags: RAISED_LIMITS,
    hours: 2,
    async load(run) {
      for (let at = 0; at < 100; at++) run.add(`metric_${at}`, series / 100, podLabels);
      await run.scrape(run.families, FIRST_SCRAPES_MS);
      assert.equal(await run.muninn.metric("cortex_ingester_memory_series"), series);
    },
  };
}

/** Long unique values, so the block's symbol table passes 2 GiB as well. */
function bigHead({ labelBytes }: Size): Scenario {
  const valueBytes = 2000;
  const labels = (id: number): Labels => ({
    ...podLabels(id),
    statement: `${id}-`.padEnd(valueBytes, "s"),
    url: `${id}-`.padEnd(valueBytes, "u"),
  });
  return {
    flags: RAISED_LIMITS,
    hours: 2,
    async load(run) {
      const count = Math.ceil(labelBytes / (2 * valueBytes) / 100);
      for (let at = 0; at < 100; at++) run.add(`metric_${at}`, count, labels);
      await run.scrape(run.families, FIRST_SCRAPES_MS);
      assert.ok(
        (await run.headBytes()) > labelBytes,
        "the head is smaller than the scenario needs",
      );
    },
  };
}

/** One generation per block range. `collect` makes the head drop the series that have ended. */
function churn(
  size: Size,
  collect: (run: Run, generation: number, startMs: number) => Promise<void>,
): Scenario {
  return {
    flags: CHURN_FLAGS,
    hours: 2 * size.generations,
    async load(run) {
      const levels = { loaded: [] as number[], collected: [] as number[] };
      for (let generation = 0; generation < size.generations; generation++) {
        const startMs = START_MS + generation * 2 * HOUR_MS;
        const family = run.add(`generation_${generation}`, size.generationSeries, churnLabels);
        await run.scrape([family], [startMs + MINUTE_MS]);
        levels.loaded.push(await run.headBytes());
        await collect(run, generation, startMs);
        levels.collected.push(await run.headBytes());
      }
      for (const [moment, all] of Object.entries(levels)) {
        const [, second = 0, ...later] = all;
        const most = Math.max(...later);
        run.log(
          `head when ${moment}: ${mebibytes(second)} in generation 2, then at most ${mebibytes(most)}`,
        );
        assert.ok(
          most <= CHURN_GROWTH_MAX * second,
          `the head grows: ${all.map(mebibytes).join(", ")}`,
        );
      }
    },
  };
}

/** The head is never empty: generations overlap, and each leaves a few series that stay to the end. */
function churnWithLongLived(size: Size): Scenario {
  const { generationSeries } = size;
  return churn(size, async (run, generation, startMs) => {
    run.add(
      `long_lived_${generation}`,
      generationSeries / (generation === 0 ? 10 : 1000),
      podLabels,
    );
    const longLived = run.families.filter(({ name }) => name.startsWith("long_lived"));
    await run.scrape(longLived, [startMs + MINUTE_MS]);
    // A sample in the second half of a range makes the ingester cut the range before it.
    await run.scrape(longLived, [startMs + HOUR_MS + MINUTE_MS]);
    const isCut = async () => {
      if (run.muninn.program.exit !== undefined) return true;
      const { body } = await run.muninn.request("/metrics");
      const failed = /^cortex_ingester_tsdb_compactions_failed_total [1-9]/m.test(body);
      const cuts =
        /^cortex_ingester_tsdb_compaction_duration_seconds_count (\d+)/m.exec(body)?.[1] ?? 0;
      return failed || Number(cuts) >= generation || undefined;
    };
    await pollUntil("the head to be cut", TIMEOUT_MS, isCut, 250);
    const live = longLived.reduce((sum, { count }) => sum + count, generationSeries);
    assert.equal(await run.muninn.metric("cortex_ingester_memory_series"), live);
  });
}

function manyTenants({ tenants }: Size): Scenario {
  return {
    flags: [],
    hours: 12,
    async load(run) {
      for (let at = 0; at < tenants; at++) run.add("metric", SHARDS, podLabels, `tenant-${at}`);
      for (let hour = 0; hour < 12; hour += 2) {
        await run.scrape(run.families, [START_MS + hour * HOUR_MS + MINUTE_MS]);
      }
    },
  };
}

/** As many label pairs as default limits allow in practice: 16 unique values per series, counting `id`. */
function uniqueValues({ uniqueSeries }: Size): Scenario {
  const names = Array.from({ length: 15 }, (_, at) => `label_${at}`);
  const labels = (id: number) => Object.fromEntries(names.map((name, at) => [name, `${at}-${id}`]));
  return {
    flags: [],
    hours: 2,
    async load(run) {
      run.add("req", uniqueSeries, labels);
      run.add("up", 1, () => ({}));
      for (const family of run.families) await run.scrape([family], [START_MS + MINUTE_MS]);
    },
  };
}

export const SCENARIOS = new Map<string, (size: Size) => Scenario>([
  ["unique-values", uniqueValues],
  ["series", manySeries],
  ["big-head", bigHead],
  ["churn", (size) => churn(size, (run) => run.muninn.flush())],
  ["churn-long-lived", churnWithLongLived],
  ["tenants", manyTenants],
]);
