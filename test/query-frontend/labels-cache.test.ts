/** Label names, values and series of long times: the days before today are kept, and every answer is that of a querier which is asked for all of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../../src/http/time-parameter.ts";
import type { LabelsQuery, QueryService } from "../../src/query/service.ts";
import { HOUR_MS } from "../../src/storage/late-samples.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { type TestSeries, testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { type FrontendFixture, frontendFixture } from "./frontend-fixture.ts";

const DAY_MS = 24 * HOUR_MS;
const NOW_MS = Date.UTC(2026, 0, 20, 13);
const client = new AbortController().signal;

/** A series of one sample. */
function seriesAt(pod: string, agoMs: number, nowMs = NOW_MS): TestSeries {
  return testSeries({ __name__: "m", pod }, nowMs - agoMs, 1, [1]);
}

function opened(stored: readonly TestSeries[]): { ingester: MemoryIngester } & FrontendFixture {
  const ingester = new MemoryIngester({ t: stored, "a|b": stored });
  const clock = new TestClock(NOW_MS);
  return { ingester, ...frontendFixture(ingester, { clock, splitIntervalMs: DAY_MS }) };
}

const WEEK: LabelsQuery = {
  matcherSets: [],
  startMs: NOW_MS - 7 * DAY_MS,
  endMs: NOW_MS,
  limit: 0,
};

const pods = (service: QueryService, query: Partial<LabelsQuery> = {}, tenant = "t") =>
  service.labelValues(tenant, "pod", { ...WEEK, ...query }, client);

async function hits({ registry }: FrontendFixture): Promise<number> {
  const metric = await registry
    .getSingleMetric("cortex_frontend_query_result_cache_hits_total")
    ?.get();
  return (metric?.values ?? []).reduce((sum, { value }) => sum + value, 0);
}

const ages = fc.oneof(
  fc.nat(12 * 24).map((hours) => hours * HOUR_MS),
  fc.nat(12 * DAY_MS),
);
const questions = fc.record({
  kind: fc.constantFrom("names", "values", "series", "series"),
  startMs: fc.oneof(
    { weight: 5, arbitrary: ages.map((agoMs) => NOW_MS - agoMs) },
    { weight: 1, arbitrary: fc.constant(TIME_MIN_MS) },
  ),
  endMs: fc.oneof(
    ages.map((agoMs) => NOW_MS - agoMs / 4),
    fc.constant(TIME_MAX_MS),
  ),
  limit: fc.constantFrom(0, 0, 1, 2, 3, 5),
});
const events = fc.oneof(
  { weight: 1, arbitrary: fc.record({ lateMs: ages }) },
  { weight: 3, arbitrary: questions },
);

async function answered(service: QueryService, kind: string, query: LabelsQuery): Promise<object> {
  if (kind === "names") return await service.labelNames("t", query, client);
  if (kind === "values") return await pods(service, query);
  try {
    const { body, ...notes } = await service.series("t", query, client);
    return { ...notes, json: new TextDecoder().decode(body) };
  } catch (error) {
    assert(error instanceof OpError);
    return { code: error.code, message: error.message };
  }
}

test("the same answers as a querier, with samples that come late in between [slow]", async () => {
  await fc.assert(
    fc.property(fc.array(events, { minLength: 20, maxLength: 80 }), async (all) => {
      const stored = [seriesAt("10", 5 * DAY_MS), seriesAt("11", 0)];
      await using fixture = opened(stored);
      const { ingester, clock, frontend, querier } = fixture;
      fixture.setLimits({ maxFetchedSeriesPerQuery: 12 });
      for (const event of all) {
        await clock.advance(2 * 60_000);
        if ("lateMs" in event) {
          stored.push(seriesAt(String(stored.length + 10), event.lateMs));
          const startMs = Math.floor((NOW_MS - event.lateMs) / HOUR_MS) * HOUR_MS;
          const hours = ingester.late.hours.filter((hour) => hour.startMs !== startMs);
          hours.push({ startMs, changedAtMs: clock.nowMs() });
          ingester.late = { knownSinceMs: 0, hours };
        } else {
          const { kind, ...times } = event;
          const query = { matcherSets: [], ...times };
          const expected = await answered(querier, kind, query);
          for (const time of ["first", "second", "third"]) {
            assert.deepEqual(await answered(frontend, kind, query), expected, time);
          }
        }
      }
    }),
    // Every case starts a thread: to shrink one takes minutes.
    { numRuns: Number(process.env["RUNS"] ?? 15), endOnFailure: true },
  );
});

