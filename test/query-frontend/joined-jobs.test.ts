/** How the splits of a range query are grouped into jobs. A stub stands for the querier, so that the costs are known. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { untilAborted } from "../../src/base/until-aborted.ts";
import type { QueryRequest, QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MIB = 2 ** 20;
/** Days 3 to 18. */
const QUESTION = { query: "m", startMs: 3 * DAY_MS, endMs: 19 * DAY_MS - HOUR_MS, stepMs: HOUR_MS };
const EMPTY = '{"resultType":"matrix","result":[]}';

interface Day {
  readonly chunkBytes?: number;
  readonly cpuMs?: number;
  readonly before?: (days: number, request: QueryRequest, signal: AbortSignal) => unknown;
}

function stubbed(t: TestContext, { chunkBytes = 0, cpuMs = 0, before }: Day, question = QUESTION) {
  const clock = new TestClock(30 * DAY_MS);
  const fixture = frontendFixture(new MemoryIngester(), { clock, splitIntervalMs: DAY_MS });
  t.after(() => fixture[Symbol.asyncDispose]());
  let jobs: number[] = [];
  const query: QueryService["query"] = async (_, request, signal, stats = newQueryStats()) => {
    const days = (request.endMs + HOUR_MS - request.startMs) / DAY_MS;
    jobs.push(days);
    await before?.(days, request, signal);
    if (days * chunkBytes > (request.whole?.readBytesMax ?? Infinity))
      throw new OpError("max-chunks-bytes-per-query", "too many bytes");
    stats.fetchedChunkBytes = days * chunkBytes;
    stats.cpuMs = days * cpuMs;
    return { body: Buffer.from(EMPTY), warnings: [], infos: [] };
  };
  t.mock.method(fixture.querier, "query", query);
  /** The days of each job of one run. */
  const run = async (expected?: string): Promise<number[]> => {
    jobs = [];
    const { failure } = await ask(fixture.frontend, { ...question, noStore: true });
    assert.equal(failure, expected);
    return jobs;
  };
  return { run, clock };
}

test("a small query is one job, also on its first run", async (t) => {
  const { run } = stubbed(t, { chunkBytes: 1000, cpuMs: 1 });
  assert.deepEqual([await run(), await run()], [[16], [16]]);
});

test("a large query stops early, probes a day, and runs in aligned jobs of at most 32 MiB", async (t) => {
  const { run } = stubbed(t, { chunkBytes: 7 * MIB });
  assert.deepEqual(await run(), [16, 1, 1, 4, 4, 4, 2]);
  assert.deepEqual(await run(), [1, 4, 4, 4, 3]);
});

test("a query with few bytes and much work spreads over threads", async (t) => {
  const { run } = stubbed(t, { cpuMs: 24 });
  assert.deepEqual([await run(), await run()], [[16], [5, 8, 3]]);
});

test("the last 24 hours run on two threads, unless they are cheap", async (t) => {
  const day = { ...QUESTION, startMs: 3.25 * DAY_MS, endMs: 4.25 * DAY_MS - HOUR_MS };
  const costly = stubbed(t, { cpuMs: 20 }, day).run;
  assert.deepEqual([await costly(), await costly(), await costly()], [[1], [0.5, 0.5], [0.5, 0.5]]);
  const cheap = stubbed(t, { cpuMs: 5 }, day).run;
  assert.deepEqual([await cheap(), await cheap()], [[1], [1]]);
});

test("a first job gets only a part of the timeout", async (t) => {
  const never = new Promise(() => {});
  const { run, clock } = stubbed(t, {
    cpuMs: 2000,
    before: (days, _, signal) => days > 1 && untilAborted(never, signal),
  });
  const running = run();
  await settle();
  await clock.advance(6000);
  assert.deepEqual(await running, [16, ...Array(16).fill(1)]);
});

test("a joined job that hits a limit is run in its splits, and later jobs are shorter", async (t) => {
  const { run } = stubbed(t, {
    before: (days) => days > 4 && Promise.reject(new OpError("execution", "too many samples")),
  });
  assert.deepEqual(await run(), [16, 1, 15, ...Array(15).fill(1)]);
  assert.deepEqual([await run(), await run()], Array(2).fill([1, 4, 4, 4, 3]));
});

test("an outage is not tried again, and a wrong query only for one day", async (t) => {
  for (const [code, jobs] of [
    ["object-storage-unavailable", [16]],
    ["execution", [16, 1]],
  ] as const) {
    const { run } = stubbed(t, { before: () => Promise.reject(new OpError(code, "no")) });
    assert.deepEqual(await run(code), jobs);
  }
});

test("limits that each day keeps do not fail the query [slow]", async () => {
  const days = Array.from({ length: 4 }, (_, day) =>
    testSeries({ __name__: "m", day: `${day}` }, (3.25 + day) * DAY_MS, HOUR_MS, [1, 2, 3]),
  );
  const clock = new TestClock(30 * DAY_MS);
  const options = { clock, splitIntervalMs: DAY_MS };
  await using fixture = frontendFixture(new MemoryIngester({ t: days }), options);
  const question = { ...QUESTION, endMs: 7 * DAY_MS, noStore: true };
  const whole = await ask(fixture.querier, question);
  for (const limit of ["maxFetchedSeriesPerQuery", "maxFetchedChunksPerQuery"]) {
    fixture.setLimits({ maxFetchedSeriesPerQuery: 0, [limit]: 1 });
    assert.ok((await ask(fixture.querier, question)).failure);
    assert.deepEqual(await ask(fixture.frontendWith(options), question), whole);
  }
});
