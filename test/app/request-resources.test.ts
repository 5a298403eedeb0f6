import assert from "node:assert/strict";
import test from "node:test";
import { Registry } from "prom-client";
import { requestResources } from "../../src/app/request-resources.ts";
import type { Turns } from "../../src/base/turns.ts";
import type { Share } from "../../src/base/work.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Machine } from "../../src/process/machine.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;

/** Of a process with 256 MiB. */
function turnsWith(requestMemoryBudgetBytes: number): Turns {
  const config = defaultConfig();
  const server = { ...config.server, requestMemoryBudgetBytes };
  const machine = { clock: new TestClock(), memoryBytes: 256 * MIB } as Partial<Machine>;
  return requestResources({ ...config, server }, machine as Machine, new Registry()).turns;
}

function query(turns: Turns, stepsMib: readonly number[]): Promise<void> {
  return turns.withShare("a", undefined, async (share) => {
    for (const mib of stepsMib) await share.reserve(mib * MIB);
  });
}

test("the default budget runs large queries in turn, and one may use three quarters of it", async () => {
  const turns = turnsWith(0);
  await Promise.all(Array.from({ length: 10 }, () => query(turns, [4, 28, 28])));
  await assert.rejects(query(turns, [70, 7]), { code: "max-query-memory" });
});

test("requests get less as lasting owners grow, down to a floor", async () => {
  const machine = { clock: new TestClock(), memoryBytes: 256 * MIB } as Partial<Machine>;
  const { turns, memory } = requestResources(defaultConfig(), machine as Machine, new Registry());
  memory.hold("heads", "b").set(300 * MIB);
  await query(turns, [16]);
  await assert.rejects(query(turns, [30]), { code: "max-query-memory" });
});

test("one query may use three quarters of a budget that is set", async () => {
  const turns = turnsWith(100 * MIB);
  await query(turns, [70, 5]);
  await assert.rejects(query(turns, [70, 6]), { code: "max-query-memory" });
});

test("processes whose large queries read from each other do not deadlock", async () => {
  const [one, two] = [turnsWith(100 * MIB), turnsWith(100 * MIB)];
  let answered = 0;
  const ask = (own: Turns, peer: Turns): Promise<void> =>
    own.withShare("a", undefined, async (share) => {
      await share.reserve(40 * MIB);
      const request: { share?: Share } = {};
      await peer.within("a", request, async (read) => await read.share?.reserve(30 * MIB));
      answered++;
    });
  const both = Promise.all([ask(one, two), ask(two, one)]);
  await settle();
  assert.equal(answered, 2);
  await both;
});
