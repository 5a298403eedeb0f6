import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { CorruptionError } from "../../../src/base/errors.ts";
import type { Block } from "../../../src/tsdb/block/block.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { labelSetsOf } from "../../testkit/memory-queryable.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, NO_LIMITS } from "./fixtures.ts";

const FIXTURES = Array.from({ length: 40 }, (_, i) => ({
  labels: { __name__: `m${i % 3}`, id: `${i}`, ...(i % 5 === 0 ? { zone: "z" } : {}) },
  chunks: cutChunks(
    columnsOf(Array.from({ length: 30 }, (_, k): [number, number] => [k * 15, k * i])),
    10,
  ),
}));
const FILES = ["index", "chunks/000001"];

/** Everything that a block can be asked, in one value. */
async function answers(block: Block): Promise<unknown> {
  const range = { minTimeMs: 0, maxTimeMs: 200 };
  const matchers = [{ type: "=~", name: "id", value: ".*[13]" } as const];
  const request = { matcherSets: [matchers], ...range, limit: 0 };
  const all: unknown[] = [];
  for await (const batch of block.batches()) all.push(readSeriesSet(batch));
  for await (const texts of block.symbols()) all.push(texts.map(String));
  return [
    all,
    readSeriesSet(await block.select({ matchers, ...range, limits: NO_LIMITS })),
    readSeriesSet(
      await block.select({
        matchers: [{ type: "!=", name: "zone", value: "z" }],
        ...range,
        labelsWanted: ["id"],
        limits: NO_LIMITS,
      }),
    ),
    labelSetsOf(await block.series({ ...request, seriesMax: 0 })),
    await block.labelNames(request),
    await block.labelValues("id", request),
    await block.labelValues("zone", { ...request, matcherSets: [] }),
  ];
}

test("a flipped bit anywhere: a named error or the right answer [slow]", async () => {
  const disk = new MemoryFileSystem();
  const expected = await answers(await blockOf(FIXTURES, { disk }));
  const sizes = await Promise.all(
    FILES.map(async (file) => (await disk.stat(`block/${file}`)).sizeBytes),
  );
  let refused = 0;
  const place = fc
    .constantFrom(0, 1)
    .chain((file) => fc.tuple(fc.constant(file), fc.nat((sizes[file] as number) - 1), fc.nat(7)));
  await fc.assert(
    fc.property(place, async ([file, offset, bit]) => {
      const path = `block/${FILES[file]}`;
      disk.corrupt(path, offset, 1 << bit);
      try {
        const { block } = await openLocalBlock(disk, "block");
        assert.deepEqual(await answers(block), expected);
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error;
        assert.equal(error.data["file"], path);
        refused++;
      } finally {
        disk.corrupt(path, offset, 1 << bit);
      }
    }),
    { numRuns: 600 },
  );
  assert.ok(refused > 400, `${refused} of 600 were noticed`);
});

test("a file that was cut short: a named error", async () => {
  const disk = new MemoryFileSystem();
  await blockOf(FIXTURES, { disk });
  await fc.assert(
    fc.property(
      fc.constantFrom(...FILES),
      fc.double({ min: 0, max: 0.999, noNaN: true }),
      async (file, share) => {
        const copy = disk.copy();
        const path = `block/${file}`;
        const handle = await copy.open(path, "write");
        await handle.truncate(Math.floor((await copy.stat(path)).sizeBytes * share));
        await handle.close();
        await assert.rejects(async () => {
          const { block } = await openLocalBlock(copy, "block");
          await answers(block);
        }, CorruptionError);
      },
    ),
    { numRuns: 60 },
  );
});
