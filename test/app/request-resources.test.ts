import assert from "node:assert/strict";
import test from "node:test";
import { Registry } from "prom-client";
import { requestResources } from "../../src/app/request-resources.ts";
import type { TimeSlicer } from "../../src/base/time-slicer.ts";
import type { RequestBudget } from "../../src/base/work.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Machine } from "../../src/process/machine.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;

/** Of a process with 256 MiB. */
function slicerWith(requestMemoryBudgetBytes: number): TimeSlicer {
  const config = defaultConfig();
  const server = { ...config.server, requestMemoryBudgetBytes };
  const machine = { clock: new TestClock(), memoryBytes: 256 * MIB } as Partial<Machine>;
  return requestResources({ ...config, server }, machine as Machine, new Registry()).slicer;
}

function query(slicer: TimeSlicer, stepsMib: readonly number[]): Promise<void> {
  return slicer.withBudget("a", undefined, async (budget) => {
    for (const mib of stepsMib) await budget.reserve(mib * MIB);
  });
}

test("the default budget runs large queries in turn, and one may use three quarters of it", async () => {
  const slicer = slicerWith(0);
  await Promise.all(Array.from({ length: 10 }, () => query(slicer, [4, 28, 28])));
  await assert.rejects(query(slicer, [70, 7]), { code: "max-query-memory" });
});

test("requests get less as lasting owners grow, down to a floor", async () => {
  const machine = { clock: new TestClock(), memoryBytes: 256 * MIB } as Partial<Machine>;
  const { slicer, memory } = requestResources(defaultConfig(), machine as Machine, new Registry());
  memory.hold("heads", "b").set(300 * MIB);
  await query(slicer, [16]);
  await assert.rejects(query(slicer, [30]), { code: "max-query-memory" });
});

test("one query may use three quarters of a budget that is set", async () => {
  const slicer = slicerWith(100 * MIB);
  await query(slicer, [70, 5]);
  await assert.rejects(query(slicer, [70, 6]), { code: "max-query-memory" });
});

test("processes whose large queries read from each other do not deadlock", async () => {
  const [one, two] = [slicerWith(100 * MIB), slicerWith(100 * MIB)];
  let answered = 0;
  const ask = (own: TimeSlicer, peer: TimeSlicer): Promise<void> =>
    own.withBudget("a", undefined, async (budget) => {
      await budget.reserve(40 * MIB);
      const request: { budget?: RequestBudget } = {};
      await peer.within("a", request, async (read) => await read.budget?.reserve(30 * MIB));
      answered++;
    });
  const both = Promise.all([ask(one, two), ask(two, one)]);
  await settle();
  assert.equal(answered, 2);
  await both;
});
