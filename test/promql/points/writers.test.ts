import assert from "node:assert/strict";
import { test } from "node:test";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../../src/model/histogram.ts";
import { histogram } from "../../testkit/histograms.ts";
import { textOf } from "../histogram-fixture.ts";
import {
  answerOf,
  assertTable,
  chain,
  counter,
  cumulative,
  ms,
  plain,
  type Stored,
  shownAt,
  stored,
  valuesAt,
  warningsAt,
} from "./fixture.ts";

function startsAt(query: string, at: number, all: readonly Stored[]): (string | undefined)[] {
  return shownAt(query, at, all).map(({ metric }) => metric["otel_start_time"]);
}

test("two processes' gauges are two series, with either temporality", () => {
  for (const make of [cumulative, chain]) {
    for (const start of [17, 0]) {
      assertTable(stored("shared", [...make(0, 10, () => 30), ...make(start, 10, () => 12)]), [
        ["sum(m)", 100, 42],
        ["sum(m)", 490, 42],
        ["max(m)", 500, 30],
        ["min(m)", 500, 12],
        ["sum(m smoothed)", 400, 42],
        ["avg_over_time(m[5m])", 500, 12, 30],
        ["count_over_time(m[1h])", 700, 10, 10],
      ]);
    }
  }
});

test("overlapping writers have their start as a label, or a number if it changes", () => {
  const make = (points: typeof chain): Stored[] =>
    stored("shared", [...points(0, 100, () => 30), ...points(17, 100, () => 12)]);
  assert.deepEqual(startsAt("m", 500, make(cumulative)), [`${ms(0)}`, `${ms(17)}`]);
  assert.deepEqual(startsAt("m[5m]", 500, make(cumulative)), [`${ms(0)}`, `${ms(17)}`]);
  const question = { query: "m", startMs: ms(300), endMs: ms(6000), stepMs: 25_000 };
  const { result } = JSON.parse(textOf(answerOf(question, make(chain)))) as {
    result: { metric: Record<string, string>; values: [number, string][] }[];
  };
  assert.deepEqual(
    result.map(({ metric, values }) => [
      metric["otel_start_time"],
      ...new Set(values.map(([, v]) => v)),
    ]),
    [
      ["#1", "30"],
      ["#2", "12"],
    ],
  );
});

test("one process has its ratio, also across a restart", () => {
  const all = [
    ...stored(
      "shared",
      [...counter(0, 10, (i) => 60 * (i + 1)), ...counter(600, 10, (i) => 60 * (i + 1))],
      { __name__: "requests" },
    ),
    ...stored(
      "shared",
      [...counter(0.2, 9, (i) => 6 * (i + 1)), ...counter(600.2, 9, (i) => 6 * (i + 1))],
      { __name__: "errors" },
    ),
  ];
  assertTable(all, [
    ["errors / requests", 310, 0.1],
    ["errors / requests", 670, 0.1],
    ["sum(requests)", 670, 60],
    ["rate(requests[5m])", 730, 1],
    ["resets(requests[1h])", 1200, 1],
  ]);
  assert.deepEqual(warningsAt("errors / requests", 670, all), []);
});

test("a restart is a reset even if the value does not fall", () => {
  const custom = (count: number): Histogram =>
    histogram({ schema: CUSTOM_BUCKETS_SCHEMA, customValues: [1, 2], positiveBuckets: [count] });
  for (const make of [(count: number): number => count, custom]) {
    const all = stored("shared", [
      ...counter(0, 2, () => make(50)),
      ...counter(130, 2, () => make(70)),
    ]);
    const count = (query: string): string =>
      make === custom ? `histogram_count(${query})` : query;
    assertTable(all, [
      [count("increase(m[1h])"), 60, 50],
      [count("increase(m[1h])"), 250, 120],
      [count("increase(m[1h] anchored)"), 1000, 120],
      ["count_over_time(m[1h])", 250, 4],
    ]);
  }
});

