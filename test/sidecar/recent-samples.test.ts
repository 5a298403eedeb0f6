import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { readSeriesSet } from "../../src/sidecar/read-series-set.ts";
import { RecentSamples } from "../../src/sidecar/recent-samples.ts";
import type { SeriesStore } from "../../src/storage/external-labels.ts";
import type { SelectRequest } from "../../src/storage/queryable.ts";
import { decodeSeries, MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;
const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

function newFixture() {
  const clock = new TestClock();
  const nowMs = clock.nowMs();
  const series = testSeries({ __name__: "up", job: "a" }, nowMs - 10 * HOUR_MS, HOUR_MS, [1, 2, 3]);
  const memory = new MemoryQueryable({ p: [series] });
  const asked: number[] = [];
  const state = { isUp: true, unsettledSinceMs: undefined as number | undefined };
  const answer = <Answer>(minTimeMs: number, ask: () => Promise<Answer>): Promise<Answer> => {
    if (!state.isUp) return Promise.reject(new OpError("prometheus-unavailable", "refused"));
    asked.push(minTimeMs);
    return ask();
  };
  const prometheus: SeriesStore = {
    // The memory has old samples: what counts is what was asked for.
    select: (request) =>
      answer(request.minTimeMs, () => memory.select("p", { ...request, minTimeMs: 0 })),
    labelNames: (request) =>
      answer(request.minTimeMs, () => memory.labelNames("p", { ...request, minTimeMs: 0 })),
    labelValues: (name, request) =>
      answer(request.minTimeMs, () => memory.labelValues("p", name, { ...request, minTimeMs: 0 })),
    series: (request) =>
      answer(request.minTimeMs, () => memory.series("p", { ...request, minTimeMs: 0 })),
  };
  const externalLabels = async () => ({ replica: "1" });
  const recent = new RecentSamples("team-a", {
    prometheus,
    externalLabels,
    clock,
    unsettledSinceMs: () => state.unsettledSinceMs,
  });
  const request: SelectRequest = {
    matchers: [{ type: "=", name: "replica", value: "1" }],
    minTimeMs: 0,
    maxTimeMs: nowMs,
    limits: NO_LIMITS,
  };
  return { recent, request, asked, state, nowMs };
}

test("its tenant gets the last four hours, with external labels; others and older times get nothing", async () => {
  const { recent, request, asked, nowMs } = newFixture();
  const [found] = decodeSeries(await recent.select("team-a", request));
  assert.deepEqual(
    found?.labels.map(({ name, value }) => `${name}=${value}`),
    ["__name__=up", "job=a", "replica=1"],
  );
  const old = { ...request, maxTimeMs: nowMs - 5 * HOUR_MS };
  assert.equal((await recent.select("team-a", old)).seriesCount, 0);
  assert.equal((await recent.select("team-b", request)).seriesCount, 0);
  const labels = { matcherSets: [], minTimeMs: 0, maxTimeMs: nowMs, limit: 0 };
  assert.deepEqual(await recent.labelValues("team-a", "replica", labels), ["1"]);
  assert.deepEqual(await recent.labelNames("team-b", labels), []);
  assert.deepEqual(new Set(asked), new Set([nowMs - 4 * HOUR_MS]));
});

test("what could not be uploaded for long is still asked of Prometheus", async () => {
  const { recent, request, asked, state, nowMs } = newFixture();
  state.unsettledSinceMs = nowMs - 9 * HOUR_MS;
  assert.equal((await recent.select("team-a", request)).seriesCount, 1);
  const old = { ...request, maxTimeMs: nowMs - 5 * HOUR_MS };
  assert.equal((await recent.select("team-a", old)).seriesCount, 1);
  state.unsettledSinceMs = nowMs - HOUR_MS;
  await recent.select("team-a", request);
  assert.deepEqual(
    asked.map((minTimeMs) => (nowMs - minTimeMs) / HOUR_MS),
    [9, 9, 4],
  );
});

test("while Prometheus is away: an error, or a warning if that is wanted", async () => {
  const { recent, request, state } = newFixture();
  state.isUp = false;
  await assert.rejects(recent.select("team-a", request), { code: "prometheus-unavailable" });
  const set = await recent.select("team-a", { ...request, partial: "accepted" });
  assert.equal(set.seriesCount, 0);
  assert.match(set.warnings?.[0] ?? "", /may be missing: refused/);
});

test("a series that goes on in the next frame is one; limits hold; chunks keep their encoding", () => {
  const chunk = (minTimeMs: number, encoding = 1) => ({
    minTimeMs,
    maxTimeMs: minTimeMs + 1,
    encoding,
    data: Uint8Array.of(0, 1, minTimeMs),
  });
  const a = [{ name: "job", value: "a" }];
  const b = [{ name: "job", value: "b" }];
  const answer = [
    { labels: a, chunks: [chunk(1), chunk(2)] },
    { labels: a, chunks: [chunk(3)] },
    { labels: b, chunks: [chunk(4, 2), chunk(5)] },
  ];
  const set = readSeriesSet(answer, NO_LIMITS);
  assert.deepEqual([set.seriesCount, [...set.chunkOffsets]], [2, [0, 3, 5]]);
  assert.deepEqual([...set.data], [0, 1, 1, 0, 1, 2, 0, 1, 3, 0, 1, 4, 0, 1, 5]);
  assert.deepEqual([...set.chunkEncodings], [1, 1, 1, 2, 1]);
  assert.throws(() => readSeriesSet(answer, { ...NO_LIMITS, seriesMax: 1 }), {
    code: "max-series-per-query",
  });
  assert.throws(() => readSeriesSet(answer, { ...NO_LIMITS, chunksMax: 3 }), {
    code: "max-chunks-per-query",
  });
  assert.equal(readSeriesSet([], NO_LIMITS).seriesCount, 0);
});
