import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { readUsage } from "../../src/metering/report.ts";
import { TENANTS_MAX, TrafficMeter, trafficStore } from "../../src/metering/traffic-meter.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { SEED } from "../testkit/seed.ts";
import { TestClock } from "../testkit/test-clock.ts";

const MINUTE_MS = 60_000;
const COST = { ...newQueryStats(), cpuMs: 30, decodedSamples: 100, fetchedChunkBytes: 8 };
const { signal } = new AbortController();

function newWorld() {
  const clock = new TestClock(Date.UTC(2026, 0, 31, 23, 50));
  const bucket = new MemoryBucket(clock);
  const random = new SeededRandom(SEED);
  const query = { start: "2026-01-01", end: "2026-02-28", isWanted: () => true };
  return {
    clock,
    bucket,
    random,
    newMeter: () =>
      new TrafficMeter({ clock, store: trafficStore(bucket), random, logger: SILENT }),
    read: () => readUsage(bucket, query, signal),
  };
}

test("members add each count once and to its day, although writes fail or lose their response", async () => {
  const { clock, bucket, random, newMeter, read } = newWorld();
  const putIf = bucket.putIf.bind(bucket);
  bucket.putIf = async (key, body, etag) => {
    const fate = random.uint32() % 4;
    if (fate === 0) throw new Error("not sent");
    const isWritten = await putIf(key, body, etag);
    if (fate === 1) throw new Error("no response");
    return isWritten && fate === 2;
  };
  const meters = [newMeter(), newMeter(), newMeter()];
  for (let minute = 0; minute < 30; minute++) {
    for (const meter of meters) {
      meter.addQuery("a", COST);
      meter.addRejection("a", "too-old", 5);
    }
    await clock.advance(MINUTE_MS);
  }
  bucket.putIf = putIf;
  await Promise.all(meters.map((meter) => meter.stop()));
  assert.deepEqual(
    (await read()).map((row) => [row.day, row.queries, row.query_cpu_seconds, row.rejections]),
    [
      ["2026-01-31", 30, 0.9, [{ reason: "too-old", pushes: 30, samples: 150 }]],
      ["2026-02-01", 60, 1.8, [{ reason: "too-old", pushes: 60, samples: 300 }]],
    ],
  );
});

test("tenants share a query across them, a rule's owner pays for it, and then the bucket is left alone", async () => {
  const { clock, bucket, newMeter, read } = newWorld();
  const meter = newMeter();
  meter.addQuery("a|b", COST);
  const rules = meter.metered({ vector: async () => ({ samples: [], warnings: [] }) });
  await rules.vector("a|b", { query: "up", timeMs: 0, owner: "c" }, signal, COST);
  await clock.advance(2 * MINUTE_MS);
  assert.deepEqual(
    (await read()).map((row) => `${row.tenant} ${row.queries} ${row.query_samples}`),
    ["a 1 50", "b 1 50", "c 1 100"],
  );
  let requests = 0;
  bucket.before = () => {
    requests++;
  };
  await clock.advance(60 * MINUTE_MS);
  await meter.stop();
  assert.equal(requests, 0);
});

test("tenants beyond the limit of a day are summed under the empty name [slow]", async () => {
  const { newMeter, read } = newWorld();
  for (const prefix of ["a", "b"]) {
    const meter = newMeter();
    for (let i = 0; i <= TENANTS_MAX; i++) meter.addQuery(`${prefix}${i}`, COST);
    await meter.stop();
  }
  const rows = await read();
  assert.equal(rows.length, TENANTS_MAX + 1);
  assert.deepEqual([rows[0]?.tenant, rows[0]?.queries], ["", TENANTS_MAX + 2]);
});