test("a total that did not count from its start gets no zero", () => {
  const all = stored(
    "shared",
    cumulative(0, 6, (i) => 5_000_000 + 60 * i),
  );
  assertTable(all, [["increase(m[1h] anchored)", 360, 300]]);
});

test("the rates of overlapping counters add up, also when one of them restarts", () => {
  const of = (count: number): Histogram => histogram({ positiveBuckets: [count] });
  for (const value of [(count: number): number => count, of]) {
    const all = stored("shared", [
      ...counter(0, 20, (i) => value(60 * (i + 1))),
      ...counter(17, 10, (i) => value(30 * (i + 1))),
      ...counter(617, 10, (i) => value(30 * (i + 1))),
    ]);
    const count = (query: string): string => (value === of ? `histogram_count(${query})` : query);
    assertTable(all, [
      [count("rate(m[5m])"), 500, 0.5, 1],
      [count("sum(irate(m[5m]))"), 680, 1.5],
      [count("sum(rate(m[5m] anchored))"), 750, 1.5],
      ["count(m)", 700, 2],
    ]);
  }
});

test("a series is plain again when the overlap has left the window", () => {
  const all = stored("shared", [...cumulative(0, 3, () => 30), ...cumulative(17, 20, () => 12)]);
  assert.deepEqual(startsAt("m", 479, all), [`${ms(0)}`, `${ms(17)}`]);
  assert.deepEqual(startsAt("m", 480, all), [undefined]);
});

test("a stale marker ends its own writer only", () => {
  const ended = cumulative(0, 3, (i) => (i === 2 ? "stale" : 30));
  assertTable(stored("shared", [...ended, ...cumulative(17, 5, () => 12)]), [["m", 190, 12]]);
});

test("joins between the metrics of several processes warn", () => {
  const two = [...counter(0, 10, (i) => i), ...counter(17, 10, (i) => i)];
  const all = [...stored("shared", two), ...stored("shared", two, { __name__: "n" })];
  for (const query of ["m / n", "rate(m[5m]) / rate(n[5m])", "sum(m) + sum(m unless n)"])
    assert.match(
      warningsAt(query, 500, all).join(),
      /job "shop".*set service\.instance\.id/,
      query,
    );
  for (const query of ["m", "m > 1", "sum(m) / sum(n)", "m / on (job) group_left sum by (job) (n)"])
    assert.deepEqual(warningsAt(query, 500, all), [], query);
});

test("a subquery tells processes apart over its whole window", () => {
  const all = stored("shared", [...cumulative(0, 10, () => 30), ...cumulative(17, 30, () => 12)]);
  assertTable(all, [
    ["sum(max_over_time(m[10m:1m]))", 240, 42],
    ["sum(max_over_time(m[10m:1m]))", 1200, 42],
    ["sum(max_over_time(m[10m:1m]))", 1500, 12],
    ["count_over_time(m[10m:1m])", 240, 3, 4],
    ["sum(max_over_time(min_over_time(m[2m])[10m:1m]))", 240, 42],
    ["sum(max_over_time(min_over_time(m[2m:1m])[10m:1m]))", 1200, 42],
    ["max_over_time(sum(min_over_time(m[2m:1m]))[10m:1m])", 240, 42],
    ["max_over_time(sum(m)[10m:1m]) + sum(max_over_time(m[10m:1m]))", 240, 84],
  ]);
  assert.deepEqual(startsAt("m[10m:1m]", 240, all), [`${ms(0)}`, `${ms(17)}`]);
  assert.deepEqual(startsAt("max_over_time(m[10m:1m])", 1500, all), [undefined]);
  assert.deepEqual(warningsAt("sum(max_over_time(m[10m:1m]))", 240, all), []);
});

test("a hidden label is no replica label", () => {
  const all = stored(
    "shared",
    cumulative(0, 10, () => 30),
  );
  assert.deepEqual(valuesAt("m", 240, all, { replicaLabels: ["__otlp__"] }), [30]);
});

