/** Whatever becomes of entries in a Redis: they are dropped and asked for again, and no answer is wrong. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Registry } from "prom-client";
import { newCacheMetrics } from "../../src/cache/metrics.ts";
import { REMOTE_CACHE_DEFAULTS, RemoteCache } from "../../src/cache/remote-cache.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { HOUR_MS } from "../../src/storage/late-samples.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { TestRedis } from "../testkit/test-redis.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const MINUTE_MS = 60_000;
const NOW_MS = Date.UTC(2026, 0, 10, 12);
const STEPS = 12;

const clock = new TestClock(NOW_MS);
const redis = new TestRedis();
const cache = new RemoteCache(
  { ...REMOTE_CACHE_DEFAULTS, name: "test" },
  { client: redis, clock, logger: new MemoryLogger(), metrics: newCacheMetrics(new Registry()) },
);
const valuesOf = (first: number) =>
  testSeries(
    { __name__: "m" },
    NOW_MS - 9 * HOUR_MS,
    MINUTE_MS,
    Array.from({ length: 480 }, (_, i) => first + i),
  );
const fixture = frontendFixture(
  new MemoryIngester({ t: [valuesOf(1000)], other: [valuesOf(5000)] }),
  { clock, splitIntervalMs: HOUR_MS, cache },
);
after(() => fixture[Symbol.asyncDispose]());

/** One entry. */
const questionAt = (hour: number) => {
  const startMs = NOW_MS - hour * HOUR_MS;
  return {
    query: "m",
    startMs,
    endMs: startMs + (STEPS - 1) * 5 * MINUTE_MS,
    stepMs: 5 * MINUTE_MS,
  };
};

async function keptKey(hour: number, tenant = "t"): Promise<string> {
  const before = new Set(redis.values.keys());
  const request = { ...questionAt(hour), lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
  await fixture.frontend.query(tenant, request, new AbortController().signal);
  await stored();
  return [...redis.values.keys()].find((key) => !before.has(key)) as string;
}

async function stored(): Promise<void> {
  await fixture.results.written();
  await settle();
}

test("flipped or cut at any byte, or under another key [slow]", async () => {
  const [key, ofAnotherHour, ofAnotherTenant] = [
    await keptKey(5),
    await keptKey(7),
    await keptKey(5, "other"),
  ];
  const entryOf = (name: string): Uint8Array => (redis.values.get(name) as Uint8Array).slice();
  const good = entryOf(key);
  const expected = await ask(fixture.querier, questionAt(5));

  const check = async (entry: Uint8Array, steps: number): Promise<void> => {
    redis.values.set(key, entry);
    const stats = newQueryStats();
    assert.deepEqual(await ask(fixture.frontend, questionAt(5), stats), expected);
    assert.equal(stats.askedSteps, steps);
    await stored();
  };
  await check(good, 0);
  await check(entryOf(ofAnotherHour), STEPS);
  await check(entryOf(ofAnotherTenant), STEPS);
  for (let at = 0; at < good.length; at++) {
    const flipped = good.slice();
    flipped[at] = (good[at] as number) ^ (1 << (at % 8));
    await check(flipped, STEPS);
    await check(good.slice(0, at), STEPS);
  }
});
