import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import type { BucketIndex, IndexedBlock } from "../../src/blocks/bucket-index.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { ask, type FrontendFixture, frontendFixture, type Question } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const NOW_MS = Date.UTC(2026, 0, 10);
const HOURS = 12;
const START_MS = NOW_MS - HOURS * HOUR_MS;

function ingesterWith(names: readonly string[]): MemoryIngester {
  const values = Array.from({ length: HOURS * 60 }, (_, minute) => minute);
  const all = names.map((name) => testSeries({ __name__: name }, START_MS, MINUTE_MS, values));
  return new MemoryIngester({ t: all, other: all });
}

const opened = (ingester = ingesterWith(["m"])): FrontendFixture =>
  frontendFixture(ingester, { clock: new TestClock(NOW_MS), splitIntervalMs: HOUR_MS });

/** Steady, and three pieces. */
const QUESTION: Question = {
  query: "m",
  startMs: START_MS + HOUR_MS,
  endMs: START_MS + 4 * HOUR_MS - MINUTE_MS,
  stepMs: MINUTE_MS,
};
const STEPS = 180;

/** How many steps the querier was asked for. */
async function askedSteps(
  fixture: FrontendFixture,
  question: Parameters<typeof ask>[1] = QUESTION,
): Promise<number> {
  const stats = newQueryStats();
  assert.deepEqual(
    await ask(fixture.frontend, question, stats),
    await ask(fixture.querier, question),
  );
  await fixture.results.written();
  return stats.askedSteps;
}

test("the second time nothing is asked, and half of it is at hand when more is wanted", async () => {
  await using fixture = opened();
  assert.equal(await askedSteps(fixture), STEPS);
  assert.equal(await askedSteps(fixture), 0);
  const more = { ...QUESTION, endMs: QUESTION.endMs + 2 * HOUR_MS };
  assert.equal(await askedSteps(fixture, more), 120);
});

test("what was said about a query is at its place in another text of it [slow]", async () => {
  await using fixture = opened();
  const texts = ["rate(m[5m])", "# new\nrate(m[5m])", " rate( m[5m] )", "#\n\n  rate(\nm [5m])"];
  for (const text of [...texts, ...texts]) await askedSteps(fixture, { ...QUESTION, query: text });
});

test("PromQL's warnings are cached with their results", async () => {
  await using fixture = opened();
  const question = { ...QUESTION, query: "sum(sort_desc(m))" };
  assert.match(
    (await ask(fixture.querier, question)).answer?.warnings[0] ?? "",
    /sort is ineffective/,
  );
  assert.equal(await askedSteps(fixture, question), STEPS);
  assert.equal(await askedSteps(fixture, question), 0);
  assert.equal(await askedSteps(fixture, { ...question, query: "sum( sort_desc(m))" }), 0);
});

test("the figures about repaired buckets are those of the whole query, split or cached [slow]", async () => {
  const buckets = Object.entries({ "1": 3, "2": 1, "+Inf": 4 }).map(([le, perMinute]) => {
    const values = Array.from({ length: HOURS * 60 }, (_, minute) => minute * perMinute);
    return testSeries({ __name__: "h_bucket", le }, START_MS, MINUTE_MS, values);
  });
  await using fixture = opened(new MemoryIngester({ t: buckets }));
  const question = { ...QUESTION, query: "histogram_quantile(0.5, h_bucket)" };
  assert.match(
    (await ask(fixture.querier, question)).answer?.infos[0] ?? "",
    /from buckets 2 to 2, with a max diff of 4.8e\+02, over 180 samples from 2026-01-09T13:00:00Z to 2026-01-09T15:59:00Z/,
  );
  for (const minutes of [0, 0, 20, 45, 0, 70, 500]) {
    const endMs = QUESTION.endMs + minutes * MINUTE_MS;
    await askedSteps(fixture, { ...question, endMs });
    await askedSteps(fixture, {
      ...question,
      startMs: QUESTION.startMs + minutes * MINUTE_MS,
      endMs,
    });
  }
  assert.equal(await askedSteps(fixture, question), 0);
});

test("a power of a negative number is not the negative of a power [slow]", async () => {
  await using fixture = opened();
  for (const query of ["(-2) ^ m", "-2 ^ m"]) {
    assert.equal(await askedSteps(fixture, { ...QUESTION, query }), STEPS);
  }
});

test("pieces may not be larger together than one answer, new or kept [slow]", async () => {
  await using fixture = opened();
  await askedSteps(fixture);
  // Three pieces of some 1,000 characters.
  fixture.setLimits({ maxEstimatedMemoryConsumptionPerQueryBytes: 2500 });
  const refused = { failure: "max-estimated-memory-consumption-per-query" };
  assert.deepEqual(await ask(fixture.frontend, QUESTION), refused);
  fixture.setLimits({ maxEstimatedMemoryConsumptionPerQueryBytes: 0 });
  assert.equal(await askedSteps(fixture), 0);
});

