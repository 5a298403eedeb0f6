import assert from "node:assert/strict";
import { test } from "node:test";
import { FairCache } from "../../src/base/fair-cache.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";

test("a tenant that floods the cache evicts only its own least recently used entries", () => {
  const cache = new FairCache<number>(100_000, undefined);
  for (const key of ["a", "b", "c"]) cache.set("quiet", key, 1, 10_000);
  for (let i = 0; i < 100; i++) {
    cache.set("loud", String(i), i, 10_000);
    assert.equal(cache.get("loud", "0"), 0);
    assert.ok(cache.calculatedSize <= 100_000);
  }
  assert.deepEqual(
    ["a", "b", "c"].map((key) => cache.get("quiet", key)),
    [1, 1, 1],
  );
  assert.deepEqual([cache.get("loud", "1"), cache.get("loud", "99")], [undefined, 99]);
  assert.equal(cache.get("quiet", "99"), undefined);
});

test("the memory account counts the cache, and takes it back", () => {
  const memory = new ProcessMemory(1_000_000);
  const cache = new FairCache<number>(Infinity, memory);
  for (const tenant of ["a", "b", "a"]) cache.set(tenant, "key", 1, 100_000);
  assert.equal(Math.round(memory.bytesOf("caches") / 10_000), 20);
  memory.hold("heads").set(memory.capacityBytes);
  assert.deepEqual([memory.bytesOf("caches"), cache.get("a", "key")], [0, undefined]);
});
