import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { StructureCheck } from "../../../src/compactor/jobs/verify-block.ts";
import { expectedDigests } from "../../../src/compactor/merge/expected-digests.ts";
import { mergeBlocks } from "../../../src/compactor/merge/merge-blocks.ts";
import { SeriesEdits } from "../../../src/compactor/merge/series-edits.ts";
import type { BlockEdits } from "../../../src/compactor/plan/edits.ts";
import { xxhash64 } from "../../../src/promql/engine/xxhash64.ts";
import { verifyWrittenBlock } from "../../../src/tsdb/block/block-digest.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { cutChunks, type SeriesFixture } from "../../testkit/series-set.ts";
import { seriesSource } from "../../testkit/series-source.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, description } from "../../tsdb/block/fixtures.ts";

const RANGE = { minTimeMs: 0, maxTimeMs: 10_000 };
const NO_EDITS = { deletions: [] };

/** Series by text, and their samples. */
type Content = Record<string, [number, string][]>;

async function merge(
  sources: readonly (readonly SeriesFixture[])[],
  { shards = 1, edits = NO_EDITS }: { shards?: number; edits?: Omit<BlockEdits, "ids"> } = {},
): Promise<{ contents: Content[]; symbols: string[][]; chunkCounts: number[] }> {
  const disk = new MemoryFileSystem();
  const outputs = Array.from({ length: shards }, (_, i) => ({
    directory: `out/${i}`,
    description: description(RANGE.minTimeMs, RANGE.maxTimeMs),
  }));
  const seriesEdits = new SeriesEdits(edits, RANGE);
  const metas = await mergeBlocks(
    disk,
    sources.map((fixtures) => seriesSource(fixtures, 2)),
    outputs,
    seriesEdits,
  );
  const blocks = await Promise.all(sources.map((fixtures) => blockOf(fixtures)));
  const digests = await expectedDigests(blocks, { shardCount: shards, edits: seriesEdits });
  const contents: Content[] = [];
  const symbols: string[][] = [];
  for (const [i, { directory }] of outputs.entries()) {
    await verifyWrittenBlock(disk, directory, digests[i]!, {
      check: new StructureCheck(metas[i]!, directory),
    });
    const local = await openLocalBlock(disk, directory);
    const { block } = local;
    const content: Content = {};
    for await (const set of block.batches()) Object.assign(content, readSeriesSet(set));
    const texts: string[] = [];
    for await (const batch of block.symbols()) {
      texts.push(...batch.map((text) => Buffer.from(text).toString()));
    }
    contents.push(content);
    symbols.push(texts);
    await local.close();
  }
  return { contents, symbols, chunkCounts: metas.map(({ stats }) => stats.numChunks) };
}

const labelSets = [
  { __name__: "up" },
  { __name__: "up", job: "a" },
  { __name__: "up", job: "a", pod: "é" },
  { __name__: "up", job: "ab" },
  { __name__: "down", job: "a" },
  { job: "b" },
  { a: "\u{10ffff}", b: "\u{ffff}" },
];

/** The value follows from series and time, as with replicas. */
function valueOf(series: number, timeMs: number): number {
  return timeMs % 7 === 0 ? 1 : series + timeMs / 3;
}

const sourceList = fc.array(
  fc.dictionary(
    fc.integer({ min: 0, max: labelSets.length - 1 }).map(String),
    fc.record({
      times: fc.uniqueArray(fc.integer({ min: 0, max: 60 }), { minLength: 1, maxLength: 40 }),
      chunkSamples: fc.integer({ min: 1, max: 20 }),
    }),
  ),
  { minLength: 1, maxLength: 5 },
);

