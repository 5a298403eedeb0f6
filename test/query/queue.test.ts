import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { QueryGate } from "../../src/base/query-gate.ts";
import { queryQueueMetrics } from "../../src/query/metrics.ts";
import { QueryQueue } from "../../src/query/queue.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { TestClock } from "../testkit/test-clock.ts";

test("whoever waits is counted, in whichever of the queues of a process", async () => {
  const registry = new Registry();
  const metrics = queryQueueMetrics(registry);
  const clock = new TestClock();
  const limits = { concurrentMax: 1, waitingPerTenantMax: 10, waitingMax: 10 };
  const newQueue = (): QueryQueue =>
    new QueryQueue({ timeoutMs: 1000 }, { gate: new QueryGate(limits), clock, metrics });
  const done = Promise.withResolvers<void>();
  const turn = { tenant: "a", signal: new AbortController().signal };
  const queries = [newQueue(), newQueue()].flatMap((queue) =>
    [1, 2, 3].map(() => queue.run({ ...turn, stats: newQueryStats() }, () => done.promise)),
  );
  const length = (): Promise<string> =>
    registry.getSingleMetricAsString("cortex_query_frontend_queue_length");
  assert.match(await length(), /\{user="a"\} 4$/m);
  done.resolve();
  await Promise.all(queries);
  assert.doesNotMatch(await length(), /user="a"/);
});

test("a query that finds a place begins at once, is counted as one that waited is, and gives the place back however it ends", async () => {
  const registry = new Registry();
  const gate = new QueryGate({ concurrentMax: 1, waitingPerTenantMax: 10, waitingMax: 10 });
  const clock = new TestClock();
  const queue = new QueryQueue(
    { timeoutMs: 1000 },
    { gate, clock, metrics: queryQueueMetrics(registry) },
  );
  const turn = { tenant: "a", signal: new AbortController().signal, stats: newQueryStats() };
  const signals: AbortSignal[] = [];
  const both = [false, true].map((isOneCall) =>
    queue.run({ ...turn, isOneCall }, async ({ signal }) => signals.push(signal)),
  );
  assert.equal(signals.length, 1);
  await Promise.all(both);
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  );
  assert.match(await registry.metrics(), /queue_duration_seconds_count\{user="a"\} 2$/m);

  const fail = (): never => assert.fail("it has begun");
  await assert.rejects(queue.run(turn, fail), /it has begun/);
  await assert.rejects(queue.run({ ...turn, signal: AbortSignal.abort() }, fail), {
    code: "canceled",
  });
  assert.deepEqual([gate.runningCount, clock.timersWaiting], [0, 0]);
});
