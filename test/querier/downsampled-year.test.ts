/** A year of a tenant in its bucket, downsampled by the compactor, as the query API answers it. */

import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import type { Columns } from "../../src/kernel/host/chunk-kernel.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { addLossyCopies } from "../compactor/lossy-copies.ts";
import { instance } from "../ring/fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { encodedSeries } from "../testkit/encoded-series.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { queryFixture } from "./query-fixture.ts";

const DAYS = 365;
/** Longer than the compactor's, to have fewer of them. */
const BLOCK_DAYS = 73;
const SCRAPE_MS = 15_000;

/** A gauge and a counter that restarts now and then, with missing scrapes. */
class Target {
  #state = 7;
  #total = 0;

  live(fromMs: number, toMs: number): { readonly gauge: Columns; readonly counter: Columns } {
    const times = new Float64Array((toMs - fromMs) / SCRAPE_MS);
    const gauge = new Float64Array(times.length);
    const counter = new Float64Array(times.length);
    let count = 0;
    for (let timeMs = START_MS + fromMs + 3141; timeMs < START_MS + toMs; timeMs += SCRAPE_MS) {
      const wave = Math.sin((2 * Math.PI * timeMs) / DAY_MS);
      this.#total += Math.floor(10 * (1.5 + wave) * (0.5 + this.#chance()));
      if (this.#chance() < 0.00005) this.#total = 0;
      if (this.#chance() < 0.02) continue;
      times[count] = timeMs;
      gauge[count] = Math.round(500 + 200 * wave + 10 * this.#chance()) / 10;
      counter[count++] = this.#total;
    }
    const columns = (values: Float64Array): Columns => ({
      times: times.subarray(0, count),
      values: values.subarray(0, count),
    });
    return { gauge: columns(gauge), counter: columns(counter) };
  }

  #chance(): number {
    this.#state = (Math.imul(this.#state, 1_103_515_245) + 12_345) & 0x7fffffff;
    return this.#state / 0x80000000;
  }
}

async function yearInBucket(): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.afterCompaction = addLossyCopies;
  const target = new Target();
  for (let day = 0; day < DAYS; day += BLOCK_DAYS) {
    const range = { fromMs: day * DAY_MS, toMs: (day + BLOCK_DAYS) * DAY_MS };
    const { gauge, counter } = target.live(range.fromMs, range.toMs);
    const series = [
      encodedSeries({ __name__: "gauge" }, gauge),
      encodedSeries({ __name__: "counter" }, counter),
    ];
    await tenant.upload(series, range);
  }
  await tenant.compactUntil(DAYS);
  return tenant;
}

/** Blocks that have expired, or are not there yet. */
let isGone: (block: IndexedBlock) => boolean = () => false;
/** Built by the first test, since `npm test` runs none of them. */
let opened: ReturnType<typeof openYear> | undefined;
after(async () => (await opened)?.[Symbol.asyncDispose]());

async function openYear() {
  const { bucket, clock } = await yearInBucket();
  const store = newGateway({ bucket, clock, isCached: false });
  const index = async (): Promise<BucketIndex> => {
    const whole = await store.indexes.get(TENANT);
    return { ...whole, blocks: whole.blocks.filter((block) => !isGone(block)) };
  };
  const holder = instance("i", { registeredAtMs: clock.nowMs() });
  const samples = allSamples(
    { ingesterRetentionMs: DAY_MS },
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
      indexes: { get: index, getSoon: index, reload: index },
      gatewaysFor: onlyGateway(store.gateway),
    },
  );
  return queryFixture([samples]);
}

interface Found {
  readonly points: readonly (readonly [timeS: number, value: string])[];
  readonly chunkBytes: number;
  readonly resolutions: readonly string[];
}