test("what is not kept: no-store, steps off the grid, other steps, other options [slow]", async () => {
  await using fixture = opened();
  assert.equal(await askedSteps(fixture, { ...QUESTION, noStore: true }), STEPS);
  assert.equal(await askedSteps(fixture), STEPS);
  const others = [
    { noStore: true },
    { lookbackMs: 2 * MINUTE_MS },
    { query: "m+0" },
    { replicaLabels: ["replica"] },
    { replicaLabels: ["instance"] },
  ];
  for (const other of others) {
    assert.equal(
      await askedSteps(fixture, { ...QUESTION, ...other }),
      STEPS,
      JSON.stringify(other),
    );
  }
  const shifted = { ...QUESTION, startMs: QUESTION.startMs + 1000, endMs: QUESTION.endMs + 1000 };
  for (let time = 0; time < 2; time++) assert.equal(await askedSteps(fixture, shifted), STEPS);
  fixture.setLimits({ resultsCacheTtlMs: 0 });
  assert.equal(await askedSteps(fixture), STEPS);
});

test("queries whose pieces would not be the whole are asked as they are", async () => {
  await using fixture = opened();
  const stats = newQueryStats();
  await ask(fixture.frontend, { ...QUESTION, query: "info(m)" }, stats);
  assert.equal(stats.pieces, 0);
  assert.equal(stats.fetchedSeries, 1);
});

test("an info is told only if it is about the steps that are wanted", async () => {
  const half = testSeries({ __name__: "half" }, START_MS + 2 * HOUR_MS, MINUTE_MS, [1, 2, 3, 4]);
  await using fixture = opened(new MemoryIngester({ t: [half] }));
  const question = { ...QUESTION, query: "rate(half[5m])" };
  // The hour in which the series is, with it, and then without it.
  const hour = {
    ...question,
    startMs: START_MS + 2 * HOUR_MS,
    endMs: START_MS + 3 * HOUR_MS - MINUTE_MS,
  };
  assert.equal(await askedSteps(fixture, hour), 60);
  assert.equal(await askedSteps(fixture, question), STEPS - 60);
  assert.equal(await askedSteps(fixture, hour), 0);
  assert.equal(await askedSteps(fixture, { ...hour, startMs: hour.startMs + 30 * MINUTE_MS }), 30);
  // The info of a joined job may be about any of its hours.
  const query = "rate(half[6m])";
  assert.equal(await askedSteps(fixture, { ...question, query }), STEPS);
  assert.equal(await askedSteps(fixture, { ...question, query }), 0);
  assert.equal(
    await askedSteps(fixture, { ...question, query, endMs: hour.startMs - MINUTE_MS }),
    60,
  );
});