test("property: blocks hold the union of the sources, each series in its shard, without what was deleted [slow]", async () => {
  const deletions = fc.array(
    fc.record({
      selectors: fc.constantFrom(["up"], ['{job=~"a.*"}', "down"], ['{pod!=""}']),
      minTimeMs: fc.integer({ min: -10, max: 600 }),
      maxTimeMs: fc.oneof(fc.integer({ min: 0, max: 700 }), fc.constant(10_000)),
    }),
    { maxLength: 2 },
  );
  await fc.assert(
    fc.property(
      sourceList,
      fc.integer({ min: 1, max: 3 }),
      deletions,
      async (list, shards, policy) => {
        const expected: Content[] = Array.from({ length: shards }, () => ({}));
        for (const [series, labels] of labelSets.entries()) {
          const entries = Object.entries(labels);
          const bytes = Buffer.concat(
            entries.flat().flatMap((text) => [Buffer.from(text), Buffer.from([0xff])]),
          );
          const times = new Set(list.flatMap((source) => source[series]?.times ?? []));
          const kept = [...times]
            .map((time) => time * 10)
            .filter((timeMs) => !policy.some((wish) => isDeleted(labels, timeMs, wish)))
            .sort((left, right) => left - right);
          if (kept.length === 0) continue;
          const shard = Number(xxhash64(bytes) % BigInt(shards));
          expected[shard]![entries.map(([name, value]) => `${name}=${value}`).join(",")] = kept.map(
            (timeMs) => [timeMs, String(valueOf(series, timeMs))],
          );
        }
        const sources = list.map((source) =>
          Object.entries(source).map(([series, { times, chunkSamples }]) => ({
            labels: labelSets[Number(series)]!,
            chunks: cutChunks(
              columnsOf(
                times
                  .map((time) => time * 10)
                  .sort((left, right) => left - right)
                  .map((timeMs) => [timeMs, valueOf(Number(series), timeMs)]),
              ),
              chunkSamples,
            ),
          })),
        );
        const asked = policy.map((wish) => ({ ...wish, id: "", requestedAtMs: 0 }));
        const { contents } = await merge(sources, { shards, edits: { deletions: asked } });
        assert.deepEqual(contents, expected);
      },
    ),
    { numRuns: 100 },
  );
});

function isDeleted(
  labels: Readonly<Record<string, string>>,
  timeMs: number,
  wish: { selectors: readonly string[]; minTimeMs: number; maxTimeMs: number },
): boolean {
  if (timeMs < wish.minTimeMs || timeMs > wish.maxTimeMs) return false;
  const { __name__: name, job, pod } = labels;
  return wish.selectors.some((selector) => {
    if (selector === "up" || selector === "down") return name === selector;
    return selector.includes("pod") ? pod !== undefined : job?.startsWith("a");
  });
}

const steady = columnsOf(Array.from({ length: 240 }, (_, i) => [i * 15, i]));

test("replicas leave their chunks as they are, once", async () => {
  const series = { labels: { __name__: "up" }, chunks: cutChunks(steady) };
  const { chunkCounts } = await merge([[series], [series], [series]]);
  assert.deepEqual(chunkCounts, [2]);
});

test("of two values at one time, that of the first block stays", async () => {
  const series = (value: number) => [
    { labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[10, value]])) },
  ];
  const { contents } = await merge([series(1), series(2)]);
  assert.deepEqual(contents, [{ "__name__=up": [[10, "1"]] }]);
});

test("texts of series that are gone are gone too", async () => {
  const series = ["old", "new"].map((pod) => ({
    labels: { __name__: "up", pod },
    chunks: cutChunks(steady),
  }));
  const deletions = [
    { id: "", selectors: ['{pod="old"}'], minTimeMs: 0, maxTimeMs: 10_000, requestedAtMs: 0 },
  ];
  const { symbols } = await merge([series], { edits: { deletions } });
  assert.deepEqual(symbols, [["__name__", "new", "pod", "up"]]);
});

test("series whose time is over: the first rule that selects one decides", async () => {
  const series = ["a", "b", "c"].map((job) => ({
    labels: { __name__: "up", job },
    chunks: cutChunks(steady),
  }));
  const kept = async (expiry: NonNullable<BlockEdits["expiry"]>) => {
    const { contents } = await merge([series], { edits: { deletions: [], expiry } });
    return Object.keys(contents[0]!).map((labels) => labels.at(-1));
  };
  const rules = [
    { selector: '{job="a"}', hasExpired: false },
    { selector: '{job=~"a|b"}', hasExpired: true },
  ];
  assert.deepEqual(await kept({ rules, othersExpired: false }), ["a", "c"]);
  assert.deepEqual(await kept({ rules, othersExpired: true }), ["a"]);
});

test("where replicas differ in a value, that of the majority is kept", async () => {
  const replicas = [
    [9, 2, 3, 4],
    [1, 9, 3, 4],
    [1, 2, 9, 4],
  ].map((values, at) => [
    {
      labels: { __name__: "m" },
      chunks: cutChunks(columnsOf(values.map((value, i) => [i, value])), 1 + 2 * (at % 2)),
    },
  ]);
  const { contents } = await merge(replicas);
  assert.deepEqual(Object.values(contents[0]!), [
    [
      [0, "1"],
      [1, "2"],
      [2, "3"],
      [3, "4"],
    ],
  ]);
});
