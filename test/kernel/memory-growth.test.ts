import assert from "node:assert/strict";
import { test } from "node:test";
import type { HeadExports } from "../../src/kernel/host/head-exports.ts";
import type { AreaExports } from "../../src/kernel/host/head-memory.ts";
import { HeadInstance } from "../../src/kernel/host/module.ts";
import { batchOf, LoggedHead } from "./head-kernel-fixture.ts";

const MIB = 2 ** 20;

/** The sizes that a memory has on its way to 256 MiB, from 64 MiB on. */
function largeSizes(softLimitBytes?: number): number[] {
  const kernel = HeadInstance.create<HeadExports & AreaExports>();
  if (softLimitBytes !== undefined) kernel.setSoftLimit(softLimitBytes);
  const sizes = new Set<number>();
  while (kernel.memoryUsed() < 256 * MIB) {
    kernel.allocArea(MIB);
    sizes.add(kernel.memory.buffer.byteLength);
  }
  return [...sizes].filter((bytes) => bytes >= 64 * MIB);
}

test("a head's large memory grows in few steps", () => {
  assert.equal(largeSizes(1024 * MIB).length, 3);
});

test("it doubles no further than its soft limit, and other memories do not double", () => {
  for (const sizes of [largeSizes(200 * MIB), largeSizes()]) {
    assert.ok(Math.max(...sizes) <= 258 * MIB * (1 + 1 / 8));
    assert.ok(sizes.length > 3);
  }
});

test("a head with one series writes to two pages of the system", (t) => {
  const create = t.mock.method(HeadInstance, "create");
  const samples = [{ time: 1000n, bits: 1n }];
  assert.equal(new LoggedHead().append(batchOf([{ series: 1, samples }], true)).createdSeries, 1);
  const bytes = new Uint8Array((create.mock.calls[0]!.result as HeadInstance).memory.buffer);
  const pages = new Set(Array.from(bytes.keys(), (at) => (bytes[at] === 0 ? -1 : at >> 12)));
  pages.delete(-1);
  assert.equal(pages.size, 2);
});
