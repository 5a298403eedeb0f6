/** A querier and its frontend, with the wire between them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import type { QueryRequest, QueryService } from "../../../src/query/service.ts";
import { newQueryStats, type QueryStats } from "../../../src/query/stats.ts";
import { querierCallMetrics } from "../../../src/query-frontend/scheduler/metrics.ts";
import { RPC_CLIENT_DEFAULTS } from "../../../src/rpc/http/options.ts";
import { connectQuerier } from "../../../src/rpc/querier/client.ts";
import { QuerierServer } from "../../../src/rpc/querier/server.ts";
import { RpcFixture } from "../../rpc/http/rpc-fixture.ts";
import { MemoryIngester } from "../../testkit/memory-ingester.ts";
import { settle } from "../../testkit/test-clock.ts";
import { question } from "./querier-fixture.ts";

const CLIENT = new AbortController().signal;
const JSON_TEXT = new TextEncoder().encode('{"resultType":"vector","result":[]}');

const never = (): Promise<never> => new Promise(() => {});

async function served(query: QueryService["query"]) {
  const rpc = await RpcFixture.open(new MemoryIngester());
  const other = (): never => assert.fail("only queries are asked here");
  const queries = new QuerierServer({
    querier: { query, explain: other, labelNames: never, labelValues: other, series: other },
    reader: { read: other },
    clock: rpc.clock,
  });
  rpc.server.register(queries.routes);
  const client = connectQuerier(
    { instanceId: "querier-1", address: `127.0.0.1:${rpc.port}` },
    { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" },
    { clock: rpc.clock, metrics: querierCallMetrics(rpc.registry) },
  );
  return {
    ...{ queries, client, clock: rpc.clock },
    [Symbol.asyncDispose]: async () => {
      await client.close();
      await rpc[Symbol.asyncDispose]();
    },
  };
}

/** As a querier leaves them. */
function spend(stats: QueryStats): void {
  Object.assign(stats, { fetchMs: 12.5, fetchedSeries: 3, decodedSamples: 40, peakSamples: 7 });
  stats.fromBlocks.chunks = 5;
  stats.blocks.add("01J");
  stats.resolutionsMs.add(300_000);
}

test("whatever can be asked arrives as it was asked [slow]", async () => {
  let asked: QueryRequest | undefined;
  await using querier = await served((_tenant, request) => {
    const given = request.given?.map((bytes) => new Uint8Array(bytes));
    asked = given === undefined ? request : { ...request, given };
    return Promise.resolve({ body: JSON_TEXT, warnings: ["w"], infos: ["i"] });
  });
  const time = fc.integer({ min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER });
  const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined });
  const anyRequest: fc.Arbitrary<QueryRequest> = fc.record(
    {
      ...{ startMs: time, endMs: time, limit: fc.nat() },
      stepMs: fc.constantFrom(0, 2 ** 40),
      query: fc.string({ unit: "binary" }),
      ...{
        lookbackMs: maybe(fc.nat()),
        timeoutMs: maybe(fc.nat()),
      },
      replicaLabels: fc.array(fc.string()),
      partialResponse: fc.boolean(),
      resolutionMaxMs: fc.oneof(fc.nat(), fc.constant("auto" as const)),
      noStore: fc.boolean(),
      shard: fc.nat({ max: 15 }).map((index) => ({ index, count: 16 })),
      slice: fc.nat({ max: 99 }).map((index) => ({ index, count: 100 })),
      given: fc.array(fc.uint8Array()),
      whole: fc.record({ startMs: time, endMs: time, nowMs: time }, { noNullPrototype: true }),
    },
    {
      noNullPrototype: true,
      requiredKeys: ["startMs", "endMs", "stepMs", "limit", "query", "lookbackMs", "timeoutMs"],
    },
  );
  await fc.assert(
    fc.property(anyRequest, async (request) => {
      // What stands in the object beside the request stays here.
      const answer = await querier.client.query(
        "a|b",
        { ...request, ...{ interval: 7 } },
        CLIENT,
        newQueryStats(),
      );
      assert.deepEqual(asked, request);
      assert.deepEqual(
        { ...answer, body: new Uint8Array(answer.body) },
        { body: JSON_TEXT, warnings: ["w"], infos: ["i"] },
      );
    }),
  );
});