test("gauges without starts are one series, which warns if two have one time", () => {
  const points = chain(0, 5, () => 30).map(({ end, value }) => ({ end, value }));
  assertTable(stored("shared", points), [["m", 200, 30]]);
  assert.deepEqual(warningsAt("m", 200, stored("shared", points)), []);
  const two = stored("shared", [...points, ...points]);
  assert.match(warningsAt("m", 200, two).join(), /set service\.instance\.id/);
});

test("series of release 0.5.0 do not count beside their successors", () => {
  const upgraded = (start: number, rate: number): Stored[] => {
    const points = counter(start, 20, (i) => 60 * rate * (i + 1));
    const old = [{ end: start, value: 0 }, ...points.slice(0, 3)];
    return [plain(old, { otel_start_time: `${ms(start)}` })];
  };
  const later = (start: number, rate: number): ReturnType<typeof counter> =>
    counter(start, 20, (i) => 60 * rate * (i + 1)).slice(2);
  const one = [...upgraded(0, 1), ...stored("shared", later(0, 1))];
  assertTable(one, [
    ["m", 250, 240],
    ["increase(m[1h])", 600, 600],
    ["max_over_time(m[10m:1m])", 250, 240],
  ]);
  assert.deepEqual([startsAt("m", 130, one), startsAt("m", 250, one)], [[`${ms(0)}`], [undefined]]);
  const both = stored("shared", [...later(0, 1), ...later(17, 2)]);
  assertTable(
    [...upgraded(0, 1), ...upgraded(17, 2), ...both],
    [
      ["m", 190, 180, 240],
      ["sum(rate(m[5m]))", 350, 3],
    ],
  );
});

test("a plain series continues in its successor", () => {
  const gauges = [...cumulative(0, 10, () => 30), ...cumulative(17, 10, () => 12)];
  const isOld = ({ end }: { readonly end: number }): boolean => end < 200;
  const old = plain(gauges.filter(isOld).sort((a, b) => a.end - b.end));
  assertTable(
    [
      old,
      ...stored(
        "shared",
        gauges.filter((one) => !isOld(one)),
      ),
    ],
    [["sum(m)", 270, 42]],
  );
  const points = counter(0, 10, (i) => 60 * (i + 1));
  const all = [plain(points.slice(0, 2)), ...stored("shared", points.slice(2))];
  assertTable(all, [["increase(m[1h] anchored)", 600, 540]]);
});

test("deltas and totals of one name are separate series", () => {
  const all = [
    ...stored(
      "deltas",
      chain(0, 10, () => 60),
    ),
    ...stored(
      "shared",
      counter(17, 10, (i) => 30 * (i + 1)),
    ),
  ];
  assertTable(all, [["rate(m[5m])", 500, 0.5, 1]]);
});

test("replicas of a shared series are merged before its writers are told apart", () => {
  const points = [...cumulative(0, 10, () => 30), ...cumulative(17, 10, () => 12)];
  const all = [
    ...stored("shared", points.slice(0, 12), { replica: "a" }),
    ...stored("shared", points, { replica: "b" }),
  ];
  assertTable(
    all,
    [
      ["m", 100, 12, 30],
      ["m", 600, 12, 30],
    ],
    { replicaLabels: ["replica"] },
  );
});

test("slices of a range are evaluated whole if they have writers", () => {
  const isWhole = (query: string, kind: "deltas" | "shared"): boolean => {
    const window = { startMs: ms(600), endMs: ms(600) };
    const slice = { whole: window, slice: { index: 1, count: 2 }, isPart: true };
    const all = stored(
      kind,
      chain(0, 10, () => 1),
    );
    return textOf(answerOf({ query, ...window, stepMs: 0, ...slice }, all)) === "";
  };
  assert.equal(isWhole("sum_over_time(m[10m])", "deltas"), false);
  assert.equal(isWhole("avg_over_time(m[10m])", "deltas"), true);
  assert.equal(isWhole("sum_over_time(m[10m])", "shared"), true);
});
