import assert from "node:assert/strict";
import { test } from "node:test";
import { type BatchSeries, canonicalLabels, seriesBatch } from "../../testkit/series-batch.ts";
import { openHead, RANGE } from "./head-fixture.ts";

function pods(prefix: string, count: number, timeMs: number): BatchSeries[] {
  return Array.from({ length: count }, (_, i) => ({
    labels: { pod: `${prefix}-${i}` },
    samples: [[timeMs, i]],
  }));
}

test("memory follows live series over 30 generations of values and names, also in a replay [slow]", async () => {
  const live = await openHead();
  const levels = [];
  let peakBytes = 0;
  for (let generation = 0; generation < 30; generation++) {
    const timeMs = generation * RANGE;
    live.push(
      pods(`g${generation}`, 1200, timeMs).map((one, i) => ({
        ...one,
        labels: { ...one.labels, [`name_${generation}_${i}`]: "x" },
      })),
    );
    // One series of each generation lives on, among the records of the dead.
    live.push(pods("survivor", generation + 1, timeMs + RANGE));
    peakBytes = Math.max(peakBytes, live.head.stats.memoryBytes);
    await live.truncate(timeMs + RANGE);
    levels.push(live.head.stats.memoryBytes);
  }
  assert.ok(levels[29]! <= 1.3 * levels[1]!, String(levels));
  assert.equal(Object.keys(await live.read()).length, 30);
  const restarted = await openHead(live.wal);
  assert.deepEqual(await restarted.read(), await live.read());
  assert.ok(restarted.replayPeakBytes <= 1.3 * peakBytes);
});

test("pushes during a rebuild are kept: new series, full chunks and out-of-order samples [slow]", async () => {
  const live = await openHead();
  const expected: Record<string, [number, string][]> = {};
  const push = (series: BatchSeries[]) => {
    assert.deepEqual(live.push(series).refused, []);
    for (const { labels, samples } of series) {
      const known = (expected[`pod=${labels.pod}`] ??= []);
      for (const [timeMs, value] of samples) known.push([timeMs, String(value)]);
      known.sort(([a], [b]) => a - b);
    }
  };
  live.push(pods("gone", 3000, 0));
  // More than one piece of a read, too.
  const prefix = "kept".repeat(30);
  push(pods(prefix, 8000, RANGE));
  let round = 0;
  await live.truncate(RANGE, () => {
    const timeMs = RANGE + 1000 * ++round;
    const samples = Array.from({ length: 100 }, (_, i) => [timeMs + i, i] as const);
    for (const pod of [0, 4000, 7999]) {
      push([{ labels: { pod: `${prefix}-${pod}` }, samples: [...samples, [timeMs - 1, round]] }]);
    }
    push([...pods(`new${round}`, 20, timeMs), ...pods("gone", round, timeMs)]);
  });
  assert.ok(round > 6, "the rebuild took several slices");
  push(pods("after", 3, RANGE));
  assert.deepEqual(await live.read(), expected);
  assert.deepEqual(await (await openHead(live.wal)).read(), expected);
});

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

for (const bits of [27, 31, 32, 40]) {
  test(`a WAL whose ids pass 2^${bits} opens, in the memory of its live series`, async () => {
    const id = varint(2 ** bits - 2);
    const [old] = pods("old", 1, 0);
    const pair = [1, ...id, ...canonicalLabels(old!.labels)];
    const series = [2, ...id, ...seriesBatch([old!], false).ids, 1, ...id];
    const live = await openHead([
      { type: "entries", payload: Uint8Array.from([...pair, ...series]) },
    ]);
    live.push([...pods("gone", 4, 0), ...pods("old", 2, RANGE)]);
    await live.truncate(RANGE);
    const restarted = await openHead(live.wal);
    assert.deepEqual(await restarted.read(), {
      "pod=old-0": [[RANGE, "0"]],
      "pod=old-1": [[RANGE, "1"]],
    });
    assert.ok(restarted.replayPeakBytes < 2 ** 19);
  });
}

test("a tenant that was empty at a restart begins its ids again without getting old labels", async () => {
  const first = await openHead();
  first.push([...pods("a", 1, 0), ...pods("b", 1, 0)]);
  await first.truncate(Infinity);
  const second = await openHead();
  second.push([...pods("b", 1, RANGE), ...pods("c", 1, RANGE + 1), ...pods("a", 1, RANGE + 2)]);
  // Older releases did not write the last record, the purge.
  for (const wal of [first.wal, first.wal.slice(0, -1)]) {
    assert.deepEqual(await (await openHead([...wal, ...second.wal])).read(), await second.read());
  }
});

test("series with only rejected samples, or none, are not created and do not use up the limit", async () => {
  const live = await openHead();
  live.push(pods("now", 1, 10 * RANGE));
  const { refused } = live.push(
    [...pods("old", 100, 0), { labels: { pod: "none" }, samples: [] }],
    2,
  );
  assert.deepEqual(refused, [
    { reason: "sample-timestamp-too-old", count: 100, seriesIndex: 0, timestampMs: 0 },
  ]);
  assert.deepEqual([live.head.seriesCount, live.head.stats.labelPairCount], [1, 1]);
  const mixed = {
    labels: { pod: "mixed" },
    samples: [
      [0, 1],
      [9 * RANGE, 2],
    ],
  } as const;
  assert.equal(live.push([mixed], 2).acceptedSamples, 1);
});

test("a series limit above 2^32 does not wrap around", async () => {
  assert.equal((await openHead()).push(pods("a", 3, 0), 2 ** 32 + 1).acceptedSamples, 3);
});

test("a checkpoint of nothing but out-of-order samples restores the newest time", async () => {
  const live = await openHead();
  live.push(pods("now", 1, 10 * RANGE));
  await live.truncate(Infinity);
  live.push(pods("late", 1, 9 * RANGE));
  const state = Array.from(
    live.head.exportState(1000),
    (slice) => ({ type: "entries", payload: slice.slice() }) as const,
  );
  assert.equal((await openHead(state)).head.maxTimeMs, 9 * RANGE);
});
