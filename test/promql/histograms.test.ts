/** What scripts cannot say about native histograms: overlapping chunks, limits, and the exact JSON. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { ChunkMerger } from "../../src/tsdb/block/merge-chunks.ts";
import { type AnySample, mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import { meanings, storedSamples } from "../testkit/mixed-series.ts";
import { type ChunkFixture, type SeriesFixture, seriesSet } from "../testkit/series-set.ts";
import { HOUR, windowChunks } from "./downsampled-fixture.ts";
import { histogramData, SCRAPE_MS, SCRAPES } from "./generator/histogram-data.ts";
import { pointsOf, type Question, run, textOf } from "./histogram-fixture.ts";
import { assertNearPoints } from "./near-points.ts";

const counted = (count: number) => histogram({ sum: count, positiveBuckets: [count] });
const at = (query: string, timeMs: number): Question => ({
  query,
  startMs: timeMs,
  endMs: timeMs,
  stepMs: 0,
});

function seriesOf(...chunks: ChunkFixture[][]): SeriesFixture[] {
  const startOf = ({ columns }: ChunkFixture): number => Number(columns.timestampsMs[0]);
  return [
    { labels: { __name__: "h" }, chunks: chunks.flat().sort((a, b) => startOf(a) - startOf(b)) },
  ];
}

test("samples spread over overlapping chunks give what one run of chunks gives [slow]", async () => {
  const all = await histogramData(2, 0);
  // Bit r: replica r has the sample.
  const holders = fc.array(fc.integer({ min: 1, max: 7 }), {
    minLength: SCRAPES,
    maxLength: SCRAPES,
  });
  const queries = ["h", "rate(h[2m])", "irate(h[1m])", "resets(h[5m])", "count_over_time(h[3m])"];
  await fc.assert(
    fc.property(
      fc.constantFrom(...all),
      holders,
      fc.integer({ min: 2, max: 30 }),
      ({ samples }, held, size) => {
        const replicas = [0, 1, 2].map((r) =>
          mixedChunks(
            samples.filter((_, i) => (held[i]! >> r) & 1),
            size + r,
          ),
        );
        for (const query of queries) {
          const question = { query, startMs: 0, endMs: SCRAPES * SCRAPE_MS, stepMs: 20_000 };
          const wanted = pointsOf(run(question, seriesOf(mixedChunks(samples))));
          assertNearPoints(pointsOf(run(question, seriesOf(...replicas))), wanted, query);
        }
      },
    ),
    { seed: 1, numRuns: 40 },
  );
});

test("changes does not count the empty buckets that only one chunk lists", () => {
  const sides = (positiveBuckets: number[], negativeBuckets: number[]) =>
    histogram({ positiveBuckets, negativeBuckets });
  const values = [
    sides([1], []),
    sides([1, 0], [0]),
    sides([1], []),
    sides([0, 1], []),
    sides([], [0, 1]),
    sides([0], [0, 1, 0]),
    { ...sides([], [0, 1]), schema: 1 },
    { ...sides([0], [0, 1]), schema: 1, sum: 2 },
  ];
  const samples = values.map((value, i): AnySample => [i * 1000, value]);
  for (const size of [1, 2, 3, 120]) {
    const answer = run(at("changes(h[1m])", 10_000), seriesOf(mixedChunks(samples, size)));
    assert.match(textOf(answer), /"value":\[10,"4"\]/, `chunks of ${size}`);
  }
});

test("a late sample between two of a chunk can reveal a reset", () => {
  const inOrder = mixedChunks([
    [0, counted(1)],
    [20, counted(2)],
    [40, counted(3)],
  ]);
  const late = mixedChunks([[10, counted(9)]]);
  assert.match(textOf(run(at("resets(h[1m])", 40), seriesOf(inOrder))), /"0"\]/);
  assert.match(textOf(run(at("resets(h[1m])", 40), seriesOf(inOrder, late))), /"1"\]/);
});

test("of a float and a histogram at the same time, that of the earlier chunk counts", () => {
  const floats = (fromMs: number) =>
    mixedChunks([
      [fromMs, 5],
      [10, 6],
    ]);
  const histograms = (fromMs: number) =>
    mixedChunks([
      [fromMs, counted(5)],
      [10, counted(6)],
    ]);
  assert.match(
    textOf(run(at("h", 10), seriesOf(floats(0), histograms(1)))),
    /"value":\[0.010,"6"\]/,
  );
  assert.match(
    textOf(run(at("h", 10), seriesOf(floats(1), histograms(0)))),
    /"histogram":\[0.010,\{"count":"6"/,
  );
  assert.match(
    textOf(run(at("count_over_time(h[1m])", 10), seriesOf(floats(1), histograms(0)))),
    /"3"\]/,
  );
});

test("a zero loses to any other sample at its time, whichever chunk is the earlier", () => {
  const types = [
    (count: number) => count,
    (count: number) => (count === 0 ? histogram() : counted(count)),
  ];
  for (const [zero, real] of types.flatMap((one) => types.map((other) => [one, other] as const))) {
    const [first, last] = [[0, real(4)] as const, [20, real(3)] as const];
    const splits = [
      [mixedChunks([first, [10, zero(0)], last]), mixedChunks([[10, real(5)]])],
      [mixedChunks([first, [10, real(5)]]), mixedChunks([[10, zero(0)], last])],
    ];
    for (const query of ["h offset 10ms", "resets(h[1m])", "increase(h[25ms])"]) {
      const whole = seriesOf(mixedChunks([first, [10, real(5)], last]));
      for (const chunks of splits) {
        assert.equal(
          textOf(run(at(query, 20), seriesOf(...chunks))),
          textOf(run(at(query, 20), whole)),
        );
      }
    }
  }
});

test("a stale marker loses to any sample at its time, in queries and in merges [slow]", () => {
  const types = [
    (count: number) => count,
    (count: number) => (count === 0 ? histogram() : counted(count)),
  ];
  const pairs = types.flatMap((one) => types.map((other) => [one, other] as const));
  for (const [ended, goesOn] of pairs) {
    for (const [endedMs, goesOnMs, count] of [
      [0, 5, 0],
      [5, 0, 0],
      [0, 5, 7],
      [5, 0, 7],
    ] as const) {
      const earlier: AnySample[] = [[endedMs, ended(3)]];
      const later: AnySample[] = [
        [goesOnMs, goesOn(4)],
        [10, goesOn(count)],
      ];
      const whole = seriesOf(mixedChunks([...earlier, ...later].sort(([a], [b]) => a - b)));
      const split = seriesOf(mixedChunks([...earlier, [10, "stale"]]), mixedChunks(later));
      for (const query of ["h", "count_over_time(h[1m])"]) {
        assert.equal(textOf(run(at(query, 10), split)), textOf(run(at(query, 10), whole)));
      }
      const [merged, expected] = [split, whole].map((series) =>
        meanings(storedSamples(new ChunkMerger().merge(seriesSet(series)))),
      );
      assert.deepEqual(merged, expected);
    }
  }
});

test("results have Prometheus' JSON, with its bucket bounds to the last digit", () => {
  const both = histogram({
    schema: 1,
    sum: 1e21,
    zeroThreshold: 0.75,
    zeroCount: 1,
    positiveBuckets: [2, 0, 4],
    negativeBuckets: [0, 3],
  });
  const text =
    '{"count":"10","sum":"1e+21","buckets":[[1,"-1.414213562373095","-1","3"],[3,"-0.75","0.75","1"],' +
    '[0,"0.75","1","2"],[0,"1.414213562373095","2","4"]]}';
  const series = seriesOf(
    mixedChunks([
      [1000, both],
      [2000, 7],
      [3000, histogram()],
    ]),
  );
  const metric = '{"metric":{"__name__":"h"}';
  const empty = '[3,{"count":"0","sum":"0"}]';
  assert.equal(
    textOf(run(at("h", 1000), series)),
    `{"resultType":"vector","result":[${metric},"histogram":[1,${text}]}]}`,
  );
  const matrix = `{"resultType":"matrix","result":[${metric},"values":[[2,"7"]],"histograms":[[1,${text}],${empty}]}]}`;
  assert.equal(textOf(run(at("h[1m]", 3000), series)), matrix);
  assert.equal(
    textOf(run({ query: "h", startMs: 1000, endMs: 3000, stepMs: 1000 }, series)),
    matrix,
  );
  assert.equal(
    textOf(run(at("h[1s]", 3000), series)),
    `{"resultType":"matrix","result":[${metric},"histograms":[${empty}]}]}`,
  );
});

test("a truncated chunk fails the query", () => {
  const [chunk] = mixedChunks([
    [0, counted(1)],
    [20, counted(2000)],
  ]);
  const answer = run(at("h", 20), seriesOf([{ ...chunk!, bytes: chunk!.bytes!.subarray(0, -3) }]));
  assert.ok(!answer.ok);
  assert.match(answer.message, /malformed chunk: it ends early/);
});

test("histograms count against the limits by their size, where they are held [slow]", () => {
  const wide = Array.from(
    { length: 100 },
    (_, i): AnySample => [
      i * 1000,
      histogram({ positiveBuckets: Array.from({ length: 200 }, () => i + 1) }),
    ],
  );
  const chunks = mixedChunks(wide);
  const series = Array.from({ length: 50 }, (_, i) => ({
    labels: { __name__: "h", i: `${i}` },
    chunks,
  }));
  const failureOf = (
    query: string,
    limits: NonNullable<Question["limits"]>,
  ): string | undefined => {
    const answer = run({ query, startMs: 0, endMs: 99_000, stepMs: 1000, limits }, series);
    return answer.ok ? undefined : answer.kind;
  };
  const memory = "max-estimated-memory-consumption-per-query";
  // One series takes 245 kB, and all of them 12 MB.
  for (const query of ["h", "h + h", "count(sum by (i) (h))", "count(last_over_time(h[2m:1s]))"]) {
    assert.equal(failureOf(query, { samplesMax: 100_000 }), "execution", query);
    assert.equal(failureOf(query, { samplesMax: 0, memoryBytesMax: 4e6 }), memory, query);
  }
  for (const query of [
    "sum(rate(h[1m]))",
    "histogram_quantile(0.9, h)",
    "sum(h) / count(h) + sum(h)",
  ]) {
    assert.equal(failureOf(query, { samplesMax: 100_000, memoryBytesMax: 4e6 }), undefined, query);
  }
  const chunkBytes = 50 * chunks[0]!.bytes!.length;
  assert.equal(
    failureOf("count(h)", { samplesMax: 0, memoryBytesMax: chunkBytes + 100_000 }),
    memory,
  );
  const answer = run(at("count(h)", 99_000), series);
  assert.equal(answer.ok && answer.stats.decodedSamples, 5000);
});

test("downsampled floats and histograms at full resolution share a set, and a series", async () => {
  const minutes = (fromMs: number) =>
    Array.from({ length: 120 }, (_, i) => fromMs + i * 60_000 + 1000);
  const floats = minutes(0).map((timeMs, i): [number, number] => [timeMs, 60 * i]);
  const windows = await windowChunks(floats);
  const histograms = (fromMs: number) =>
    mixedChunks(minutes(fromMs).map((timeMs, i) => [timeMs, counted(60 * i)]));
  const series = [
    { labels: { __name__: "h", kind: "floats" }, chunks: windows },
    { labels: { __name__: "h", kind: "histograms" }, chunks: histograms(0) },
    { labels: { __name__: "h", kind: "both" }, chunks: [...windows, ...histograms(2 * HOUR)] },
  ];
  const valuesOf = (query: string, timeMs: number): number[] => {
    const points = pointsOf(run({ ...at(query, timeMs), resolutionMaxMs: 300_000 }, series));
    return [...points.values()].map(([value]) => Number(value!.toFixed(6)));
  };
  assert.deepEqual(valuesOf("count_over_time(h[4h])", 4 * HOUR), [240, 120, 120]);
  assert.deepEqual(valuesOf("rate(h[1h])", 2 * HOUR), [1, 1, 1]);
  assert.deepEqual(valuesOf("histogram_count(rate(h[1h]))", 2 * HOUR), [1]);
  assert.deepEqual(valuesOf("histogram_count(rate(h[1h]))", 4 * HOUR), [1]);
  assert.deepEqual(valuesOf("avg_over_time(h[2h])", 2 * HOUR), [3570, 3570, 3570]);
  assert.deepEqual(valuesOf("avg_over_time(h[4h])", 4 * HOUR), [3570, 3570]);
});
