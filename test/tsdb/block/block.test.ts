import assert from "node:assert/strict";
import { describe, it, test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import { labelValue } from "../../../src/model/labels.ts";
import { labelSetsOf } from "../../testkit/memory-queryable.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { columnsOf } from "../../testkit/xor.ts";
import {
  matcherLists,
  matchingSeries,
  type PlainSeries,
  seriesLists,
} from "../head/head-index-fixture.ts";
import { blockOf, byLabels, NO_LIMITS, recordOf } from "./fixtures.ts";

const ALL_TIME = { minTimeMs: 0, maxTimeMs: 10_000 };

/** One sample a series, as the fixtures of the head have them. */
function fixturesOf(list: readonly PlainSeries[]) {
  return list.map(({ labels, timeMs }) => ({
    labels: recordOf(labels),
    chunks: cutChunks(columnsOf([[timeMs, timeMs / 2]])),
  }));
}

describe("a block answers what a walk over all series finds", () => {
  it("select", async () => {
    await fc.assert(
      fc.property(seriesLists, matcherLists, async (list, matchers) => {
        const sorted = list.toSorted(byLabels);
        const block = await blockOf(fixturesOf(list));
        const set = await block.select({
          matchers,
          ...ALL_TIME,
          maxTimeMs: 1010,
          limits: NO_LIMITS,
        });
        const expected = matchingSeries(sorted, matchers)
          .map((i) => sorted[i] as PlainSeries)
          .filter(({ timeMs }) => timeMs <= 1010)
          .map(({ labels, timeMs }) => [
            labels.map(({ name, value }) => `${name}=${value}`).join(","),
            [[timeMs, String(timeMs / 2)]],
          ]);
        assert.deepEqual(Object.entries(readSeriesSet(set)), expected);
      }),
      { numRuns: 200 },
    );
  });

  it("series, label names and values", async () => {
    const sets = fc.array(matcherLists, { maxLength: 2 });
    await fc.assert(
      fc.property(seriesLists, sets, async (list, matcherSets) => {
        const sorted = list.toSorted(byLabels);
        const block = await blockOf(fixturesOf(list));
        const request = { matcherSets, ...ALL_TIME, limit: 0 };
        const found = sorted.filter(
          (_, i) =>
            matcherSets.length === 0 ||
            matcherSets.some((set) => matchingSeries(sorted, set).includes(i)),
        );
        assert.deepEqual(
          labelSetsOf(await block.series({ ...request, seriesMax: 0 })),
          found.map(({ labels }) => labels),
        );
        const names = new Set(found.flatMap(({ labels }) => labels.map(({ name }) => name)));
        assert.deepEqual(await block.labelNames(request), sortedTexts(names));
        const values = new Set(found.map(({ labels }) => labelValue(labels, "pod")));
        values.delete("");
        assert.deepEqual(await block.labelValues("pod", request), sortedTexts(values));
      }),
      { numRuns: 200 },
    );
  });
});

test("a block of thousands of series finds any of them, and all as a source of series [slow]", async () => {
  const fixtures = Array.from({ length: 5000 }, (_, i) => ({
    labels: { __name__: "m", id: `id-${i}`, kind: `k${i % 3}`, empty: "" },
    chunks: cutChunks(columnsOf([[1000 + i, i]])),
  }));
  const block = await blockOf(fixtures, { segmentBytesMax: 10_000, batchSize: 700, isOwn: true });
  assert.ok(block.header.memoryBytes < 20_000);
  for (const id of ["id-0", "id-31", "id-4999", "id-777"]) {
    const set = await block.select({
      matchers: [{ type: "=", name: "id", value: id }],
      minTimeMs: 0,
      maxTimeMs: 100_000,
      labelsWanted: ["id"],
      limits: NO_LIMITS,
    });
    const number = Number(id.slice(3));
    assert.deepEqual(readSeriesSet(set), { [`id=${id}`]: [[1000 + number, String(number)]] });
  }
  const all: Record<string, unknown> = {};
  for await (const batch of block.batches()) Object.assign(all, readSeriesSet(batch));
  assert.equal(Object.keys(all).length, 5000);
  assert.deepEqual(all["__name__=m,empty=,id=id-123,kind=k0"], [[1123, "123"]]);
});

test("a query that passes a limit is refused", async () => {
  const block = await blockOf(
    Array.from({ length: 10 }, (_, i) => ({
      labels: { id: `${i}` },
      chunks: cutChunks(
        columnsOf([
          [1000, 1],
          [2000, 2],
        ]),
        1,
      ),
    })),
  );
  const limits = { seriesMax: 10, chunksMax: 20, chunkBytesMax: 400 };
  const select = async (changed: object) =>
    await block.select({ matchers: [], ...ALL_TIME, limits: { ...limits, ...changed } });
  assert.equal((await select({})).seriesCount, 10);
  const refusal = (code: string) => (error: unknown) =>
    error instanceof OpError && error.code === code;
  await assert.rejects(select({ seriesMax: 9 }), refusal("max-series-per-query"));
  await assert.rejects(select({ chunksMax: 19 }), refusal("max-chunks-per-query"));
  await assert.rejects(select({ chunkBytesMax: 200 }), refusal("max-chunks-bytes-per-query"));
});

test("a block without series answers nothing", async () => {
  const block = await blockOf([]);
  assert.equal(
    (await block.select({ matchers: [], ...ALL_TIME, limits: NO_LIMITS })).seriesCount,
    0,
  );
  assert.deepEqual(await block.labelNames({ matcherSets: [], ...ALL_TIME, limit: 0 }), []);
  for await (const _ of block.batches()) assert.fail("there is no series");
});

function sortedTexts(texts: Iterable<string>): string[] {
  return [...texts].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
}
