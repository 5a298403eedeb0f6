/** Responses between processes are in the memory budgets of both, and neither side waits while it holds up the other. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { Registry } from "prom-client";
import { MemoryBudget, MemoryExhausted } from "../../../src/base/memory-budget.ts";
import { TimeSlicer } from "../../../src/base/time-slicer.ts";
import { newQueryStats } from "../../../src/query/stats.ts";
import { INGESTER_CALLS } from "../../../src/rpc/calls/ingester.ts";
import { QUERIER_CALLS } from "../../../src/rpc/calls/querier.ts";
import { pathOf } from "../../../src/rpc/http/call.ts";
import { RPC_CLIENT_DEFAULTS } from "../../../src/rpc/http/options.ts";
import type { RpcRoute } from "../../../src/rpc/http/rpc-route.ts";
import { messageHeader } from "../../../src/rpc/http/stream-message.ts";
import { ingesterCallMetrics } from "../../../src/rpc/metrics.ts";
import { connectQuerier } from "../../../src/rpc/querier/client.ts";
import { question } from "../../query-frontend/scheduler/querier-fixture.ts";
import { MemoryIngester } from "../../testkit/memory-ingester.ts";
import { MemoryQueryable, testSeries } from "../../testkit/memory-queryable.ts";
import { settle, TestClock } from "../../testkit/test-clock.ts";
import { RpcFixture } from "./rpc-fixture.ts";

const MIB = 2 ** 20;
/** More than the sockets' buffers take. */
const SIZE = 32 * MIB;
const NEVER = new AbortController().signal;
const TIMES = { minTimeMs: 0, maxTimeMs: 1 };
const SELECT = { ...TIMES, matchers: [], limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 } };

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await settle();
}

function budgets(limitBytes = 100 * MIB) {
  const [queries, peers] = [new MemoryBudget({ limitBytes }), new MemoryBudget({ limitBytes })];
  return { queries, peers, slicer: new TimeSlicer(new TestClock(), { queries, peers }) };
}

/** An ingester and querier whose every response is large. */
async function largeMember() {
  const own = budgets();
  const calls = { count: 0 };
  const ingester = new MemoryIngester();
  ingester.select = async () => {
    calls.count++;
    const one = await new MemoryQueryable({ t: [testSeries({ a: "b" }, 0, 1, [1])] }).select(
      "t",
      SELECT,
    );
    return { ...one, chunkByteLengths: Uint32Array.of(SIZE), data: new Uint8Array(SIZE).fill(7) };
  };
  ingester.labelNames = async () => Array.from({ length: 32 }, () => "x".repeat(MIB));
  const rpc = await RpcFixture.open(ingester, {}, own.slicer);
  const query: RpcRoute = {
    ...{ method: "POST", path: pathOf(QUERIER_CALLS.query), operation: "query" },
    ...{ forTenant: "several", isStreamed: true },
    handle: async () => {
      calls.count++;
      const preamble = JSON.stringify({ warnings: [], infos: [], stats: { views: [] } });
      return { kind: "bytes", bytes: new Uint8Array(SIZE).fill(7), preamble };
    },
  };
  rpc.server.register([query]);
  return { ...own, rpc, calls, [Symbol.asyncDispose]: () => rpc[Symbol.asyncDispose]() };
}

