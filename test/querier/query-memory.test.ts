/** What query threads allocate is in the memory budget. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { QuerierComponent } from "../../src/querier/component.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { RESPONSE_TYPES } from "../../src/wire/remote-read.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;
const END_MS = 1_700_000_000_000;
const NEVER = new AbortController().signal;

const few = Array.from({ length: 20 }, (_, i) =>
  testSeries({ __name__: "few", i: String(i) }, END_MS - 300_000, 60_000, [1, 2, 3, 4, 5, 6]),
);
const wide = Array.from({ length: 10_000 }, (_, i) =>
  testSeries({ __name__: "wide", i: String(i) }, END_MS, 1, [1]),
);
const noise = Array.from({ length: 20_000 }, (_, i) => Math.sin(i));
const deep = Array.from({ length: 10 }, (_, i) =>
  testSeries({ __name__: "deep", i: String(i) }, END_MS - noise.length, 1, noise),
);
const stored = [...few, ...wide, ...deep];

/** With one thread. */
function open(limitBytes: number) {
  const clock = new TestClock(END_MS);
  const budget = new MemoryBudget({ limitBytes });
  const component = new QuerierComponent(
    { threads: 1 },
    {
      sources: [new MemoryQueryable({ t: stored })],
      limits: { forTenant: () => defaultConfig().limits, version: 1 },
      slicer: new TimeSlicer(clock, { queries: budget }),
      clock,
      registry: new Registry(),
    },
  );
  const query = async (text: string, stepMs = 0, signal = NEVER): Promise<Uint8Array> => {
    const window = { startMs: END_MS - 10_000 * stepMs, endMs: END_MS, stepMs };
    const request = { query: text, ...window, lookbackMs: undefined, timeoutMs: undefined };
    return (await component.querier.query("t", { ...request, limit: 0 }, signal)).body;
  };
  const read = async (type: number): Promise<Uint8Array> => {
    const matchers = [{ name: "__name__", type: "=", value: "deep" } as const];
    const questions = [{ minTimeMs: END_MS - noise.length, maxTimeMs: END_MS, matchers }];
    const request = { questions, acceptedTypes: [type] };
    return (await component.reader.read("t", request, NEVER, newQueryStats())).bytes;
  };
  return {
    budget,
    query,
    read,
    service: component.querier,
    [Symbol.asyncDispose]: () => component.close(),
  };
}

const LARGE: Record<string, (querier: ReturnType<typeof open>) => Promise<Uint8Array>> = {
  "a small selection with a large result": ({ query }) => query("few", 30),
  "a subquery over one series": ({ query }) => query('sum_over_time(few{i="1"}[2m:1ms])'),
  "many groups": ({ query }) => query("count(sum by (i) (wide))"),
  "many series in a vector": ({ query }) => query("wide"),
  "remote read of samples": ({ read }) => read(RESPONSE_TYPES.samples),
  "remote read of chunks": ({ read }) => read(RESPONSE_TYPES.streamedXorChunks),
};

test("a query that needs more than the budget in its thread is refused [slow]", async () => {
  await using querier = open(2 * MIB);
  for (const [name, run] of Object.entries(LARGE)) {
    await assert.rejects(run(querier), { code: "max-query-memory" }, name);
    assert.equal(querier.budget.usedBytes, 0);
  }
});

test("a query waits for memory without its thread, and then gives the same result [slow]", async () => {
  await using querier = open(64 * MIB);
  const { budget } = querier;
  for (const [name, run] of Object.entries(LARGE)) {
    const expected = await run(querier);
    const other = budget.open("t");
    await other.reserve(63 * MIB);
    const waiting = run(querier);
    while (budget.waitingCount === 0) await settle();
    assert.match(Buffer.from(await querier.query("count(few)")).toString(), /"20"/);
    other.close();
    assert.equal(Buffer.compare(await waiting, expected), 0, name);
  }
  assert.equal(budget.usedBytes, 0);
});

test("more large queries than fit at once all end [slow]", async () => {
  await using querier = open(32 * MIB);
  const bodies = await Promise.all(Array.from({ length: 8 }, () => querier.query("few", 30)));
  assert.equal(new Set(bodies.map(({ length }) => length)).size, 1);
  assert.equal(querier.budget.usedBytes, 0);
});

test("a query that waits for memory can be cancelled", async () => {
  await using querier = open(64 * MIB);
  await querier.budget.open("t").reserve(63 * MIB);
  const client = new AbortController();
  const waiting = querier.query("few", 30, client.signal);
  while (querier.budget.waitingCount === 0) await settle();
  client.abort();
  await assert.rejects(waiting, { code: "canceled" });
  assert.equal(querier.budget.usedBytes, 63 * MIB);
});

test("series requests that wait for a thread do not get admitted queries refused [slow]", async () => {
  await using querier = open(64 * MIB);
  const matcherSets = [[{ name: "__name__", type: "=", value: "few" } as const]];
  const request = { matcherSets, startMs: END_MS - 1000, endMs: END_MS, limit: 0 };
  const lists = Array.from({ length: 20 }, () => querier.service.series("t", request, NEVER));
  const queries = Array.from({ length: 20 }, () => querier.query("count(few)"));
  const outcomes = await Promise.allSettled([...lists, ...queries]);
  assert.deepEqual(new Set(outcomes.map(({ status }) => status)), new Set(["fulfilled"]));
});
