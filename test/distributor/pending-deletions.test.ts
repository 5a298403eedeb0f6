import assert from "node:assert/strict";
import { test } from "node:test";
import type { SeriesDeletion } from "../../src/blocks/deletions/series-deletions.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { PendingDeletionsAppender } from "../../src/distributor/pending-deletions.ts";
import type { WriteBatch } from "../../src/write/batch.ts";
import { selectBytes } from "../../src/write/rows.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";

const { limits } = defaultConfig();
const DELETION = {
  id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
  selectors: ["wrong", "gone"],
  minTimeMs: 2000,
  maxTimeMs: 3000,
  requestedAtMs: Date.UTC(2026, 0, 1),
};

function batchOf(series: Record<string, number[]>): WriteBatch {
  const all = Object.entries(series).map(([name, times]) => ({
    labels: { __name__: name },
    samples: times.map((ms): [number, number] => [ms, ms / 1000]),
  }));
  const batch = seriesBatch(all, true);
  const tokens = Uint32Array.from(all.keys());
  return { ...batch, tenant: "t", tokens, labelsOf: (rows) => selectBytes(batch.labels!, rows) };
}

function rig(read: () => Promise<readonly SeriesDeletion[]>) {
  const [clock, stored] = [new TestClock(), [] as WriteBatch[]];
  const append = async (batch: WriteBatch) => {
    stored.push(batch);
    const last = batch.seriesCount - 1;
    return [
      { reason: "sample-out-of-order", count: 1, seriesIndex: last, timestampMs: 0 },
    ] as const;
  };
  const deps = { appender: { append }, clock, read, keptForMs: () => 5000 };
  return { clock, stored, appender: new PendingDeletionsAppender(deps) };
}

test("only the samples that a pending deletion names are refused, with the time of its end", async () => {
  const { appender, stored } = rig(async () => [DELETION]);
  const batch = batchOf({ gone: [2500], wrong: [1000, 2000, 3000, 4000], other: [2000] });
  const [refused, ofIngester] = await appender.append(batch, limits);
  assert.deepEqual([refused?.count, refused?.seriesIndex, refused?.timestampMs], [3, 0, 2500]);
  assert.match(refused?.cause ?? "", /2026-01-02T00:00:00.000Z at the earliest.*finish_deletion/);
  assert.equal(ofIngester?.seriesIndex, 2);
  const { tokens, sampleOffsets, values } = stored[0]!;
  assert.deepEqual(
    [[...tokens], [...sampleOffsets], [...values]],
    [
      [1, 2],
      [0, 2, 3],
      [1, 4, 2],
    ],
  );
});

test("current samples cost no read, and a read that hangs delays late ones once", async () => {
  let reads = 0;
  const { appender, stored, clock } = rig(() => new Promise(() => void reads++));
  await appender.append(batchOf({ wrong: [clock.nowMs() - 30_000] }), limits);
  assert.equal(reads, 0);
  await Promise.all([appender.append(batchOf({ wrong: [2000] }), limits), clock.advance(500)]);
  await appender.append(batchOf({ wrong: [2001] }), limits);
  assert.deepEqual([reads, stored.length], [1, 3]);
});