function querierClient(port: number, slicer: TimeSlicer) {
  return connectQuerier(
    { instanceId: "querier-1", address: `127.0.0.1:${port}` },
    { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" },
    { clock: new TestClock(), slicer, metrics: ingesterCallMetrics(new Registry()) },
  );
}

test("a response is counted until its caller has read it or has gone [slow]", async () => {
  await using member = await largeMember();
  const head = "host: x\r\nx-muninn-cluster: blue\r\n";
  const post = (path: string, body: string): string =>
    `POST ${path} HTTP/1.1\r\n${head}x-scope-orgid: t\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  const upgrade = `GET ${pathOf(QUERIER_CALLS.query)} HTTP/1.1\r\n${head}connection: upgrade\r\nupgrade: muninn-calls\r\n\r\n`;
  const onStream = messageHeader({ call: 1, code: 0, name: "t" }, 0).toString("latin1");
  for (const [request, memoryBudget] of [
    [post(pathOf(INGESTER_CALLS.select), JSON.stringify(SELECT)), member.peers],
    [
      post(
        pathOf(INGESTER_CALLS.labelNames),
        JSON.stringify({ ...TIMES, matcherSets: [], limit: 0 }),
      ),
      member.peers,
    ],
    [post(pathOf(QUERIER_CALLS.query), "{}"), member.queries],
    [upgrade + onStream, member.queries],
  ] as const) {
    const socket = connect(member.rpc.port, "127.0.0.1");
    try {
      socket.write(request, "latin1");
      while (socket.readableLength < 1000)
        await once(socket, "readable").then(() => socket.read(1));
      assert.ok(memoryBudget.usedBytes >= SIZE, request);
    } finally {
      socket.destroy();
    }
    await until(() => memoryBudget.usedBytes === 0);
  }
});

test("a response without room is dropped, which frees its sender, and is asked for again [slow]", async () => {
  await using member = await largeMember();
  const { slicer, queries } = budgets();
  const querier = querierClient(member.rpc.port, slicer);
  const reads = [
    () =>
      slicer.withBudget("t", NEVER, async (budget) => {
        const { data } = await member.rpc.client().select("t", { ...SELECT, budget });
        assert.ok(queries.usedBytes >= SIZE && queries.usedBytes < 2 * SIZE, "counted once");
        return data;
      }),
    async () => (await querier.query("t", question("up"), NEVER, newQueryStats())).body,
  ];
  try {
    for (const read of reads) {
      member.calls.count = 0;
      const other = queries.open("other");
      await other.reserve(90 * MIB);
      const reading = read();
      await Promise.race([reading, until(() => queries.waitingCount === 1)]);
      await until(() => member.peers.usedBytes + member.queries.usedBytes === 0);
      other.close();
      assert.equal(Buffer.compare(await reading, Buffer.alloc(SIZE, 7)), 0);
      assert.equal(member.calls.count, 2);
      await read();
      assert.equal(member.calls.count, 3, "with room, once");
      assert.equal(queries.usedBytes, 0);
    }
  } finally {
    await querier.close();
  }
});

test("a response that can never fit is refused [slow]", async () => {
  await using member = await largeMember();
  const { slicer } = budgets(SIZE / 2);
  const querier = querierClient(member.rpc.port, slicer);
  const reading = querier.query("t", question("up"), NEVER, newQueryStats());
  try {
    await assert.rejects(reading, { code: "max-query-memory" });
  } finally {
    await querier.close();
  }
  assert.equal(member.calls.count, 1);
});

test("a peer's lack of memory is not taken for this process's", async () => {
  const ingester = new MemoryIngester();
  ingester.failure = new MemoryExhausted("memory-exhausted", "full");
  await using rpc = await RpcFixture.open(ingester);
  await assert.rejects(rpc.client().select("t", SELECT), (error: MemoryExhausted) => {
    return error.code === "memory-exhausted" && !(error instanceof MemoryExhausted);
  });
});

test("the bodies of reads cannot take the room of pushes", async () => {
  const ingester = new MemoryIngester();
  const gate = Promise.withResolvers<void>();
  ingester.gate = gate.promise;
  await using rpc = await RpcFixture.open(ingester, { bodiesSizeMaxBytes: 2000 });
  const client = rpc.client();
  const read = client.lastSamples("t", new Uint8Array(1600));
  await until(() => ingester.signals.length === 1);
  await assert.rejects(client.lastSamples("t", new Uint8Array(1600)), { code: "rpc-overloaded" });
  const push = client.pushFrame("t", new Uint8Array(2000));
  await Promise.race([push, until(() => ingester.pushes.length === 1)]).finally(gate.resolve);
  await Promise.allSettled([read]);
  assert.deepEqual((await push).rejected, []);
});