test("tenants have nothing in common, whatever they call themselves", async () => {
  await using fixture = opened();
  await askedSteps(fixture);
  const request = { ...QUESTION, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
  for (const tenant of ["other", "other|t", "t|t", "t:", "results:t", "T"]) {
    const stats = newQueryStats();
    await fixture.frontend.query(tenant, request, new AbortController().signal, stats);
    assert.equal(stats.askedSteps, STEPS, tenant);
  }
});

/** The last hour that is steady: its last 21 steps lie in the out-of-order window of 30 minutes. */
const RECENT: Question = {
  ...QUESTION,
  startMs: NOW_MS - 69 * MINUTE_MS,
  endMs: NOW_MS - 10 * MINUTE_MS,
};

test("steps inside the out-of-order window are kept for ten minutes, until they were calculated outside of it [slow]", async () => {
  await using fixture = opened();
  const asked: number[] = [];
  for (const minutes of [0, 9, 1, 9, 1, 10, 10, 24 * 60]) {
    await fixture.clock.advance(minutes * MINUTE_MS);
    asked.push(await askedSteps(fixture, RECENT));
  }
  assert.deepEqual(asked, [60, 0, 21, 0, 11, 1, 0, 0]);
});

test("steps that are added to an entry do not lengthen the life of those in the out-of-order window", async () => {
  await using fixture = opened();
  await askedSteps(fixture, RECENT);
  const later = { ...RECENT, endMs: RECENT.endMs + 5 * MINUTE_MS };
  await fixture.clock.advance(5 * MINUTE_MS);
  assert.equal(await askedSteps(fixture, later), 5);
  assert.equal(await askedSteps(fixture, later), 0);
  await fixture.clock.advance(5 * MINUTE_MS);
  assert.equal(await askedSteps(fixture, later), 21 + 5);
});

test("the short life goes by what steps read, and by the tenant's limits [slow]", async () => {
  const cases = [
    { query: "m offset 15m", limits: {}, asked: [0, 6] },
    { query: "m @ end()", limits: {}, asked: [0, 60] },
    { query: "m", limits: { outOfOrderTimeWindowMs: 0 }, asked: [0, 0] },
    { query: "m", limits: { outOfOrderTimeWindowMs: 20 * MINUTE_MS }, asked: [0, 11] },
    { query: "m", limits: { outOfOrderTimeWindowMs: 12 * HOUR_MS }, asked: [0, 21] },
    { query: "m", limits: { resultsCacheTtlForOutOfOrderTimeWindowMs: HOUR_MS }, asked: [0, 0] },
    { query: "m", limits: { resultsCacheTtlForOutOfOrderTimeWindowMs: 0 }, asked: [21, 21] },
  ];
  for (const { query, limits, asked } of cases) {
    await using fixture = opened();
    fixture.setLimits(limits);
    const question = { ...RECENT, query };
    await askedSteps(fixture, question);
    const atOnce = await askedSteps(fixture, question);
    await fixture.clock.advance(10 * MINUTE_MS);
    assert.deepEqual(
      [atOnce, await askedSteps(fixture, question)],
      asked,
      JSON.stringify({ query, limits }),
    );
  }
});

test("after a deletion nothing that was kept before is used", async () => {
  await using fixture = opened();
  await askedSteps(fixture);
  await fixture.clock.advance(5 * MINUTE_MS);
  fixture.bucket.deletedAtMs = fixture.clock.nowMs();
  assert.equal(await askedSteps(fixture), STEPS);
  await fixture.clock.advance(5 * MINUTE_MS);
  assert.equal(await askedSteps(fixture), 0);
});

test("blocks: a new one invalidates its time whatever its source, a bucket that is down everything", async () => {
  await using fixture = opened();
  await askedSteps(fixture);
  const block: IndexedBlock = {
    ulid: newUlid(NOW_MS, new SeededRandom(1)),
    minTimeMs: START_MS + 2 * HOUR_MS,
    maxTimeMs: START_MS + 2 * HOUR_MS + MINUTE_MS,
    segmentCount: 1,
    uploadedAtMs: NOW_MS,
    compactionLevel: 1,
    compactorShardId: "",
    source: "receive",
    isOutOfOrder: false,
    resolutionMs: 0,
    labels: {},
  };
  const indexOf = (...blocks: IndexedBlock[]): BucketIndex => ({
    blocks,
    deletionMarks: [],
    updatedAtMs: NOW_MS,
  });
  for (const [i, source] of ["receive", "compactor", "sidecar"].entries()) {
    fixture.bucket.index = indexOf({
      ...block,
      source,
      ulid: newUlid(NOW_MS, new SeededRandom(i)),
    });
    assert.equal(await askedSteps(fixture), 60);
    assert.equal(await askedSteps(fixture), 0);
  }
  fixture.bucket.index = undefined;
  assert.equal(await askedSteps(fixture), STEPS);
});

test("entries that are damaged are asked for again", async () => {
  await using fixture = opened();
  const set = fixture.cache.set.bind(fixture.cache);
  // Some in the list, some in what is compressed.
  let count = 0;
  fixture.cache.set = (key, value, ttlMs) => {
    const damaged = value.slice();
    damaged.fill(0xff, count++ % 2 === 0 ? 10 : value.length - 10);
    set(key, damaged, ttlMs);
  };
  assert.equal(await askedSteps(fixture), STEPS);
  assert.equal(await askedSteps(fixture), STEPS);
});

test("a query fails as it does at a querier: wrong, late, given up, one too many", async () => {
  const ingester = ingesterWith(["m"]);
  await using fixture = opened(ingester);
  const signal = new AbortController().signal;
  const request = { ...QUESTION, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
  for (const query of ["m[", "m[5m]", "nothing(m)", "m + on () group_left () ()"]) {
    const failure = async (service: typeof fixture.querier): Promise<string> =>
      service
        .query("t", { ...request, query }, signal)
        .then(String, (error: Error) => error.message);
    assert.equal(await failure(fixture.frontend), await failure(fixture.querier));
  }
  ingester.gate = new Promise(() => {});
  const late = fixture.frontend.query("t", { ...request, timeoutMs: 30_000 }, signal);
  late.catch(() => undefined);
  await settle();
  await fixture.clock.advance(30_000);
  await assert.rejects(late, { code: "timeout", message: "query timed out in query execution" });
  const client = new AbortController();
  const givenUp = fixture.frontend.query("t", request, client.signal);
  givenUp.catch(() => undefined);
  await settle();
  client.abort();
  await assert.rejects(givenUp, { code: "canceled" });
  assert.ok(
    ingester.signals.every((seen) => seen?.aborted === true),
    "no piece goes on",
  );
  // 20 queries under way, and 100 that wait; each has three pieces.
  const many = new AbortController();
  const all = Array.from({ length: 121 }, () => fixture.frontend.query("t", request, many.signal));
  await assert.rejects(all.at(-1) as Promise<unknown>, { code: "too-many-requests" });
  many.abort();
  const outcomes = await Promise.allSettled(all.slice(0, -1));
  const codes = outcomes.map((one) => (one.status === "rejected" ? one.reason.code : "answered"));
  assert.deepEqual([...new Set(codes)], ["canceled"]);
});
