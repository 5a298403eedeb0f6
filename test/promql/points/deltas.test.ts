import assert from "node:assert/strict";
import { test } from "node:test";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../../src/model/histogram.ts";
import { histogram } from "../../testkit/histograms.ts";
import { DownsampledStore, HOUR, rowsOf } from "../downsampled-fixture.ts";
import {
  answerOf,
  assertTable,
  chain,
  ms,
  plain,
  type Sent,
  shownAt,
  stored,
  T0_MS,
  valuesAt,
  warningsAt,
} from "./fixture.ts";

const TWO = [...chain(0, 10, () => 60), ...chain(17, 10, () => 30)];

function observed(count: number): Histogram {
  return histogram({ positiveBuckets: [count, 2 * count], sum: 5 * count });
}

test("20 deltas of two processes are 20 samples with an exact rate", () => {
  const table = [
    ["count_over_time(m[1h])", 700, 20],
    ["sum_over_time(m[1h])", 700, 900],
    ["increase(m[1h])", 1000, 900],
    ["rate(m[5m])", 500, 1.5],
    ["rate(m[121s])", 433, 1.5],
    ["rate(m[5m] offset 10m)", 1100, 1.5],
    [`rate(m[5m] @ ${ms(500) / 1000})`, 9000, 1.5],
    ["rate(m[100s] smoothed)", 333, 1.5],
    ["increase(m[100s] anchored)", 333, 180],
    ["irate(m[5m])", 490, 1.5],
    ["irate(m[5m])", 500, 1.5],
    ["m", 490, 60],
    ["m", 500, 30],
    ["timestamp(m)", 500, ms(497) / 1000],
    ["absent_over_time(m[1m])", 500],
    ["absent_over_time(m[1m])", 677, 1],
    ["quantile_over_time(0.9, m[1h])", 700, 60],
  ] as const;
  assertTable(stored("deltas", TWO), table);
  assertTable(stored("deltas", TWO.toReversed()), table, { isPacked: true });
  assert.deepEqual(shownAt("m", 500, stored("deltas", TWO))[0]?.metric, {
    __name__: "m",
    job: "shop",
  });
});

test("a lone delta counts once in every window that has its end", () => {
  for (const start of [undefined, 0, 59.999, 60, 61]) {
    assertTable(stored("deltas", [{ start, end: 60, value: 1 }]), [
      ["increase(m[30s])", 59.999],
      ["increase(m[30s])", 60, 1],
      ["increase(m[30s])", 89.999, 1],
      ["increase(m[30s])", 90],
      ["increase(m[1h])", 1000, 1],
      ["changes(m[1h])", 1000, 0],
    ]);
  }
});

test("one chain is extrapolated as Prometheus does it with start timestamps", () => {
  assertTable(
    stored(
      "deltas",
      chain(0, 4, (i) => [10, 20, 30, 60][i]!),
    ),
    [
      // The start is inside of the window, so nothing is added before it.
      ["increase(m[5m])", 252, (120 * 252) / 240],
      ["increase(m[10m])", 400, (120 * 270) / 240],
      // The first value bounds the extrapolation to 180 * 10 / 110 seconds.
      ["increase(m[4m])", 240, 120],
      ["increase(m[130s])", 240, 97.5],
    ],
  );
});

test("short chains with pauses between them add up to their total", () => {
  const bursts = [0, 300, 600, 900].flatMap((start) => chain(start, 2, () => 1));
  assertTable(stored("deltas", bursts), [["increase(m[1h])", 1200, 8]]);
});

test("equal points of three replicas all count", () => {
  const all = stored(
    "deltas",
    [1, 2, 3].flatMap(() => chain(0, 5, () => 1)),
  );
  assertTable(all, [
    ["sum_over_time(m[5m])", 300, 15],
    ["increase(m[5m])", 300, 15],
    ["count_over_time(m[1m])", 300, 3],
    ["irate(m[5m])", 300, 0.05],
  ]);
  const times = shownAt("m[2m]", 300, all)[0]?.values?.map(([seconds]) => 1000 * seconds - T0_MS);
  assert.deepEqual(times?.map(Math.round), [239_998, 239_999, 240_000, 299_998, 299_999, 300_000]);
  const relayed = ["a", "b"].flatMap((replica) => stored("deltas", TWO, { replica }));
  assertTable(relayed, [["sum_over_time(m[1h])", 700, 900]], { replicaLabels: ["replica"] });
});