async function ask(query: string, stepMs: number, resolution: string): Promise<Found> {
  const startS = (START_MS + DAY_MS) / 1000;
  const endS = (START_MS + DAYS * DAY_MS) / 1000;
  const parameters = new URLSearchParams({
    query,
    start: `${startS}`,
    end: `${endS}`,
    step: `${stepMs / 1000}`,
    max_source_resolution: resolution,
    stats: "all",
  });
  opened ??= openYear();
  const { body } = await (await opened).post("query_range", parameters.toString());
  assert.equal(body.error, undefined);
  const { chunkBytes, resolutions } = body.data.stats.storage.blocks;
  return { points: body.data.result[0].values, chunkBytes, resolutions };
}

/** The largest difference between points, as a part of their value. */
function worstOf(found: Found, raw: Found): number {
  const times = ({ points }: Found): number[] => points.map(([timeS]) => timeS);
  assert.deepEqual(times(found), times(raw));
  const differences = found.points.map(([, value], i) => {
    const expected = Number(raw.points[i]?.[1]);
    return Math.abs(Number(value) - expected) / expected;
  });
  return Math.max(...differences);
}

/** Of a gauge a window of an hour has the mean: it is as far from a sample as the gauge goes in that time. */
const GAUGE_TOLERANCE = 0.1;

for (const [query, tolerance] of [
  ["rate(counter[12h])", 0.005],
  ["sum by (job) (rate(counter[12h15s]))", 0.005],
  ["increase(counter[12h])", 0.005],
  ["count_over_time(gauge[12h])", 0],
  ["sum_over_time(gauge[12h])", 1e-9],
  ["avg_over_time(gauge[12h])", 1e-9],
  ["min_over_time(gauge[12h])", 0],
  ["max_over_time(gauge[12h])", 0],
  ["gauge", GAUGE_TOLERANCE],
] as const) {
  test(`a graph of a year from windows of an hour: ${query} [slow]`, async () => {
    const raw = await ask(query, 12 * HOUR_MS, "0s");
    const coarse = await ask(query, 12 * HOUR_MS, "1h");
    assert.deepEqual([raw.resolutions, coarse.resolutions], [["raw"], ["1h"]]);
    assert.equal(coarse.points.length, 2 * (DAYS - 1) + 1);
    const worst = worstOf(coarse, raw);
    const fewer = raw.chunkBytes / coarse.chunkBytes;
    assert.ok(worst <= tolerance, `${worst}`);
    // A counter's windows carry its spans too.
    assert.ok(fewer >= (query.includes("counter") ? 35 : 50), `${fewer} times fewer bytes`);
  });
}

test("where a resolution is missing another one answers: no hole, and nothing twice [slow]", async () => {
  const whole = new Map<string, Found>();
  const queries = [
    ["rate(counter[12h])", 0.005],
    ["count_over_time(gauge[12h])", 0],
    ["avg_over_time(gauge[12h])", 1e-9],
    ["gauge", GAUGE_TOLERANCE],
  ] as const;
  for (const [query] of queries) whole.set(query, await ask(query, 12 * HOUR_MS, "0s"));
  const left = [[HOUR_MS], [HOUR_MS / 12, HOUR_MS], [0, HOUR_MS / 12], [0], [HOUR_MS / 12]];
  isGone = ({ minTimeMs, resolutionMs }) => {
    const block = (minTimeMs - START_MS) / (BLOCK_DAYS * DAY_MS);
    return left[block]?.includes(resolutionMs) === false;
  };
  for (const [query, tolerance] of queries) {
    for (const [resolution, read] of [
      ["0s", ["raw", "5m", "1h"]],
      ["5m", ["raw", "5m", "1h"]],
      ["auto", ["raw", "5m", "1h"]],
    ] as const) {
      const found = await ask(query, 12 * HOUR_MS, resolution);
      assert.deepEqual(found.resolutions, read);
      const worst = worstOf(found, whole.get(query) as Found);
      assert.ok(worst <= tolerance, `${query} ${resolution}: ${worst}`);
    }
  }
});
