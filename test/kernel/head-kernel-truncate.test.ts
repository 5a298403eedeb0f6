import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { finish } from "../../src/base/work.ts";
import {
  assertSameSamples,
  batchOf,
  CHUNK_RANGE_MS,
  indexOf,
  LoggedHead,
} from "./head-kernel-fixture.ts";
import { rowsOf, START, windows, workOn, works } from "./head-kernel-operations.ts";
import { HeadTwin } from "./head-kernel-twin.ts";

const truncations = fc.array(fc.integer({ min: -1, max: 8 }), { minLength: 1, maxLength: 4 });

function samplesBefore(head: LoggedHead, beforeMs: number): number {
  return [...head.readAll().values()]
    .flat()
    .flatMap((chunk) => chunk.samples)
    .filter(({ time }) => Number(time) < beforeMs).length;
}

describe("truncating a head kernel", () => {
  it("forgets whole chunks, series and pairs, and ids may come back", async () => {
    await fc.assert(
      fc.property(
        works,
        truncations,
        windows,
        fc.integer({ min: 1, max: 20 }),
        (all, cuts, window, slice) => {
          const head = new LoggedHead();
          const twin = new HeadTwin();
          const options = { seriesMax: 0, outOfOrderWindowMs: window };
          // The same work after each cut brings back what went.
          for (const cut of cuts) {
            for (const work of all) {
              const rows = rowsOf(twin, work);
              const report = head.append(batchOf(rows, true), options);
              const expected = twin.append(rows, true, options);
              assert.equal(report.acceptedSamples, expected.acceptedSamples);
              assert.equal(report.createdSeries, expected.createdSeries);
            }
            const newest = twin.maxTime ?? START;
            const before = newest - (BigInt(cut) * BigInt(CHUNK_RANGE_MS)) / 2n;
            assert.equal(head.truncate(Number(before), slice), twin.truncate(before));
            assert.deepEqual(head.readAll(), twin.readAll());
            assert.equal(head.kernel.seriesCount, twin.series.size);
            assert.equal(head.kernel.minTimeMs, twin.minTime && Number(twin.minTime));
            const index = new Map(
              [...indexOf(head.kernel)].map(([key, refs]) => [key, refs.length]),
            );
            assert.deepEqual(index, twin.index());
            assert.equal(head.kernel.labelPairCount, index.size);
          }
        },
      ),
      { numRuns: 100 },
    );
  });

  it("is replayed from the removals in the log, with pairs that came back under new ids", async () => {
    await fc.assert(
      fc.property(works, truncations, windows, (all, cuts, window) => {
        const head = new LoggedHead();
        const twin = new HeadTwin();
        const options = { seriesMax: 0, outOfOrderWindowMs: window };
        for (const cut of cuts) {
          for (const work of all) {
            const rows = rowsOf(twin, work);
            head.append(batchOf(rows, true), options);
            twin.append(rows, true, options);
          }
          const before = (twin.maxTime ?? START) - (BigInt(cut) * BigInt(CHUNK_RANGE_MS)) / 2n;
          head.truncate(Number(before));
          twin.truncate(before);
        }
        const copy = new LoggedHead(77n).mustReplay(head.log);
        assert.equal(copy.kernel.takeSkippedRows(), 0);
        assert.equal(copy.kernel.seriesCount, head.kernel.seriesCount);
        assertSameSamples(copy, head);
        // Before the index is cleaned, pairs name series that are gone, but each pair is there once.
        for (const [key, refs] of indexOf(head.kernel)) {
          const found = indexOf(copy.kernel).get(key) ?? [];
          for (const ref of refs) assert.ok(found.includes(ref), `${key} finds series ${ref}`);
        }
        copy.kernel.finishTruncate(true, 1, 0);
        assert.deepEqual(indexOf(copy.kernel), indexOf(head.kernel));
        assert.equal(copy.kernel.labelPairCount, head.kernel.labelPairCount);
      }),
      { numRuns: 100 },
    );
  });

  it("keeps what comes between the cut and the trim, also for times that are cut", async () => {
    await fc.assert(
      fc.property(works, works, windows, fc.boolean(), (before, between, window, isRepeated) => {
        const head = new LoggedHead();
        const twin = new HeadTwin();
        for (const work of before) workOn(head, twin, work, window);
        const newest = Number(twin.maxTime ?? START);
        const cutAt = Math.floor(newest / CHUNK_RANGE_MS) * CHUNK_RANGE_MS;
        const inCut = samplesBefore(head, cutAt);
        // A cut whose block was not written leaves its marks to the next one.
        if (isRepeated) head.cut(cutAt - CHUNK_RANGE_MS);
        const chunkCount = head.cut(cutAt).reduce((sum, cut) => sum + cut.chunkFiles.length, 0);
        assert.equal(chunkCount > 0, inCut > 0);
        for (const work of between) workOn(head, twin, work, window);
        const all = samplesBefore(head, Infinity);
        head.trim();
        assert.equal(samplesBefore(head, Infinity), all - inCut);
        const copy = new LoggedHead(77n).mustReplay(head.log);
        copy.kernel.finishTruncate(true, 1, 0);
        assertSameSamples(copy, head);
      }),
      { numRuns: 100 },
    );
  });

  it("gives series that come back new refs", () => {
    const head = new LoggedHead();
    const rows = (time: number) => [{ series: 1, samples: [{ time: BigInt(time), bits: 1n }] }];
    head.append(batchOf(rows(1000), true));
    assert.equal(head.truncate(2000), 1);
    assert.deepEqual(indexOf(head.kernel), new Map());
    assert.equal(head.kernel.minTimeMs, undefined);
    assert.deepEqual([...head.append(batchOf(rows(3000), false)).unknownSeries], [0]);
    assert.equal(head.append(batchOf(rows(3000), true)).createdSeries, 1);
    assert.equal(head.kernel.refEnd, 2);
    assert.deepEqual([...indexOf(head.kernel).values()], [[1], [1], [1]]);
  });

  it("purges postings in slices, and at the end what was removed meanwhile", () => {
    const head = new LoggedHead();
    const { kernel } = head;
    const labels = (series: number): [string, string][] => [
      ["all", "1"],
      ["n", `${series % 3}`],
    ];
    const push = (series: number, time: bigint): void =>
      void head.append(batchOf([{ series, samples: [{ time, bits: 0n }] }], true, labels));
    for (const [series, time] of [10n, 10n, 10n, 30n].entries()) push(series, time);
    head.cut(20, 10);
    kernel.trimSlice({ fromRef: 1, toRef: 3 });
    let from = kernel.purgeSlice(0, 1);
    assert.notEqual(from, 0);
    // Its first pair is behind the pass.
    kernel.trimSlice({ fromRef: 0, toRef: 1 });
    while (from !== 0) from = kernel.purgeSlice(from, 1);
    // Its second pair has no series at this moment.
    push(4, 30n);
    kernel.finishTruncate(true, 1, 0);
    assert.deepEqual([...indexOf(kernel).values()].map(String).sort(), ["3", "3,4", "4"]);
    assert.equal(kernel.labelPairCount, 3);
  });

  it("says which head-chunk files are still in use", () => {
    const head = new LoggedHead();
    const { kernel } = head;
    const fill = (file: number, series: number, time: number): void => {
      head.frames.file = file;
      const samples = Array.from({ length: 121 }, (_, i) => ({ time: BigInt(time + i), bits: 0n }));
      head.append(batchOf([{ series, samples }], true));
    };
    fill(3, 0, 1000);
    fill(4, 1, 2000);
    fill(6, 2, 3000);
    assert.deepEqual([...kernel.finishTruncate(false, 3, 4)], [1, 1, 0, 1]);
    head.cut(2500, 10);
    kernel.trimSlice({ fromRef: 0, toRef: 10 });
    assert.deepEqual([...kernel.finishTruncate(true, 3, 4)], [0, 0, 0, 1]);
    assert.deepEqual([...kernel.finishTruncate(true, 7, 2)], [0, 0]);
  });

  it("counts series by their newest sample", () => {
    const head = new LoggedHead();
    const rows = [10, 20, 30].map((time, series) => ({
      series,
      samples: [{ time: BigInt(time), bits: 0n }],
    }));
    head.append(batchOf(rows, true));
    assert.deepEqual(
      [0, 11, 30, 31].map((since) => finish(head.kernel.reader.census(since)).activeSeries),
      [3, 2, 1, 0],
    );
  });

  it("goes through refs that lie in pages long given back", () => {
    const head = new LoggedHead();
    const labels = (series: number): [string, string][] => [["n", `${series}`]];
    for (let round = 0; round < 5; round++) {
      const time = BigInt(round * 10);
      const rows = Array.from({ length: 1500 }, (_, i) => ({
        series: round * 1500 + i,
        samples: [{ time, bits: 0n }],
      }));
      head.append(batchOf(rows, true, labels));
      head.truncate(round * 10, 1000);
    }
    assert.equal(finish(head.kernel.reader.census(0)).activeSeries, 1500);
    assert.equal(head.readAll().size, 1500);
    const state = [...head.exportState(10_000)];
    const copy = new LoggedHead(1n, head.frames).mustReplay(state);
    assert.deepEqual(copy.readAll(), head.readAll());
    assert.equal(head.truncate(1000, 700), 1500);
  });
});