test("a delta without a start sample counts whole", () => {
  const points = chain(0, 5, () => 6);
  assertTable(stored("deltas", points).slice(0, 1), [["increase(m[1h])", 400, 30]]);
  for (const start of [undefined, 0]) {
    const all = stored(
      "deltas",
      points.map((point) => ({ ...point, start })),
    );
    assertTable(all, [
      ["increase(m[3m])", 310, 18],
      ["irate(m[3m])", 310, 0.1],
    ]);
  }
});

test("replicas fill each other's holes", () => {
  const options = { replicaLabels: ["replica"] };
  const lacking = (points: Sent[], from: number, to: number): Sent[] =>
    points.filter(({ end }) => end < from || end > to);
  const relayed = [
    ...stored("deltas", lacking(TWO, 190, 250), { replica: "a" }),
    ...stored("deltas", lacking(TWO, 400, 450), { replica: "b" }),
  ];
  const table = [
    ["count_over_time(m[1h])", 700, 20],
    ["rate(m[5m])", 450, 1.5],
  ] as const;
  assertTable(relayed, table, options);
  const measured = [
    ...stored(
      "deltas",
      chain(0, 10, () => 60),
      { replica: "a" },
    ),
    ...stored(
      "deltas",
      chain(17, 30, () => 60),
      { replica: "b" },
    ),
  ];
  assertTable(
    measured,
    [
      ["rate(m[5m])", 500, 1],
      ["rate(m[5m])", 1500, 1],
    ],
    options,
  );
  assert.deepEqual(shownAt("m", 500, measured, options)[0]?.metric, { __name__: "m", job: "shop" });
});

test("a rate across the upgrade from stored totals is exact [slow]", () => {
  for (const make of [(count: number): number => 3 * count, observed]) {
    const all = [
      plain(chain(0, 10, (i) => make(20 * (i + 1)))),
      ...stored(
        "deltas",
        chain(600, 10, () => make(20)),
      ),
    ];
    const count = (query: string): string =>
      make === observed ? `histogram_count(${query})` : query;
    for (let at = 420; at <= 1200; at += 26) {
      const queries = ["rate(m[5m])", "rate(m[150s])", "irate(m[5m])", "rate(m[5m] anchored)"];
      assertTable(
        all,
        queries.map((query) => [count(query), at, 1]),
      );
    }
    assertTable(all, [[count("rate(m[5m] smoothed)"), 733, 1]]);
  }
});

test("steps before the upgrade are read as without the deltas", () => {
  const totals = plain(chain(0, 10, (i) => i * i));
  const question = { query: "rate(m[5m])", startMs: ms(0), endMs: ms(1200), stepMs: 60_000 };
  const rowOf = (answer: ReturnType<typeof answerOf>): string => {
    assert.ok(answer.ok);
    return Buffer.from(answer.json)
      .toString()
      .split(`[${ms(660) / 1000},`)[0]!;
  };
  const deltas = stored(
    "deltas",
    chain(600, 10, () => 1),
  );
  assert.equal(rowOf(answerOf(question, [totals, ...deltas])), rowOf(answerOf(question, [totals])));
});

test("histogram deltas have the rates of their counts", () => {
  const all = stored(
    "deltas",
    TWO.map((point) => ({ ...point, value: observed(Number(point.value) / 3) })),
  );
  assertTable(all, [
    ["histogram_count(rate(m[5m]))", 500, 1.5],
    ["histogram_sum(rate(m[5m]))", 500, 2.5],
    ["histogram_count(irate(m[5m]))", 500, 1.5],
    ["histogram_count(increase(m[1h]))", 1000, 900],
    ["histogram_count(sum_over_time(m[1h]))", 1000, 900],
    ["histogram_count(rate(m[100s] smoothed))", 333, 1.5],
    ["histogram_quantile(1, rate(m[5m]))", 500, 2],
    ["histogram_count(m)", 500, 30],
  ]);
  assert.deepEqual(warningsAt("sum_over_time(m[1h]) + sum(increase(m[1h]))", 700, all), []);
});