test("a week is asked for once, and today each time", async () => {
  const stored = [seriesAt("old", 3 * DAY_MS), seriesAt("new", 0)];
  await using fixture = opened(stored);
  const { frontend, clock } = fixture;
  assert.deepEqual((await pods(frontend)).items, ["new", "old"]);
  stored.push(seriesAt("newer", -HOUR_MS / 2));
  await clock.advance(HOUR_MS);
  const later = { startMs: WEEK.startMs + HOUR_MS, endMs: WEEK.endMs + HOUR_MS };
  assert.deepEqual((await pods(frontend, later)).items, ["new", "newer", "old"]);
  assert.equal(await hits(fixture), 1);
});

test("what is not kept: no-store, other questions, other tenants, what may be incomplete", async () => {
  await using fixture = opened([seriesAt("old", 3 * DAY_MS)]);
  const { frontend, bucket } = fixture;
  const unseen = async (query: Partial<LabelsQuery>, tenant?: string): Promise<void> => {
    await pods(frontend, query, tenant);
    assert.equal(await hits(fixture), 0, JSON.stringify([query, tenant]));
  };
  await unseen({ noStore: true });
  await unseen({});
  await unseen({ noStore: true });
  await unseen({ limit: 5 });
  await unseen({ matcherSets: [[{ type: "=", name: "pod", value: "old" }]] });
  await unseen({ startMs: WEEK.startMs - DAY_MS });
  await unseen({}, "a|b");
  await frontend.labelValues("t", "job", WEEK, client);
  await frontend.labelNames("t", WEEK, client);
  bucket.deletedAtMs = NOW_MS;
  await unseen({});
  bucket.index = undefined;
  await unseen({});
  fixture.setLimits({ resultsCacheTtlForLabelsQueryMs: 0 });
  await unseen({});
});

test("the same question at the same time is asked once, whoever gives up", async () => {
  await using fixture = opened([seriesAt("new", 0)]);
  const { ingester, frontend } = fixture;
  const today = { ...WEEK, startMs: NOW_MS - HOUR_MS };
  const { promise, resolve } = Promise.withResolvers<void>();
  ingester.gate = promise;
  const gone = new AbortController();
  const first = assert.rejects(frontend.labelValues("t", "pod", today, gone.signal), {
    code: "canceled",
  });
  const others = [pods(frontend, today), pods(frontend, today)];
  await settle();
  gone.abort();
  await first;
  resolve();
  for (const { items } of await Promise.all(others)) assert.deepEqual(items, ["new"]);
  assert.equal(ingester.signals.length, 1);
});

async function seriesCount(service: QueryService, query: Partial<LabelsQuery> = {}) {
  const { body } = await service.series("t", { ...WEEK, ...query }, client);
  return (JSON.parse(new TextDecoder().decode(body)) as unknown[]).length;
}

test("series are kept when they are asked for again, whatever the limit", async () => {
  await using fixture = opened([seriesAt("old", 3 * DAY_MS), seriesAt("new", 0)]);
  const { frontend, ingester } = fixture;
  assert.equal(await seriesCount(frontend), 2);
  assert.equal(ingester.signals.length, 1, "the first time costs what it costs at a querier");
  assert.equal(await seriesCount(frontend), 2);
  assert.equal(await hits(fixture), 0);
  assert.equal(await seriesCount(frontend), 2);
  assert.equal(await seriesCount(frontend, { limit: 1 }), 1);
  assert.equal(await hits(fixture), 2);
});

test("long lists of series come from a querier as they are [slow]", async () => {
  const stored = [seriesAt("old", 3 * DAY_MS)];
  await using fixture = opened(stored);
  const { frontend, ingester } = fixture;
  for (let time = 0; time < 3; time++) await seriesCount(frontend);
  assert.equal(await hits(fixture), 1);
  const long = "x".repeat(2 ** 10);
  for (let i = 0; i < 2 ** 10; i++) stored.push(seriesAt(`${long}${i}`, 0));
  assert.equal(await seriesCount(frontend), stored.length);
  const calls = ingester.signals.length;
  assert.equal(await seriesCount(frontend), stored.length);
  assert.equal(ingester.signals.length, calls + 1);
});

test("a part that loses its memory to another part of the same request runs again after it", async (t) => {
  await using fixture = opened([seriesAt("old", 5 * DAY_MS), seriesAt("new", 0)]);
  const labelValues = fixture.querier.labelValues.bind(fixture.querier);
  let running = 0;
  t.mock.method(fixture.querier, "labelValues", async (...call: Parameters<typeof labelValues>) => {
    if (running > 0) throw new OpError("memory-exhausted", "other requests are using the budget");
    running++;
    await settle();
    return await labelValues(...call).finally(() => running--);
  });
  assert.deepEqual((await pods(fixture.frontend)).items, ["new", "old"]);
});