test("a question that no frontend asks is refused", async () => {
  await using querier = await served(() => assert.fail("it is not asked"));
  const part = { index: 2, count: 2 };
  const wrong: readonly Partial<QueryRequest>[] = [
    { shard: part },
    { shard: { index: 0, count: 3 } },
    { slice: part },
    { endMs: 2 ** 53, stepMs: 1 },
  ];
  for (const fields of wrong) {
    const asked = { ...question("up"), ...fields };
    const answer = querier.client.query("t", asked, CLIENT, newQueryStats());
    await assert.rejects(answer, { message: /malformed: (?:shard|slice|stepMs)/ });
  }
});

test("what a query cost is told, also when it fails", async () => {
  await using querier = await served((_tenant, { query }, _client, stats = newQueryStats()) => {
    spend(stats);
    if (query === "up") return Promise.resolve({ body: JSON_TEXT, warnings: [], infos: [] });
    return Promise.reject(new OpError("max-series-per-query", "too many", { limit: 3 }));
  });
  const expected = newQueryStats();
  spend(expected);
  for (const query of ["up", "down"]) {
    const stats = newQueryStats();
    const answer = querier.client.query("t", question(query), CLIENT, stats);
    if (query === "up") await answer;
    else await assert.rejects(answer, { code: "max-series-per-query", message: "too many" });
    assert.deepEqual(stats, expected, query);
  }
});

test("a frontend that gives up a query ends it at the querier", async () => {
  const given = Promise.withResolvers<AbortSignal>();
  await using querier = await served((_tenant, _asked, signal) => {
    given.resolve(signal);
    return new Promise((_, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason as Error));
    });
  });
  const client = new AbortController();
  const asked = querier.client.query("t", question("up"), client.signal, newQueryStats());
  const failed = assert.rejects(asked, { code: "canceled" });
  const signal = await given.promise;
  const ended = new Promise((resolve) => signal.addEventListener("abort", resolve));
  client.abort(new OpError("canceled", "the client has gone"));
  await failed;
  await ended;
});

test("a querier that shuts down finishes what it has, and refuses what comes", async () => {
  const answer = Promise.withResolvers<void>();
  await using querier = await served(async () => {
    await answer.promise;
    return { body: JSON_TEXT, warnings: [], infos: [] };
  });
  const ask = () => querier.client.query("t", question("up"), CLIENT, newQueryStats());
  const early = ask();
  const late = (): Promise<void> => assert.rejects(ask(), { code: "stopping" });
  let isFinished = false;
  // Its own question comes in first: both go over the network.
  while (querier.queries.inFlight === 0) await settle();
  const finished = querier.queries.finish(30_000).then(() => {
    isFinished = true;
  });
  await late();
  assert.equal(isFinished, false);
  answer.resolve();
  await Promise.all([early, finished]);
  await late();
  await querier.client.close();
  assert.equal(querier.clock.timersWaiting, 0);
});

test("a querier that is abandoned fails all that is under way with the reason", async () => {
  await using querier = await served(never);
  const labels = { matcherSets: [], startMs: 0, endMs: 1, limit: 0 };
  const reason = new OpError("ingester-unreachable", "it has fallen silent");
  const failed = [
    querier.client.query("t", question("up"), CLIENT, newQueryStats()),
    querier.client.labelNames("t", labels, CLIENT),
  ].map((answer) => assert.rejects(answer, reason));
  while (querier.queries.inFlight < 2) await settle();
  querier.client.abandon(reason);
  await Promise.all(failed);
});

test("a query whose time is up ends by its own deadline, and the querier is not blamed", async () => {
  await using querier = await served(never);
  const deadline = new AbortController();
  const asked = querier.client.query("t", question("up"), deadline.signal, newQueryStats());
  const failed = assert.rejects(asked, { code: "timeout" });
  while (querier.queries.inFlight === 0) await settle();
  await querier.clock.advance(RPC_CLIENT_DEFAULTS.readTimeoutMs);
  deadline.abort(new OpError("timeout", "query timed out"));
  await failed;
});
