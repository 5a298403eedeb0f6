import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { finish } from "../../../src/base/work.ts";
import {
  KNOWN_DELETIONS_DEFAULTS,
  KnownDeletions,
} from "../../../src/blocks/deletions/known-deletions.ts";
import type { SeriesDeletion } from "../../../src/blocks/deletions/series-deletions.ts";
import { WithoutDeleted } from "../../../src/blocks/deletions/without-deleted.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { readAggregates } from "../../../src/storage/aggregate-parts.ts";
import { chunkBytes } from "../../../src/storage/opaque-chunks.ts";
import type { Queryable } from "../../../src/storage/queryable.ts";
import { type SelectRequest, UNKNOWN_STATE } from "../../../src/storage/queryable.ts";
import { decodeSpans } from "../../../src/storage/span-codec.ts";
import { queryWindows } from "../../../src/tsdb/downsample/query-windows.ts";
import { HOUR, MINUTE, windowChunks } from "../../promql/downsampled-fixture.ts";
import { MemoryLogger } from "../../testkit/loggers.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { labelsOf, MemoryQueryable, type TestSeries } from "../../testkit/memory-queryable.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { cutChunks, seriesSet } from "../../testkit/series-set.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { downsampled, setOf } from "../../tsdb/downsample/fixtures.ts";

const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
const EVERYTHING = { minTimeMs: 0, maxTimeMs: 1000 };

/** Selectors and what they mean. */
const SELECTORS: Readonly<Record<string, (series: { job: string; pod: string }) => boolean>> = {
  '{job="a"}': ({ job }) => job === "a",
  '{job=~"a|b",pod!="0"}': ({ job, pod }) => job !== "c" && pod !== "0",
  'up{pod=""}': ({ pod }) => pod === "",
  'up{job!~"a.*"}': ({ job }) => job !== "a",
};
/** Enough matchers that the series which none selects cannot be asked for exactly. */
const WIDE: typeof SELECTORS = {
  ...SELECTORS,
  '{pod!=""}': ({ pod }) => pod !== "",
  'up{job="b",pod=~"0|",x="",y=""}': ({ job, pod }) => job === "b" && pod !== "1",
  'up{x="",y="",pod="1",job!="a"}': ({ job, pod }) => job !== "a" && pod === "1",
};
const SERIES = ["a", "b", "c"].flatMap((job) => ["", "0", "1"].map((pod) => ({ job, pod })));

type Row = [labels: string, samples: [number, string][]];

/** A chunk may be left with a time in which it has no sample. */
function filled(rows: readonly Row[]): Row[] {
  return rows.filter(([, samples]) => samples.length > 0);
}

function without(
  source: MemoryQueryable,
  deletions: readonly SeriesDeletion[],
  inexactSinceMs = Infinity,
): WithoutDeleted {
  const known = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
    bucket: new MemoryBucket(),
    clock: new TestClock(),
    logger: new MemoryLogger(),
    limits: { forTenant: () => ({ ...defaultConfig().limits, adminApiEnabled: true }) },
  });
  known.learn("t", { deletions, lastRequestedAtMs: 0 });
  return new WithoutDeleted(source, known, () => inexactSinceMs);
}