test("deltas that cannot be added give a warning and no value", () => {
  const custom = histogram({
    schema: CUSTOM_BUCKETS_SCHEMA,
    customValues: [1],
    positiveBuckets: [1],
  });
  for (const [other, warning] of [
    [custom, /exponential and custom/],
    [1, /histograms and floats/],
  ] as const) {
    const all = stored(
      "deltas",
      chain(0, 3, (i) => (i === 1 ? other : observed(1))),
    );
    assert.deepEqual(valuesAt("increase(m[1h])", 200, all), []);
    assert.match(warningsAt("increase(m[1h])", 200, all).join(), warning);
  }
});

test("a stale marker ends the last delta, and does not count", () => {
  const all = stored(
    "deltas",
    chain(0, 3, (i) => (i === 2 ? "stale" : 5)),
  );
  assertTable(all, [
    ["m", 170, 5],
    ["m", 190],
    ["sum_over_time(m[1h])", 190, 10],
  ]);
});

test("functions that take deltas for totals warn", () => {
  const all = stored("deltas", TWO);
  const wrong = ["delta(m[5m])", "deriv(m[5m])", "resets(m[5m])", "rate(m[5m:1m])"];
  for (const query of [...wrong, "increase(sum(m)[5m:1m])"])
    assert.match(
      warningsAt(query, 500, all).join(),
      /"m" are OTLP deltas.*increase or sum_over_time/,
    );
  for (const query of ["m", "rate(m[5m])", "max_over_time(m[5m:1m])", "deriv(rate(m[5m])[5m:1m])"])
    assert.deepEqual(warningsAt(query, 500, all), [], query);
});

test("series of deltas that differ only in their names cannot both drop them", () => {
  const all = [...stored("deltas", TWO), plain(TWO.slice(0, 10), { __name__: "other" })];
  const query = 'rate({job="shop"}[5m])';
  const answer = answerOf({ query, startMs: ms(500), endMs: ms(500), stepMs: 0 }, all);
  assert.match(answer.ok ? "" : answer.message, /same labelset/);
});

test("points count towards the query's memory, and are released after each series", () => {
  const points = chain(0, 100, () => 1, 1);
  const all = ["a", "b", "c", "d"].flatMap((id) => stored("deltas", points, { id }));
  const question = { query: "sum(rate(m[5m]))", startMs: ms(100), endMs: ms(100), stepMs: 0 };
  const within = (memoryBytesMax: number): boolean =>
    answerOf({ ...question, limits: { samplesMax: 0, memoryBytesMax } }, all).ok;
  assert.deepEqual([within(20_000), within(50_000)], [false, true]);
});

test("downsampled deltas are read by their sums [slow]", async () => {
  const all = stored("deltas", [...chain(7, 600, () => 60), ...chain(37, 600, () => 30)]);
  const store = await DownsampledStore.of(
    all.map(({ samples }) => samples),
    (i) => all[i]!.labels,
  );
  const options = {
    ...{ startMs: T0_MS + 4 * HOUR, endMs: T0_MS + 9 * HOUR, stepMs: HOUR },
    ...{ lookbackMs: 300_000, subqueryStepMs: 60_000, delayedNameRemoval: false },
  };
  for (const [query, wanted] of [
    ["rate(m[2h])", 1.5],
    ["irate(m[2h])", 1.5],
    ["sum_over_time(m[2h])", 10_800],
    ["count_over_time(m[2h])", 240],
    ["avg_over_time(m[2h])", 45],
    ["max_over_time(m[2h])", 60],
  ] as const) {
    for (const rawFromMs of [undefined, T0_MS + 6 * HOUR]) {
      const [row] = rowsOf(
        await store.ask(query, options, { finestMs: 300_000, rawFromMs, hasAllAggregates: true }),
      );
      const isNear = row?.every((value) => Math.abs(value! / wanted - 1) < 0.01);
      assert.ok(isNear, `${query}: ${row?.join()}`);
    }
  }
});
