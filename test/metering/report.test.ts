import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Copier } from "../../src/cli/tool/bucket/copy/copier.ts";
import { copyBucket } from "../../src/cli/tool/bucket/copy/copy-bucket.ts";
import { METERING_FOLDER } from "../../src/metering/records.ts";
import { monthsOf, readUsage } from "../../src/metering/report.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";

const QUERY = { start: "2026-01-01", end: "2026-01-31", isWanted: () => true };
const { signal } = new AbortController();

async function fixture(): Promise<MemoryBucket> {
  const bucket = new MemoryBucket();
  for (const path of ["2026-01/01.json", "2026-01/tenants/team-a.json"]) {
    const bytes = await readFile(join(import.meta.dirname, "testdata/v1", path));
    await bucket.put(METERING_FOLDER + path, bytes);
  }
  return bucket;
}

test("records of version 1 give days and a month, which is open while one of its days is", async () => {
  const days = await readUsage(await fixture(), QUERY, signal);
  assert.deepEqual(
    days.map((row) => [row.day, row.state, row.final_since, row.samples, row.rejections.length]),
    [
      ["2026-01-01", "final", null, 0, 1],
      ["2026-01-02", "final", "2026-01-03T17:40:00.000Z", 28_800, 0],
      ["2026-01-03", "open", null, 5040, 0],
    ],
  );
  assert.deepEqual(monthsOf(days), [
    {
      month: "2026-01",
      tenant: "team-a",
      state: "open",
      samples: 33_840,
      series: 22,
      bucket_bytes: 42_000,
      queries: 3,
      query_cpu_seconds: 1.25,
      query_samples: 9000,
      query_bytes: 2048,
      rejected_samples: 700,
    },
  ]);
});

test("a copy and a backup of the bucket have the usage", async () => {
  const from = await fixture();
  for (const isBackup of [false, true]) {
    const buckets = { from, to: new MemoryBucket() };
    const options = { isBackup, deletesAll: false, nowMs: 0 };
    await copyBucket(buckets, new Copier(buckets, () => undefined), options);
    const days = await readUsage(buckets.to, QUERY, signal);
    assert.equal(days.length, 3);
    assert.deepEqual(days, await readUsage(from, QUERY, signal));
  }
});
