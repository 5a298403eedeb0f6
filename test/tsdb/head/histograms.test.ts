import assert from "node:assert/strict";
import { test } from "node:test";
import {
  chunksByName,
  decodeStored,
  type MixedSeries,
  meanings,
  mixedBatch,
} from "../../ingester/histogram-fixture.ts";
import { histogram, type MixedSample } from "../../testkit/histograms.ts";
import { openHead, RANGE } from "./head-fixture.ts";

const ALL = {
  matchers: [],
  minTimeMs: 0,
  maxTimeMs: 1e15,
  limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
};
const wide = (buckets: number, count: number) =>
  histogram({ isFloat: true, positiveBuckets: Array.from({ length: buckets }, () => count) });
const named = (prefix: string, length: number, samples: readonly MixedSample[]): MixedSeries =>
  Object.fromEntries(Array.from({ length }, (_, i) => [`${prefix}${i}`, samples]));

test("histograms pushed during a rebuild are kept: new buckets, resets and out-of-order samples [slow]", async () => {
  const live = await openHead();
  const expected: Record<string, MixedSample[]> = {};
  const push = (series: MixedSeries): void => {
    assert.deepEqual(live.push(mixedBatch(series)).refused, []);
    for (const [name, samples] of Object.entries(series)) (expected[name] ??= []).push(...samples);
  };
  live.push(mixedBatch(named("gone", 300, [[0, wide(1, 1)]])));
  push(named("kept", 200, [[RANGE, wide(500, 1)]]));
  const { reader } = live.head.scan;
  let round = 0;
  await live.truncate(RANGE, () => {
    const timeMs = RANGE + 1000 * ++round;
    const samples: MixedSample[] = [
      [timeMs, wide(2, 1)],
      [timeMs + 1, wide(3, 2)],
      [timeMs - 1, wide(1, round)],
    ];
    push({ kept0: samples, kept100: samples, kept199: samples, [`new${round}`]: samples });
  });
  assert.ok(round > 3 && live.head.scan.reader !== reader, "the rebuild took several slices");
  for (const { head } of [live, await openHead(live.wal)]) {
    const stored = Object.entries(chunksByName(await head.select(ALL)));
    const samples = stored.map(([name, chunks]) => [name, chunks.flatMap(decodeStored)] as const);
    assert.deepEqual(meanings(Object.fromEntries(samples)), meanings(expected));
  }
});

test("large open chunks are closed in slices of a few MiB, and none is left out [slow]", async () => {
  const live = await openHead();
  const batch = mixedBatch({ h: [[0, wide(30_000, 1)]] });
  for (let i = 0; i < 40; i++)
    live.push({ ...mixedBatch({ [`h${i}`]: [[0, 0]] }), histograms: batch.histograms });
  const { pieces } = await live.head.cut(
    RANGE,
    () => undefined,
    async () => undefined,
  );
  const { series } = (await pieces.take(Infinity, async () => undefined))!;
  assert.deepEqual(
    series.map(({ seriesCount }) => seriesCount),
    [18, 18, 4],
  );
});

test("the memory of histogram series that end is used again", async () => {
  const live = await openHead();
  const levels: number[] = [];
  for (let generation = 0; generation < 12; generation++) {
    const timeMs = generation * RANGE;
    live.push(
      mixedBatch(
        named(`g${generation}_`, 20, [
          [timeMs + 2, wide(900, 1)],
          [timeMs + 3, wide(1000, 2)],
          [timeMs, wide(900, 1)],
        ]),
      ),
    );
    await live.truncate(timeMs + RANGE);
    levels.push(live.head.stats.memoryBytes);
  }
  assert.ok(levels[11]! <= 1.15 * levels[1]!, String(levels));
});
