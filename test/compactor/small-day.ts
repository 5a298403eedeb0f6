/** Two series with a sample a minute for two hours, and what queries count of them. */
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { EVERYTHING, UP } from "../store-gateway/gateway-fixture.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, type TestTenant } from "./fixture.ts";

export const DAY = {
  ...EVERYTHING,
  matchers: UP,
  minTimeMs: START_MS,
  maxTimeMs: START_MS + DAY_MS,
};

export function uploadHours(tenant: TestTenant, fromMs = 0): Promise<string> {
  const samples = Array.from(
    { length: 120 },
    (_, i) => [START_MS + fromMs + i * 60_000, i] as const,
  );
  const series = ["a", "b"].map((job) => ({
    labels: { __name__: "up", job },
    chunks: cutChunks(columnsOf(samples)),
  }));
  return tenant.upload(series, { fromMs, toMs: fromMs + 2 * HOUR_MS });
}

/** Raw samples of each series. */
export async function sampleCounts(queryable: Queryable): Promise<number[]> {
  return Object.values(readSeriesSet(await queryable.select(TENANT, DAY))).map(
    ({ length }) => length,
  );
}

export async function compactAndClean(
  tenant: TestTenant,
  compactor = tenant.compactor(),
): Promise<void> {
  await compactor.compact();
  await compactor.clean();
}

export function listing({ bucket, clock }: TestTenant) {
  return buildBucketIndex(bucket, TENANT, undefined, { nowMs: clock.nowMs() });
}