test("a query has what was not deleted, and all of it [slow]", async () => {
  const time = fc.integer({ min: 0, max: 60 });
  const deletion = fc.record({
    selectors: fc.uniqueArray(fc.constantFrom(...Object.keys(SELECTORS)), {
      minLength: 1,
      maxLength: 2,
    }),
    from: time,
    to: time,
  });
  const chunks = fc.uniqueArray(time, { minLength: 1, maxLength: 30 });
  await fc.assert(
    fc.property(
      fc.array(deletion, { maxLength: 4 }),
      fc.array(chunks, { minLength: SERIES.length, maxLength: SERIES.length }),
      fc.integer({ min: 1, max: 12 }),
      async (policy, times, chunkSamples) => {
        const series = SERIES.map(({ job, pod }, i): TestSeries => {
          const labels = labelsOf({ __name__: "up", job, ...(pod === "" ? {} : { pod }) });
          const samples = times[i]!.sort((a, b) => a - b).map((at) => [at, at + i] as const);
          const cut: (readonly (readonly [number, number])[])[] = [];
          while (samples.length > 0) cut.push(samples.splice(0, chunkSamples));
          return { labels, chunks: cut };
        });
        const deletions = policy.map(({ selectors, from, to }, i) => ({
          id: String(i),
          selectors,
          minTimeMs: Math.min(from, to),
          maxTimeMs: Math.max(from, to),
          requestedAtMs: 0,
        }));
        const isLeft = (i: number, at: number): boolean =>
          !deletions.some(
            ({ selectors, minTimeMs, maxTimeMs }) =>
              at >= minTimeMs &&
              at <= maxTimeMs &&
              selectors.some((selector) => SELECTORS[selector]!(SERIES[i]!)),
          );
        const source = new MemoryQueryable({ t: series });
        const request = { ...EVERYTHING, matchers: [], limits: NO_LIMITS };
        const all = readSeriesSet(await source.select("t", request));
        const expected = Object.entries(all).map(
          ([labels, samples], i): Row => [labels, samples.filter(([at]) => isLeft(i, at))],
        );
        const found = readSeriesSet(await without(source, deletions).select("t", request));
        assert.deepEqual(filled(Object.entries(found)), filled(expected));
      },
    ),
  );
});

