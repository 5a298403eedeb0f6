import assert from "node:assert/strict";
import test from "node:test";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import { TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;

function fill(memory: ProcessMemory, tenant: string): number {
  const holding = memory.hold("heads", tenant);
  while (holding.trySet(holding.bytes + 1024 * 16));
  return holding.bytes;
}

test("a tenant gets most of the memory, and each further one a part of what is left", () => {
  const memory = new ProcessMemory(1000 * MIB);
  const sizes = ["a", "b", "c", "d", "e"].map((tenant) => Math.round(fill(memory, tenant) / MIB));
  assert.deepEqual(sizes, [706, 65, 15, 5, 3]);
  assert.equal(memory.roomFor("a"), 0);
  assert.ok(memory.roomFor("small") > MIB);
  assert.ok(memory.keptBytes < memory.capacityBytes);
});

test("a larger tenant never has more room than a smaller one", () => {
  const memory = new ProcessMemory(1000 * MIB);
  const sizes = [1, 5, 30, 200, 480];
  for (const mib of sizes) memory.hold("alerts", `t${mib}`).set(mib * MIB);
  const rooms = sizes.map((mib) => memory.roomFor(`t${mib}`));
  assert.deepEqual(
    rooms,
    rooms.toSorted((a, b) => b - a),
  );
});

test("new tenants stop while those that are here can still grow", () => {
  const memory = new ProcessMemory(100 * MIB);
  let count = 0;
  for (; memory.roomToStart(`t${count}`) >= 80_000; count++)
    memory.hold("tenants", `t${count}`).set(80_000);
  assert.equal(count, 1022);
  assert.ok(memory.roomFor("t0") > MIB / 2);
});

test("caches get what is left, and give it back", () => {
  const memory = new ProcessMemory(10 * MIB);
  const cache = new MemoryCache({ sizeMaxBytes: 100 * MIB }, new TestClock(), memory);
  for (let i = 0; i < 20; i++) cache.set(`k${i}`, new Uint8Array(MIB), 1000);
  assert.equal(cache.count, 7);
  assert.ok(memory.hold("heads", "a").trySet(5 * MIB));
  assert.equal(cache.count, 2);
  assert.equal(memory.byOwner["caches"], cache.sizeBytes);
});

test("without a limit there is always room", () => {
  const memory = new ProcessMemory();
  assert.ok(memory.hold("heads", "a").trySet(2 ** 50));
  for (const room of [memory.roomToStart("b"), memory.roomForSamples("a"), memory.requestBytes])
    assert.equal(room, Infinity);
});

test("a small tenant gets new series while others' samples fill the capacity, until it is not small", () => {
  const memory = new ProcessMemory(512 * 2 ** 20);
  const small = memory.hold("heads", "small");
  small.set(2 * 2 ** 20);
  memory.hold("heads", "large").set(memory.capacityBytes - small.bytes);
  assert.deepEqual([memory.roomForSeries("large"), memory.roomToStart("new")], [0, 0]);
  assert.ok(memory.roomForSeries("small") > 2 ** 20);
  small.set(small.bytes + memory.roomForSeries("small"));
  assert.equal(memory.roomForSeries("small"), 0);
});

test("small tenants together get a bounded reserve beyond what others hold, and again when they have shrunk", () => {
  const memory = new ProcessMemory(1000 * MIB);
  memory.hold("heads", "large").set(700 * MIB);
  memory.hold("block-indexes").set(150 * MIB);
  const heads = Array.from({ length: 100 }, (_, i) => {
    const head = memory.hold("heads", `t${i}`);
    head.set(memory.roomForSeries(`t${i}`));
    return head;
  });
  assert.equal(memory.roomForSamples("large"), 0);
  assert.equal(Math.round(memory.keptBytes / MIB), 875);
  assert.equal(memory.roomForSamples("t1"), 0);
  for (const head of heads.slice(2)) head.set(0);
  assert.ok(memory.roomForSamples("t2") > MIB);
});
