/** A cache in Redis: whatever is wrong with it, readers go on without it and lose little time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { decodeEntry, encodeEntry } from "../../src/cache/entry-frame.ts";
import { newCacheMetrics } from "../../src/cache/metrics.ts";
import { REMOTE_CACHE_DEFAULTS, RemoteCache } from "../../src/cache/remote-cache.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { TestRedis } from "../testkit/test-redis.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function fixture() {
  const redis = new TestRedis();
  const clock = new TestClock();
  const logger = new MemoryLogger();
  const registry = new Registry();
  const cache = new RemoteCache(
    { ...REMOTE_CACHE_DEFAULTS, name: "test" },
    { client: redis, clock, logger, metrics: newCacheMetrics(registry) },
  );
  return { redis, clock, logger, registry, cache };
}

test("golden bytes of an entry; under another key it is none", () => {
  const entry = encodeEntry("chunks:t", bytes("abc"));
  assert.equal(Buffer.from(entry).toString("hex"), "4d4301003103a26e616263");
  assert.deepEqual(decodeEntry("chunks:t", entry), bytes("abc"));
  assert.equal(decodeEntry("chunks:u", entry), undefined);
  for (let bit = 0; bit < 8 * entry.length; bit++) {
    const damaged = entry.slice();
    damaged[bit >> 3] = (damaged[bit >> 3] as number) ^ (1 << (bit & 7));
    assert.equal(decodeEntry("chunks:t", damaged), undefined, `bit ${bit}`);
  }
});

test("what was set is there, and what is damaged is not", async () => {
  const { cache, redis } = fixture();
  for (const key of ["a", "b"]) cache.set(key, bytes(key), 1000);
  await settle();
  redis.values.set("b", bytes("nonsense"));
  assert.deepEqual(await cache.get(["a", "b", "c"]), [bytes("a"), undefined, undefined]);
});

test("an answer that comes late is not waited for, and what came in time counts", async () => {
  const { cache, redis, clock } = fixture();
  cache.set("a", bytes("a"), 1000);
  await settle();
  let calls = 0;
  redis.answer = () => (calls++ === 0 ? Promise.resolve() : new Promise(() => undefined));
  const found = cache.get(["a", "a"]);
  await clock.advance(REMOTE_CACHE_DEFAULTS.timeoutMs);
  assert.deepEqual(await found, [bytes("a"), undefined]);
});

test("a Redis that is down is left alone, asked once after a while, and used again", async () => {
  const { cache, redis, clock, logger } = fixture();
  redis.values.set("a", encodeEntry("a", bytes("a")));
  redis.answer = () => Promise.reject(new Error("ECONNREFUSED"));
  const { failuresMax, cooldownMs } = REMOTE_CACHE_DEFAULTS;
  for (let i = 0; i < 10; i++) assert.deepEqual(await cache.get(["a"]), [undefined]);
  assert.equal(redis.calls, failuresMax);
  assert.equal(logger.lines.length, 1);
  await clock.advance(cooldownMs);
  await Promise.all([cache.get(["a"]), cache.get(["a"])]);
  assert.equal(redis.calls, failuresMax + 1);
  redis.answer = async () => undefined;
  await clock.advance(cooldownMs);
  assert.deepEqual(await cache.get(["a"]), [bytes("a")]);
  assert.deepEqual(await cache.get(["a"]), [bytes("a")]);
});