test("a series and its labels are listed as long as it has a sample left [slow]", async () => {
  const time = fc.integer({ min: 0, max: 20 });
  const selectors = fc.uniqueArray(fc.constantFrom(...Object.keys(WIDE)), {
    minLength: 1,
    maxLength: 3,
  });
  const deletion = fc.record({
    selectors,
    from: fc.oneof(fc.constant(0), time),
    to: fc.oneof(fc.constant(20), time),
  });
  const times = fc.uniqueArray(time, { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(
      fc.array(deletion, { maxLength: 4 }),
      fc.array(times, { minLength: SERIES.length, maxLength: SERIES.length }),
      fc.nat(2),
      fc.boolean(),
      async (policy, allTimes, limit, isPrometheus) => {
        const deletions = policy.map(({ selectors, from, to }, i) => ({
          id: String(i),
          selectors,
          minTimeMs: Math.min(from, to),
          maxTimeMs: Math.max(from, to),
          requestedAtMs: 0,
        }));
        const isLeft = (i: number, at: number): boolean =>
          !deletions.some(
            (one) =>
              at >= one.minTimeMs &&
              at <= one.maxTimeMs &&
              one.selectors.some((text) => WIDE[text]!(SERIES[i]!)),
          );
        const stored = (keeps: typeof isLeft): MemoryQueryable => {
          const all = SERIES.map(
            ({ job, pod }, i): TestSeries => ({
              labels: labelsOf({ __name__: "up", job, ...(pod === "" ? {} : { pod }) }),
              chunks: allTimes[i]!.toSorted((a, b) => a - b)
                .filter((at) => keeps(i, at))
                .map((at) => [[at, 1]]),
            }),
          );
          return new MemoryQueryable({ t: all.filter(({ chunks }) => chunks.length > 0) });
        };
        const [source, expected] = [stored(() => true), stored(isLeft)];
        // Blocks and heads tell labels whatever the time, and a Prometheus also series.
        const exact = stored(() => true);
        source.labelNames = (tenant, one) => exact.labelNames(tenant, { ...one, ...EVERYTHING });
        source.labelValues = (tenant, name, one) =>
          exact.labelValues(tenant, name, { ...one, ...EVERYTHING });
        if (isPrometheus)
          source.series = (tenant, one) => exact.series(tenant, { ...one, ...EVERYTHING });
        const request = { ...EVERYTHING, matcherSets: [], limit, seriesMax: 0 };
        const listed = async (from: Queryable) => [
          await from.labelNames("t", request),
          await from.labelValues("t", "job", request),
          await from.labelValues("t", "pod", request),
          Object.keys(readSeriesSet(await from.series("t", request))).sort(),
        ];
        assert.deepEqual(
          await listed(without(source, deletions, isPrometheus ? 0 : Infinity)),
          await listed(expected),
        );
      },
    ),
    { numRuns: 300 },
  );
});

test("labels that deletions select by are fetched, whatever the query wants", async () => {
  const source = new MemoryQueryable({ t: [] });
  const deletion = { id: "1", minTimeMs: 5, maxTimeMs: 7, requestedAtMs: 0 };
  const queryable = without(source, [{ ...deletion, selectors: ['{zone="x"}'] }]);
  const request = { matchers: [], limits: NO_LIMITS, labelsWanted: ["job"] };
  await queryable.select("t", { ...request, ...EVERYTHING });
  await queryable.select("t", { ...request, minTimeMs: 2 * HOUR, maxTimeMs: 3 * HOUR });
  const wanted = source.selects.map(({ labelsWanted }) => labelsWanted);
  assert.deepEqual(wanted, [["job", "zone"], ["job"]]);
});

test("a limit on series is not passed on where the first ones may be deleted", async (t) => {
  const source = new MemoryQueryable({ t: [] });
  const series = t.mock.method(source, "series");
  const deletion = { id: "1", minTimeMs: 5, maxTimeMs: 7, requestedAtMs: 0 };
  const queryable = without(source, [{ ...deletion, selectors: ['{zone="x"}'] }]);
  const request = { matcherSets: [], seriesMax: 0, limit: 3 };
  await queryable.series("t", { ...request, ...EVERYTHING });
  await queryable.series("t", { ...request, minTimeMs: 8, maxTimeMs: 9 });
  assert.deepEqual(
    series.mock.calls.map((call) => call.arguments[1].limit),
    [0, 3],
  );
});

test("a deletion inside a downsampled window reads finer data, or else hides all of the window", async (t) => {
  const samples = Array.from({ length: 15 }, (_, i) => [i * MINUTE, i] as const);
  const chunks = await windowChunks(samples);
  const read = async (selector: string, [from, to]: [number, number], maxTimeMs = HOUR) => {
    const source = new MemoryQueryable({ t: [] });
    const asked: unknown[] = [];
    // Raw data has expired.
    t.mock.method(source, "select", async (_: string, { hints }: SelectRequest) => {
      asked.push(hints?.resolutionMaxMs);
      return seriesSet([{ labels: { __name__: "m" }, chunks }]);
    });
    const span = { minTimeMs: from * MINUTE, maxTimeMs: to * MINUTE };
    const queryable = without(source, [
      { id: "1", selectors: [selector], ...span, requestedAtMs: 0 },
    ]);
    const hints = { resolutionMaxMs: HOUR, aggregates: ["max"] as const };
    const set = await queryable.select("t", {
      matchers: [],
      limits: NO_LIMITS,
      minTimeMs: 0,
      maxTimeMs,
      hints,
    });
    return {
      asked,
      left: Array.from(set.chunkMinTimesMs, (ms, i) => [ms, set.chunkMaxTimesMs[i]]),
    };
  };
  const cut = {
    asked: [HOUR, 0],
    left: [
      [0, 5 * MINUTE - 1],
      [10 * MINUTE, 14 * MINUTE],
    ],
  };
  assert.deepEqual(await read("m", [8, 9]), cut);
  assert.deepEqual(await read("m", [8, 9], 6 * MINUTE), cut, "the query ends before the deletion");
  assert.deepEqual(await read("m", [0, 20]), { asked: [HOUR], left: [] });
  assert.deepEqual(await read("m", [14.5, 20]), { asked: [HOUR], left: [[0, 14 * MINUTE]] });
  assert.deepEqual(await read("other", [8, 9]), { asked: [HOUR], left: [[0, 14 * MINUTE]] });
});

test("a deleted spike leaves a downsampled counter before the block is rewritten", async (t) => {
  const samples = Array.from({ length: 15 }, (_, i) => [i * MINUTE, i === 7 ? 1e6 : i] as const);
  const chunks = await windowChunks(samples);
  const source = new MemoryQueryable({ t: [] });
  t.mock.method(source, "select", async () => seriesSet([{ labels: { __name__: "m" }, chunks }]));
  const span = { minTimeMs: 7 * MINUTE, maxTimeMs: 7 * MINUTE };
  const queryable = without(source, [{ id: "1", selectors: ["m"], ...span, requestedAtMs: 0 }]);
  const set = await queryable.select("t", {
    matchers: [],
    limits: NO_LIMITS,
    minTimeMs: 0,
    maxTimeMs: HOUR,
  });
  const expected = [
    ...(await windowChunks(samples.slice(0, 5))),
    ...(await windowChunks(samples.slice(10))),
  ];
  assert.deepEqual(
    Array.from(
      set.chunkEncodings,
      (_, chunk) => readAggregates(chunkBytes(set, chunk).subarray(8)).counter,
    ),
    expected.map(({ bytes }) => readAggregates(bytes!.subarray(8)).counter),
  );
});

for (const aggregate of ["counter", "sum"] as const) {
  test(`a read of "${aggregate}" gets only the spans that pending deletions leave, also around a gap`, async (t) => {
    const samples = [1, 6, 31, 36].map((i) => [i * MINUTE, i] as const);
    const stored = await downsampled(setOf([samples]), { fromMs: 0, toMs: 5 * MINUTE });
    const source = new MemoryQueryable({ t: [] });
    t.mock.method(source, "select", async () =>
      finish(queryWindows(stored, 5 * MINUTE, [aggregate])),
    );
    const deletions = [6, 31].map((i) => ({
      id: `${i}`,
      selectors: ["m"],
      minTimeMs: i * MINUTE,
      maxTimeMs: i * MINUTE,
      requestedAtMs: 0,
    }));
    const request = { matchers: [], limits: NO_LIMITS, minTimeMs: 0, maxTimeMs: HOUR };
    const set = await without(source, deletions).select("t", request);
    const starts = Array.from(set.chunkEncodings, (_, chunk) => {
      const { timing, growth } = readAggregates(chunkBytes(set, chunk).subarray(8));
      return decodeSpans(timing!, growth).map(({ firstMs }) => firstMs / MINUTE);
    });
    assert.deepEqual(starts, [[1], [36]]);
  });
}

test("downsampled data of a series with a pending deletion is not cacheable, whatever its time", async (t) => {
  const samples = Array.from({ length: 15 }, (_, i) => [i * MINUTE, i] as const);
  const windows = await windowChunks(samples);
  for (const [selector, chunks, fromMs, isCacheable] of [
    ["m", windows, 8 * MINUTE, false],
    ["m", windows, 9 * HOUR, false],
    ["other", windows, 8 * MINUTE, true],
    ["m", cutChunks(columnsOf(samples)), 8 * MINUTE, true],
  ] as const) {
    const source = new MemoryQueryable({ t: [] });
    t.mock.method(source, "select", async () => seriesSet([{ labels: { __name__: "m" }, chunks }]));
    const span = { minTimeMs: fromMs, maxTimeMs: fromMs + MINUTE };
    const views: string[] = [];
    await without(source, [{ id: "1", selectors: [selector], ...span, requestedAtMs: 0 }]).select(
      "t",
      {
        matchers: [],
        limits: NO_LIMITS,
        minTimeMs: 0,
        maxTimeMs: HOUR,
        reportDigest: (view) => void views.push(view),
      },
    );
    assert.equal(!views.includes(UNKNOWN_STATE), isCacheable, `${selector} ${fromMs}`);
  }
});
