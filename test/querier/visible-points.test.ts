import assert from "node:assert/strict";
import { test } from "node:test";
import { RESET_HINT } from "../../src/model/histogram.ts";
import { labelValue } from "../../src/model/labels.ts";
import { runReadJob } from "../../src/querier/remote-read/read-job.ts";
import { decodeReadAnswer } from "../../src/wire/remote-read.ts";
import {
  chain,
  cumulative,
  ms,
  plain,
  type Stored,
  stored,
  T0_MS,
} from "../promql/points/fixture.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import { labelsOf, MemoryQueryable } from "../testkit/memory-queryable.ts";
import { samplesOfChunk } from "../testkit/mixed-series.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { queryFixture } from "./query-fixture.ts";

/** Returns each series' label values, and its samples with times after `T0_MS`. */
function read(all: readonly Stored[], from: number, to: number, replicaLabels: string[] = []) {
  const set = seriesSet(
    all.map(({ labels, samples }) => ({ labels, chunks: mixedChunks(samples) })),
  );
  const parts = [{ set, minTimeMs: ms(from), maxTimeMs: ms(to), replicaLabels }];
  const answer = runReadJob({ kind: "remote-read", format: "chunks", parts, samplesMax: 1e6 });
  assert.ok(answer.ok, JSON.stringify(answer));
  return decodeReadAnswer(answer.bytes).map(({ labels, chunks }) => ({
    labels: labels.map(({ value }) => value).join(" "),
    start: labelValue(labels, "otel_start_time"),
    samples: chunks
      .flatMap(({ encoding, data }) => samplesOfChunk(encoding, data))
      .map(([timeMs, value]) => [timeMs - T0_MS, value] as const),
  }));
}

test("remote read gives the uncovered share of another replica's histogram", () => {
  const value = () => histogram({ positiveBuckets: [20, 40], sum: 6 });
  const all = [
    ...stored("deltas", chain(0, 2, value), { replica: "a" }),
    ...stored("deltas", chain(30, 4, value), { replica: "b" }),
  ];
  const shown = read(all, 0, 600, ["replica"]).flatMap(({ samples }) => samples);
  assert.deepEqual(
    shown.map(([, one]) => typeof one === "object" && one !== null && [one.count, one.sum]),
    [60, 60, 30, 60, 60].map((count) => [count, count / 10]),
  );
});

test("remote read gives each delta once, at its end or just before it", () => {
  const points = [1, 2].flatMap((value) => chain(60, 3, () => value));
  const all = ["a", "b"].flatMap((replica) => [
    ...stored("deltas", points, { replica }),
    plain([{ end: 60, value: 100 }], { replica }),
    plain([{ end: 60, value: 7 }], { replica, job: "other" }),
  ]);
  assert.deepEqual(
    read(all, 60, 239.999, ["replica"]).map(({ labels, samples }) => [labels, ...samples.flat()]),
    [
      ["m other", 60_000, 7],
      ["m shop", 60_000, 100, 119_999, 1, 120_000, 2, 179_999, 1, 180_000, 2],
    ],
  );
});

test("remote read gives overlapping writers apart, and their histograms as counters", () => {
  const counted = (each: number) => (i: number) =>
    histogram({ positiveBuckets: [each * (i + 1)], resetHint: RESET_HINT.gauge });
  const all = [
    plain([{ end: 30, value: counted(1)(0) }], { otel_start_time: `${ms(0)}` }),
    ...stored("shared", [...cumulative(0, 2, counted(30)), ...cumulative(17, 2, counted(12))]),
  ];
  const counts = (from: number, to: number): unknown[] =>
    read(all, from, to).map(({ start, samples }) => [
      start,
      ...samples.map(([, value]) => (typeof value === "number" ? value : value.count)),
    ]);
  assert.deepEqual(counts(0, 200), [
    [`${ms(0)}`, 1, 30, 60],
    [`${ms(17)}`, 12, 24],
  ]);
  assert.deepEqual(counts(0, 70), [["", 1, 30]]);
  assert.deepEqual(counts(0, 40), [[`${ms(0)}`, 1]]);
  const last = read(all, 0, 200)[1]?.samples.at(-1)?.[1];
  assert.equal(typeof last === "object" && last.resetHint, RESET_HINT.noReset);
});

test("a querier finds a lone delta at the edge of a window, and federates it and each writer [slow]", async () => {
  const sourceOf = (nowMs: number): MemoryQueryable => {
    const now = (nowMs - T0_MS) / 1000;
    const gauges = [...cumulative(now - 120, 2, () => 30), ...cumulative(now - 130, 2, () => 12)];
    const all = [
      ...stored("deltas", [{ start: now - 120, end: now - 59.999, value: 1 }], { __name__: "d" }),
      ...stored("shared", gauges),
    ];
    const series = all.map(({ labels, samples }) => ({
      labels: labelsOf(labels),
      chunks: [samples as [number, number][]],
    }));
    return new MemoryQueryable({ t: series });
  };
  const nowMs = 1_700_000_000_000;
  await using api = queryFixture([sourceOf(nowMs)]);
  const { body } = await api.get(`query?query=increase(d[1m])&time=${nowMs / 1000}`);
  assert.equal(body.data.result[0]?.value[1], "1");
  const federated = await api.app.inject({
    url: "/prometheus/federate?match[]=m&match[]=d",
    headers: { "x-scope-orgid": "t" },
  });
  assert.deepEqual(
    federated.body.split("\n").filter((line) => /^[^#]/.test(line)),
    [
      `d{job="shop",instance=""} 1 ${nowMs - 59_999}`,
      `m{job="shop",otel_start_time="${nowMs - 130_000}",instance=""} 12 ${nowMs - 10_000}`,
      `m{job="shop",otel_start_time="${nowMs - 120_000}",instance=""} 30 ${nowMs}`,
    ],
  );
});
