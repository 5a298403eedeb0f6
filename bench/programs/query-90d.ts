/** A graph of 90 days out of the bucket, from samples as they were written and from windows of an hour, in this process. */
import assert from "node:assert/strict";
import {
  blocksQueryable,
  DAY_MS,
  HOUR_MS,
  START_MS,
  TestTenant,
} from "../../test/compactor/fixture.ts";
import { queryFixture } from "../../test/querier/query-fixture.ts";
import { encodedSeries } from "../../test/testkit/encoded-series.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const DAYS = 90;
const BLOCK_DAYS = 30;
const INTERVAL_MS = 15_000;
const RUNS = 3;

const ROWS = {
  "0s": [
    { id: "query-90d-raw-cpu", what: "CPU of a 90-day query over raw samples", unit: "ms" },
    {
      id: "query-90d-raw-bytes",
      what: "Chunks read by a 90-day query over raw samples",
      unit: "MB",
    },
  ],
  auto: [
    { id: "query-90d-cpu", what: "CPU of a 90-day query at 1 h resolution", unit: "ms" },
    { id: "query-90d-bytes", what: "Chunks read by a 90-day query at 1 h resolution", unit: "MB" },
  ],
} as const;

export const query90d: BenchProgram = {
  name: "query-90d",
  what: "a graph of 90 days, raw and downsampled",
  async run({ table, scale }: BenchContext) {
    const tenant = await tenantWith(scaled(50, scale, 2));
    await using api = queryFixture([blocksQueryable(tenant)]);
    for (const resolution of ["0s", "auto"] as const) {
      const [cpu, bytes] = ROWS[resolution];
      await ask(api, resolution);
      const before = process.cpuUsage();
      let chunkBytes = 0;
      for (let run = 0; run < RUNS; run++) chunkBytes = await ask(api, resolution);
      const { user, system } = process.cpuUsage(before);
      table.add(MUNINN.name, cpu, (user + system) / 1000 / RUNS);
      table.add(MUNINN.name, bytes, chunkBytes / 1e6);
    }
  },
};

async function tenantWith(seriesCount: number): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  for (let day = 0; day < DAYS; day += BLOCK_DAYS) {
    const range = { fromMs: day * DAY_MS, toMs: (day + BLOCK_DAYS) * DAY_MS };
    const count = (range.toMs - range.fromMs) / INTERVAL_MS;
    const series = Array.from({ length: seriesCount }, (_, number) => {
      const times = Float64Array.from(
        { length: count },
        (__, i) => START_MS + range.fromMs + i * INTERVAL_MS,
      );
      const values = times.map((timeMs, i) => (timeMs - START_MS) / 1000 + ((i * 7919) % 101));
      return encodedSeries({ __name__: "m", pod: `pod-${number}` }, { times, values });
    });
    await tenant.upload(series, range);
  }
  await tenant.compactUntil(DAYS);
  return tenant;
}

/** Gives the bytes of the chunks that were read. */
async function ask(api: ReturnType<typeof queryFixture>, resolution: string): Promise<number> {
  const parameters = new URLSearchParams({
    query: "sum(rate(m[6h]))",
    start: `${(START_MS + DAY_MS) / 1000}`,
    end: `${(START_MS + DAYS * DAY_MS) / 1000}`,
    step: `${(6 * HOUR_MS) / 1000}`,
    max_source_resolution: resolution,
    stats: "all",
  });
  const { body } = await api.post("query_range", parameters.toString());
  assert.equal(body.error, undefined);
  assert.equal(body.data.result[0].values.length, 4 * (DAYS - 1) + 1);
  return body.data.stats.storage.blocks.chunkBytes;
}
