/** Compares every raw sample and every downsampled window of the fixture with the model. */
import assert from "node:assert/strict";
import type { Muninn } from "../harness/muninn.ts";
import { Api, difference, type MatrixResult, type Point, seconds } from "../harness/query.ts";
import {
  at,
  BATCHES,
  type Batch,
  DOWNSAMPLED_ONLY,
  expectedSeries,
  HOUR_MS,
  KILLED_AT_MS,
  TENANTS,
} from "./model.ts";

const RESOLUTIONS_MS = { "5m": HOUR_MS / 12, "1h": HOUR_MS };
const AGGREGATES: Record<string, (values: number[]) => number> = {
  count: (values) => values.length,
  sum: (values) => values.reduce((sum, value) => sum + value),
  min: (values) => Math.min(...values),
  max: (values) => Math.max(...values),
};

/** The copies of a day: 5 m and 1 h windows; a lossless copy in place of the 5 m one; or, since 0.5.0, only a lossless one. */
type Copies = "windows" | "converted" | "lossless";

export async function check(
  muninn: Muninn,
  stage: string,
  copies: Copies,
  added: readonly Batch[] = [],
): Promise<void> {
  for (const tenant of TENANTS) {
    const api = new Api(`${muninn.url}/prometheus`, tenant);
    try {
      await checkSamples(api, tenant, [...Object.values(BATCHES), ...added], at(2), KILLED_AT_MS);
      if (copies === "lossless") await checkSamples(api, tenant, [DOWNSAMPLED_ONLY], at(1), at(2));
      for (const batch of [DOWNSAMPLED_ONLY, BATCHES.rewritten, BATCHES.compacted]) {
        // A day is converted only while it has a raw block.
        const isLeft = copies === "converted" && batch === DOWNSAMPLED_ONLY;
        await checkWindows(api, tenant, batch, isLeft ? "windows" : copies);
      }
    } catch (cause) {
      throw new Error(`${stage}, tenant ${tenant}\n${muninn.program.output.slice(-3000)}`, {
        cause,
      });
    }
  }
}

export async function checkSamples(
  api: Api,
  tenant: string,
  batches: readonly Batch[],
  fromMs: number,
  toMs: number,
): Promise<void> {
  const answer = (await api.get("query", {
    query: `{note!=""}[${toMs - fromMs}ms]`,
    time: seconds(toMs),
    max_source_resolution: "0s",
  })) as MatrixResult;
  const result = expectedSeries(tenant, batches).map(({ labels, samples }) => ({
    metric: labels,
    values: samples.map(({ timestampMs, value }): Point => [timestampMs / 1000, `${value}`]),
  }));
  assert.equal(difference(answer, { resultType: "matrix", result }, 0), undefined);
}

export async function checkWindows(
  api: Api,
  tenant: string,
  batch: Batch,
  copies: Copies,
): Promise<void> {
  const series = expectedSeries(tenant, [batch]);
  for (const [resolution, windowMs] of Object.entries(RESOLUTIONS_MS)) {
    // The shortest range that is answered at this resolution.
    const rangeMs = 2 * windowMs;
    const endOf = (timeMs: number) => Math.ceil(timeMs / rangeMs) * rangeMs;
    for (const [name, aggregate] of Object.entries(AGGREGATES)) {
      const answer = (await api.get("query_range", {
        query: `${name}_over_time({note!=""}[${rangeMs}ms])`,
        start: seconds(endOf(batch.fromMs)),
        end: seconds(batch.toMs),
        step: seconds(rangeMs),
        max_source_resolution: resolution,
        stats: "all",
      })) as MatrixResult & { stats: { storage: { blocks: { resolutions: string[] } } } };
      const result = series.map(({ labels: { __name__, ...metric }, samples }) => ({
        metric,
        values: [...Map.groupBy(samples, ({ timestampMs }) => endOf(timestampMs))].map(
          ([endMs, inside]): Point => [
            endMs / 1000,
            `${aggregate(inside.map(({ value }) => value))}`,
          ],
        ),
      }));
      const where = `${name} of ${batch.names.at(-1)} at ${resolution}`;
      const found = difference(answer, { resultType: "matrix", result }, 1e-12);
      assert.equal(found, undefined, `${where}: ${found}`);
      // The pending deletion replaces this day's downsampled blocks, and raw ones may stand in meanwhile.
      if (batch === BATCHES.compacted && tenant === TENANTS[0]) continue;
      const isRaw = copies === "lossless" || (copies === "converted" && resolution === "5m");
      const read = isRaw ? "raw" : resolution;
      assert.deepEqual([where, answer.stats.storage.blocks.resolutions], [where, [read]]);
    }
  }
}
