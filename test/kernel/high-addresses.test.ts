import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import * as fc from "fast-check";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import type { AreaExports } from "../../src/kernel/host/head-memory.ts";
import { HeadInstance, instantiateKernel } from "../../src/kernel/host/module.ts";
import { indexOf, LoggedHead } from "./head-kernel-fixture.ts";
import { windows, workOn, works } from "./head-kernel-operations.ts";
import { HeadTwin } from "./head-kernel-twin.ts";

interface Allocator {
  alloc(sizeBytes: number): number;
}

/** New kernels begin at 3 GiB. Pages that are never touched cost no memory. */
function startHigh(context: TestContext): void {
  const { Instance } = WebAssembly;
  class HighInstance extends Instance {
    constructor(...parts: ConstructorParameters<typeof Instance>) {
      super(...parts);
      (this.exports as Partial<Allocator>).alloc?.(3 * 2 ** 30);
    }
  }
  Object.assign(WebAssembly, { Instance: HighInstance });
  context.after(() => Object.assign(WebAssembly, { Instance }));
  const create = HeadInstance.create.bind(HeadInstance);
  context.mock.method(HeadInstance, "create", () => {
    const head = create<AreaExports>();
    for (const sizeBytes of [2 ** 31, 2 ** 30]) head.allocArea(sizeBytes);
    return head;
  });
}

test("addresses are unsigned up to the end of a memory", () => {
  const kernel = instantiateKernel<Allocator>();
  const first = kernel.alloc(2 ** 32 - 2 ** 15);
  assert.equal(kernel.alloc(16), first + 2 ** 32 - 2 ** 15);
  assert.throws(() => kernel.alloc(2 ** 15), WebAssembly.RuntimeError);
});

test("a head above 2 GiB appends, reads, replays and trims [slow]", async (context) => {
  startHigh(context);
  await fc.assert(
    fc.property(works, windows, (all, window) => {
      const [head, twin] = [new LoggedHead(), new HeadTwin()];
      assert.ok(head.kernel.usedBytes > 2 ** 31);
      for (const work of all) workOn(head, twin, work, window);
      assert.deepEqual(head.readAll(), twin.readAll());
      const copy = new LoggedHead().mustReplay(head.log);
      assert.deepEqual(indexOf(copy.kernel), indexOf(head.kernel));
      assert.equal(head.truncate(Infinity), twin.series.size);
    }),
    { numRuns: 5 },
  );
});

test("chunks are encoded and decoded above 2 GiB", (context) => {
  startHigh(context);
  const kernel = new ChunkKernel();
  const columns = { times: Float64Array.of(1, 2), values: Float64Array.of(3, 4) };
  assert.deepEqual(kernel.decodePoints(kernel.encodeSamples(columns)[0]!.bytes.slice()), columns);
});
