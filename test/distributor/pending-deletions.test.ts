import assert from "node:assert/strict";
import { test } from "node:test";
import type { SeriesDeletion } from "../../src/blocks/deletions/series-deletions.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { DeletionLists } from "../../src/distributor/deletion-lists.ts";
import { PendingDeletionsAppender } from "../../src/distributor/pending-deletions.ts";
import type { WriteBatch } from "../../src/write/batch.ts";
import { selectBytes } from "../../src/write/rows.ts";
import { SILENT } from "../testkit/loggers.ts";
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
  const [clock, stored] = [new TestClock(DELETION.requestedAtMs), [] as WriteBatch[]];
  const append = async (batch: WriteBatch) => {
    stored.push(batch);
    const last = batch.seriesCount - 1;
    return [
      { reason: "sample-out-of-order", count: 1, seriesIndex: last, timestampMs: 0 },
    ] as const;
  };
  const pending = new DeletionLists({ clock, read, logger: SILENT });
  const appender = new PendingDeletionsAppender({ appender: { append }, pending });
  return { clock, stored, pending, appender };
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
  const { appender, stored, clock } = rig(
    () =>
      new Promise(() => {
        reads++;
      }),
  );
  await appender.append(batchOf({ wrong: [clock.nowMs() - 30_000] }), limits);
  assert.equal(reads, 0);
  await Promise.all([appender.append(batchOf({ wrong: [2000] }), limits), clock.advance(500)]);
  await appender.append(batchOf({ wrong: [2001] }), limits);
  assert.deepEqual([reads, stored.length], [1, 3]);
});

test("an announced request applies at once, to current samples too, and without the bucket", async () => {
  const first = Promise.withResolvers<SeriesDeletion[]>();
  const reads = [first.promise];
  const { appender, pending, clock } = rig(() => reads.pop() ?? Promise.reject(new Error("down")));
  const reasonAt = async (ms: number) =>
    (await appender.append(batchOf({ wrong: [ms] }), limits))[0]?.reason;
  const earlier = reasonAt(2000);
  pending.learn("t", { added: [{ ...DELETION, maxTimeMs: clock.nowMs() }] });
  // This read began before the request.
  first.resolve([]);
  await earlier;
  assert.equal(await reasonAt(2000), "sample-in-deleted-range");
  assert.equal(await reasonAt(clock.nowMs()), "sample-in-deleted-range");
  assert.equal(await reasonAt(clock.nowMs() + 1), "sample-out-of-order");
});

test("an announced end applies at once, also if the next read is slow", async () => {
  const { appender, pending, stored, clock } = rig(() => new Promise(() => undefined));
  const other = { ...DELETION, id: "01ARZ3NDEKTSV4RRFFQ69G5FAW", selectors: ["other"] };
  pending.learn("t", { added: [DELETION, other] });
  pending.learn("t", { ended: [DELETION.id] });
  const [[refused]] = await Promise.all([
    appender.append(batchOf({ wrong: [2000], other: [3000] }), limits),
    clock.advance(500),
  ]);
  assert.deepEqual([refused?.count, [...stored[0]!.timestampsMs]], [1, [2000n]]);
});

test("a backlog waits for no further read once one has failed", async () => {
  let reads = 0;
  const { appender, stored, clock } = rig(() =>
    reads++ === 0 ? Promise.reject(new Error("down")) : new Promise(() => undefined),
  );
  await appender.append(batchOf({ wrong: [2000] }), limits);
  await clock.advance(5000);
  await appender.append(batchOf({ wrong: [2001] }), limits);
  assert.deepEqual([reads, stored.length], [2, 2]);
});

test("a request that is dated in the future refuses nothing", async () => {
  const aheadMs = DELETION.requestedAtMs + 86_400_000;
  const early = { ...DELETION, maxTimeMs: aheadMs, requestedAtMs: aheadMs };
  const { appender, stored, clock } = rig(async () => [early]);
  await appender.append(batchOf({ wrong: [clock.nowMs() - 120_000, clock.nowMs()] }), limits);
  assert.equal(stored[0]?.timestampsMs.length, 2);
});
