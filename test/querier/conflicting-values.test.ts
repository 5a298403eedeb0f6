/** A replica that lacked an acknowledged value stores another one for its timestamp, which the quorum rejects. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { mergeSelected } from "../../src/storage/merge-answers.ts";
import { isAboutStoredData } from "../../src/storage/warnings.ts";
import { byMajority } from "../../src/tsdb/block/majority.ts";
import { ChunkMerger } from "../../src/tsdb/block/merge-chunks.ts";
import { histogram, type MixedSample } from "../testkit/histograms.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import {
  meanings,
  mixedChunks,
  mixedSeries,
  replica,
  storedSamples,
  withoutGaps,
} from "../testkit/mixed-series.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { settle } from "../testkit/test-clock.ts";
import { indexed, TieredFixture } from "./blocks/fixture.ts";
import { type Behaviour, ringFixture, SELECT_ALL } from "./ring-fixture.ts";

async function read(replicas: number[][], last?: Behaviour, request = SELECT_ALL) {
  const members = replicas.map((values, at) => ({
    id: `i${at}`,
    series: [testSeries({ __name__: "m" }, 1000, 10, values)],
    ...(last && at === replicas.length - 1 && { behaviour: last }),
  }));
  const ring = ringFixture(members, { ring: { replicationFactor: replicas.length } });
  const result = ring.queryable.select("t", request);
  await ring.clock.advance(10_000);
  const set = await result;
  await settle();
  assert.deepEqual([ring.clock.timersWaiting, ring.runningCount()], [0, 0]);
  const values = storedSamples(new ChunkMerger().merge(set, {})).map(([, value]) => value);
  return { values, warnings: set.warnings ?? [], requests: ring.requestCounts() };
}

test("the acknowledged value is returned, whichever replica has the rejected one", async () => {
  assert.deepEqual(
    await read([
      [9, 2, 3],
      [1, 9, 3],
      [1, 2, 9],
    ]),
    { values: [1, 2, 3], warnings: [], requests: [1, 1, 1] },
  );
  assert.deepEqual((await read([[9], [9], [1], [1], [1]])).values, [1]);
});

test("replicas that only lack samples, or differ outside the range, cost no further request", async () => {
  assert.deepEqual((await read([[1, 2], [1], [1, 2]])).requests, [1, 1, 0]);
  const later = await read(
    [
      [9, 2],
      [1, 2],
      [1, 2],
    ],
    undefined,
    { ...SELECT_ALL, minTimeMs: 1005 },
  );
  assert.deepEqual([later.requests, later.warnings], [[1, 1, 0], []]);
});

test("without a majority, the result has a warning that stops neither rules nor remote read", async () => {
  for (const last of [{ kind: "hangs" }, { kind: "fails", afterMs: 0 }] as const) {
    const { values, warnings } = await read(
      [
        [9, 2],
        [1, 2],
        [1, 2],
      ],
      last,
    );
    assert.equal(values.length, 2);
    assert.match(warnings.join(), /different values for one timestamp/);
    assert.ok(warnings.every(isAboutStoredData));
  }
});

test("store-gateways that differ in a value warn, unless an import may explain it", async () => {
  for (const [values, source, warnings] of [
    [[9, 2], "receive", 1],
    [[9, 2], "compactor", 1],
    [[9, 2], "upload", 0],
    [[1], "receive", 0],
  ] as const) {
    const store = new TieredFixture([new MemoryQueryable({})]);
    store.completeSinceMs = 10_000;
    store.add(indexed("A", 0, 2000, { source }), [
      testSeries({ __name__: "m" }, 1000, 10, [...values]),
    ]);
    for (const ulid of ["B", "C"]) {
      store.add(indexed(ulid, 0, 2000, { source: "receive" }), [
        testSeries({ __name__: "m" }, 1000, 10, [1, 2]),
      ]);
      store.gateways[0].blocks.delete(ulid);
    }
    const set = await store.queryable.select("t", SELECT_ALL);
    assert.equal((set.warnings ?? []).filter(isAboutStoredData).length, warnings);
  }
});

test("zeros, which may stand for a start timestamp, outvote no sample", async () => {
  assert.deepEqual((await read([[0], [7], [0]])).values, [7]);
});

async function merged(copies: { samples: readonly MixedSample[]; samplesMax: number }[]) {
  const sets = copies.map(({ samples, samplesMax }) =>
    seriesSet([{ labels: { __name__: "m" }, chunks: mixedChunks(samples, samplesMax) }]),
  );
  const conflicts: boolean[] = [];
  const set = await mergeSelected(
    sets,
    SELECT_ALL,
    byMajority(SELECT_ALL, (isTied) => conflicts.push(isTied)),
  );
  return { set, conflicts };
}

test("property: gaps, chunk bounds and bucket layouts are no conflict [slow]", async () => {
  await fc.assert(
    fc.property(mixedSeries, fc.tuple(replica, replica, replica), async (all, replicas) => {
      const copies = replicas.map((one) => ({ ...one, samples: withoutGaps(all, one.gaps) }));
      assert.deepEqual((await merged(copies)).conflicts, []);
    }),
  );
});

test("property: two of three copies win, among floats and histograms with equal sums [slow]", async () => {
  const value = fc.constantFrom<MixedSample[1]>(
    1,
    2,
    Number.NaN,
    ...[[1, 2], [2, 1], [3]].map((positiveBuckets) => histogram({ sum: 1, positiveBuckets })),
  );
  const rows = fc.array(fc.record({ right: value, wrong: value, on: fc.nat(5) }), {
    minLength: 1,
    maxLength: 30,
  });
  await fc.assert(
    fc.property(rows, fc.tuple(replica, replica, replica), async (all, replicas) => {
      const samplesOf = (copy: number) =>
        all.map(({ right, wrong, on }, at): MixedSample => [10 * at, on === copy ? wrong : right]);
      const { set, conflicts } = await merged(
        replicas.map((one, at) => ({ ...one, samples: samplesOf(at) })),
      );
      assert.deepEqual(
        meanings(storedSamples(new ChunkMerger().merge(set, {}))),
        meanings(samplesOf(-1)),
      );
      assert.ok(!conflicts.includes(true));
    }),
  );
});

test("a replica votes for the value that it would keep, not for a later one that is out of order", async () => {
  const [first, late] = [
    mixedChunks([
      [0, 5],
      [10, 5],
    ]),
    mixedChunks([[10, 9]]),
  ];
  const missed = mixedChunks([
    [0, 5],
    [10, 9],
  ]);
  const sets = [missed, [...first, ...late], [...first, ...late]].map((chunks) =>
    seriesSet([{ labels: { __name__: "m" }, chunks }]),
  );
  const set = await mergeSelected(sets, SELECT_ALL, byMajority(SELECT_ALL));
  assert.deepEqual(storedSamples(set), [
    [0, 5],
    [10, 5],
  ]);
});
