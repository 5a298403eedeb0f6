/** Bugs planted in the merge, the downsampler and the writer, each of which yields a block with valid checksums. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { CursorQueue } from "../../src/compactor/merge/cursor-queue.ts";
import { SeriesBatch } from "../../src/compactor/merge/series-batch.ts";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import { ChunkWriter } from "../../src/tsdb/block/chunk-writer.ts";
import { LabelPairs } from "../../src/tsdb/block/label-pairs.ts";
import { SymbolTable } from "../../src/tsdb/block/symbol-table.ts";
import { WindowCutter } from "../../src/tsdb/downsample/cut-windows.ts";
import { WindowTable } from "../../src/tsdb/downsample/window-table.ts";
import { injectFault } from "../testkit/inject-fault.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TestTenant } from "./fixture.ts";
import { addLossyCopies } from "./lossy-copies.ts";
import { deleteSeries, observedRound } from "./observed-round.ts";

async function upload(tenant: TestTenant, offsetMs = 0): Promise<void> {
  const series = ["a", "b", "c", "d"].map((job, n) => ({
    labels: { __name__: "up", job, zone: "z1" },
    chunks: cutChunks(
      columnsOf(Array.from({ length: 400 + n }, (_, i) => [START_MS + offsetMs + 15_000 * i, i])),
    ),
  }));
  await tenant.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS });
}

/** Each leaves a tenant that has one block with a job to do. */
const JOBS = {
  "replica merge": (tenant) => upload(tenant),
  "overlap merge": (tenant) => upload(tenant, 1),
  split: async (tenant) => {
    tenant.limits = { ...tenant.limits, compactorSplitAndMergeShards: 2 };
  },
  deletion: (tenant) => deleteSeries(tenant, '{job="b"}', 60_000, 120_000),
  "series retention": async (tenant) => {
    const compactorSeriesRetention = [{ selector: '{job="b"}', periodMs: DAY_MS }];
    tenant.limits = { ...tenant.limits, compactorSeriesRetention };
  },
  "lossless copy": async (tenant) => {
    tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  },
  downsampling: async (tenant) => {
    const retention = { compactorRetentionRawMs: DAY_MS };
    tenant.limits = { ...tenant.limits, ...retention, compactorDownsamplingEnabled: true };
    await tenant.compactUntil(1);
    tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  },
  "deletion from aggregates": async (tenant) => {
    const retention = { compactorRetentionRawMs: DAY_MS, compactorRetention1hMs: DAY_MS };
    tenant.limits = { ...tenant.limits, ...retention, compactorRetention5mMs: 365 * DAY_MS };
    tenant.afterCompaction = addLossyCopies;
    await tenant.compactUntil(1);
    await deleteSeries(tenant, '{job="b"}', 1_000_000, 1_300_000);
  },
} satisfies Record<string, (tenant: TestTenant) => Promise<void>>;

type JobName = keyof typeof JOBS;
const ALL = Object.keys(JOBS) as JobName[];

const FAULTS: readonly [name: string, jobs: JobName[], inject: (t: TestContext) => void][] = [
  [
    "a label mapped to the wrong symbol",
    ALL,
    (t) =>
      injectFault(t, SymbolTable.prototype, "find", (real, bytes, begin, end) =>
        Buffer.from(bytes.subarray(begin, end)).toString() === "z1" ? 0 : real(bytes, begin, end),
      ),
  ],
  [
    "chunks attached to the wrong series",
    ALL,
    (t) => injectFault(t, ChunkWriter.prototype, "add", (real, set) => real(set).reverse()),
  ],
  [
    "a lost series",
    ALL,
    (t) =>
      injectFault(t, SeriesBatch.prototype, "addChunks", (real, set, from, to) => {
        if (from >= set.chunkOffsets[1]!) real(set, from, to);
      }),
  ],
  [
    "wrong postings",
    ["replica merge"],
    (t) =>
      injectFault(t, LabelPairs.prototype, "intern", (real, name, value) => real(name, value & ~1)),
  ],
  [
    "a sample lost in re-encoding",
    ["overlap merge", "deletion"],
    (t) => injectFault(t, ChunkKernel.prototype, "encode", (real, count) => real(count - 1)),
  ],
  [
    "a source dropped from the queue",
    ["overlap merge"],
    (t) => injectFault(t, CursorQueue.prototype, "takeFirst", (real) => real().slice(0, 1)),
  ],
  [
    "a sample missing from its window",
    ["downsampling"],
    (t) =>
      injectFault(t, WindowTable.prototype, "addSamples", (real, { times, values }) =>
        real({ times: times.subarray(1), values: values.subarray(1) }),
      ),
  ],
  [
    "one window too many deleted",
    ["deletion from aggregates"],
    (t) =>
      injectFault(t, WindowCutter.prototype, "cut", (real, set, chunk, span) =>
        real(set, chunk, { ...span, maxTimeMs: span.maxTimeMs - 300_000 }),
      ),
  ],
];

for (const job of ALL) {
  test(`${job}: a faulty block is not uploaded and its sources are kept`, async (t) => {
    const tenant = new TestTenant();
    await upload(tenant);
    await JOBS[job](tenant);
    const before = await tenant.keys();
    for (const [fault, jobs, inject] of FAULTS) {
      if (!jobs.includes(job)) continue;
      inject(t);
      const { mismatches, failures } = await observedRound(tenant);
      t.mock.restoreAll();
      assert.equal(mismatches, 1, `${fault}: ${failures.join()}`);
      assert.deepEqual(await tenant.keys(), before, fault);
    }
    assert.deepEqual(await observedRound(tenant), { failures: [], mismatches: 0, unsupported: 0 });
    assert.notDeepEqual(await tenant.keys(), before);
  });
}

test("a lone sample in a block that begins inside its window is downsampled to an hour", async () => {
  const tenant = new TestTenant();
  const periods = { compactorRetentionRawMs: DAY_MS, compactorRetention5mMs: DAY_MS };
  tenant.limits = { ...tenant.limits, ...periods, compactorDownsamplingEnabled: true };
  const chunks = cutChunks(columnsOf([[START_MS + 7000, 1]]));
  await tenant.upload([{ labels: { __name__: "up" }, chunks }], { fromMs: 7000, toMs: HOUR_MS });
  await tenant.clock.advance(3 * DAY_MS);
  const compactor = tenant.compactor();
  for (let round = 0; round < 3; round++) await compactor.compact();
  const resolutions = (await tenant.blocks()).map(({ thanos }) => thanos?.resolutionMs ?? 0);
  assert.deepEqual(new Set(resolutions), new Set([0, 300_000, HOUR_MS]));
});
