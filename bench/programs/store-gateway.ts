/** A store-gateway in this process, over a bucket in memory: what a query of a day takes from the bucket, at first and once all is known. */
import assert from "node:assert/strict";
import { Registry } from "prom-client";
import { BUCKET_INDEXES_DEFAULTS, BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import type { StoreGatewayClient } from "../../src/rpc/store-gateway.ts";
import { StoreGatewayComponent } from "../../src/store-gateway/component.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { putBlock } from "../../test/testkit/bucket-block.ts";
import { MemoryLogger } from "../../test/testkit/loggers.ts";
import { MemoryBucket } from "../../test/testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../../test/testkit/memory-file-system.ts";
import { type ChunkFixture, cutChunks, type SeriesFixture } from "../../test/testkit/series-set.ts";
import { columnsOf, encodeXor } from "../../test/testkit/xor.ts";
import type { Row } from "../figure.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const DAY_MS = 86_400_000;
const INTERVAL_MS = 15_000;
const NAMES = 100;
const CACHE_MAX_BYTES = 256 * 1024 * 1024;
const WARM_RUNS = 20;
const BLOCK = { tenant: "bench", ulid: "01HZZZZZZZ0000000000000001" };

const COLD_GETS = {
  id: "gateway-cold-gets",
  what: "Bucket reads, first query of a block",
  unit: "requests",
};
const COLD_BYTES = {
  id: "gateway-cold-bytes",
  what: "Data read from the bucket, first query of a block",
  unit: "MB",
};
const COLD_CPU = { id: "gateway-cold-cpu", unit: "ms" };
const NEXT_GETS = {
  id: "gateway-next-gets",
  what: "Bucket reads, another metric of a loaded block",
  unit: "requests",
};
const NEXT_BYTES = { id: "gateway-next-bytes", unit: "MB" };
const WARM_GETS = {
  id: "gateway-warm-gets",
  what: "Bucket reads, repeated query",
  unit: "requests",
};
const WARM_CPU = { id: "gateway-warm-cpu", unit: "ms" };

export const storeGateway: BenchProgram = {
  name: "store-gateway",
  what: "requests, bytes and CPU of a query of a block in a bucket, cold and warm, in this process",
  async run({ table, scale }: BenchContext) {
    const bucket = new MemoryBucket();
    const seriesCount = scaled(10_000, scale, NAMES);
    await putBlock(bucket, BLOCK, seriesOfDay(seriesCount), { maxTimeMs: DAY_MS });
    const { gateway } = newComponent(bucket);
    const add = (row: Row, value: number): void => table.add(MUNINN.name, row, value);

    const cold = await query(gateway, "metric_7");
    assert.equal(cold.series, seriesCount / NAMES);
    add(COLD_GETS, cold.requests);
    add(COLD_BYTES, cold.bytes / 1e6);
    add(COLD_CPU, cold.cpuMs);
    const next = await query(gateway, "metric_70");
    add(NEXT_GETS, next.requests);
    add(NEXT_BYTES, next.bytes / 1e6);
    const warm = [];
    for (let i = 0; i < WARM_RUNS; i++) warm.push(await query(gateway, "metric_7"));
    add(WARM_GETS, Math.max(...warm.map(({ requests }) => requests)));
    add(WARM_CPU, warm.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / WARM_RUNS);
  },
};

function newComponent(bucket: MemoryBucket): StoreGatewayComponent {
  const clock = new SystemClock();
  const common = { bucket, clock, logger: new MemoryLogger(), registry: new Registry() };
  return new StoreGatewayComponent(
    { directory: "headers" },
    {
      ...common,
      files: new MemoryFileSystem(),
      indexes: new BucketIndexes(BUCKET_INDEXES_DEFAULTS, common),
      indexCache: new MemoryCache({ sizeMaxBytes: CACHE_MAX_BYTES }, clock),
      chunksCache: new MemoryCache({ sizeMaxBytes: CACHE_MAX_BYTES }, clock),
    },
  );
}

async function query(gateway: StoreGatewayClient, name: string) {
  const before = process.cpuUsage();
  const { answer, cost, blocks } = await gateway.select(BLOCK.tenant, {
    matchers: [{ type: "=", name: "__name__", value: name }],
    minTimeMs: 0,
    maxTimeMs: DAY_MS,
    limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    blocks: [BLOCK.ulid],
  });
  const { user, system } = process.cpuUsage(before);
  assert.deepEqual(blocks, [BLOCK.ulid]);
  return { ...cost, series: answer.seriesCount, cpuMs: (user + system) / 1000 };
}

/** Counters that grow by another step each time. They share their chunks: what matters here is how long these are. */
function seriesOfDay(count: number): SeriesFixture[] {
  let value = 0;
  const samples = Array.from({ length: DAY_MS / INTERVAL_MS }, (_, i) => {
    value += (i * 7919) % 101;
    return [i * INTERVAL_MS, value] as const;
  });
  const chunks = cutChunks(columnsOf(samples)).map(
    ({ columns }): ChunkFixture => ({ columns, bytes: encodeXor(columns) }),
  );
  return Array.from({ length: count }, (_, i) => ({
    labels: {
      __name__: `metric_${i % NAMES}`,
      instance: `10.0.${i >> 8}.${i & 255}:9100`,
      job: "node",
    },
    chunks,
  }));
}
