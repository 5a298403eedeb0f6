/** Streams with one call at a time, as queries have them. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { OpError } from "../../../src/base/errors.ts";
import {
  RPC_CLIENT_DEFAULTS,
  type RpcClientOptions,
  type RpcServerOptions,
} from "../../../src/rpc/http/options.ts";
import { OutgoingStreams, type StreamOptions } from "../../../src/rpc/http/outgoing-stream.ts";
import type { RpcCall } from "../../../src/rpc/http/rpc-route.ts";
import { MemoryIngester } from "../../testkit/memory-ingester.ts";
import { settle, TestClock } from "../../testkit/test-clock.ts";
import { pem, RpcFixture } from "./rpc-fixture.ts";

const PATH = "/rpc/v1/held";
const TIMEOUT_MS = 20_000;
const BODY = Buffer.from("?");
const UPGRADED =
  "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: muninn-calls\r\n\r\n";
/** To call 1: status 200, the preamble "{}" and the bytes "abc". */
const GOLDEN_ANSWER = Buffer.from("0500000001000000c8000100327b7d616263", "hex");

type Options = Partial<RpcClientOptions & StreamOptions>;

interface HeldCall extends RpcCall {
  answer(bytes?: Uint8Array, preamble?: string): void;
}

function streamsTo(port: number, clock: TestClock, options: Options = {}): OutgoingStreams {
  const usual = { path: PATH, timeoutMs: TIMEOUT_MS, responseMaxBytes: 2 ** 24, isExclusive: true };
  return new OutgoingStreams(
    { instanceId: "querier-1", address: `127.0.0.1:${port}` },
    { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue", ...usual, ...options },
    clock,
  );
}

/** It answers when the test says so. */
async function heldMember(options: Options = {}, server: Partial<RpcServerOptions> = {}) {
  const rpc = await RpcFixture.open(new MemoryIngester(), server);
  const calls: HeldCall[] = [];
  rpc.server.register([
    {
      method: "POST",
      path: PATH,
      operation: "held",
      forTenant: "several",
      isStreamed: true,
      handle: (call) =>
        new Promise((resolve) => {
          calls.push({
            ...call,
            answer: (bytes = BODY, preamble = "{}") => resolve({ kind: "bytes", bytes, preamble }),
          });
        }),
    },
  ]);
  const streams = streamsTo(rpc.port, rpc.clock, options);
  return {
    rpc,
    /** Resolves when the call has arrived. */
    async call(tenant = "t", signal?: AbortSignal) {
      const response = streams.call(tenant, BODY, signal);
      while (calls.length === 0) await Promise.race([settle(), response]);
      return { ...(calls.pop() ?? assert.fail()), response };
    },
    async [Symbol.asyncDispose]() {
      await streams.close();
      await rpc[Symbol.asyncDispose]();
    },
  };
}

/** It accepts a connection, and neither says nor closes anything by itself. */
async function frozenMember(options: Options = {}) {
  const server = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const clock = new TestClock();
  const streams = streamsTo((server.address() as AddressInfo).port, clock, options);
  const response = streams.call("t", BODY);
  const [socket] = (await once(server, "connection")) as [Socket];
  server.close();
  await once(socket, "data");
  socket.on("error", () => undefined);
  return { clock, streams, response, socket, [Symbol.dispose]: () => void socket.destroy() };
}

async function ended(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}

test("a long preamble and its bytes come apart as they were sent, over TLS too", async () => {
  const server = { tls: { cert: pem("server"), key: pem("server.key") } };
  await using member = await heldMember({ tls: { ca: pem("ca") } }, server);
  const bytes = Buffer.alloc(3_000_000, "samples");
  const preamble = JSON.stringify("ü".repeat(70_000));
  const call = await member.call("a|b");
  assert.equal(call.tenant, "a|b");
  call.answer(bytes, preamble);
  const response = await call.response;
  assert.equal(String(response.preamble), preamble);
  assert.ok(response.body.equals(bytes));
});

test("a call that is given up ends on the other side, and the one beside it does not", async () => {
  await using member = await heldMember();
  const client = new AbortController();
  const [given, kept] = [await member.call("t", client.signal), await member.call()];
  client.abort(new OpError("canceled", "the client has gone"));
  await assert.rejects(given.response, { code: "canceled" });
  await ended(given.signal);
  assert.equal(kept.signal.aborted, false);
  given.answer(Buffer.from("late"));
  kept.answer(Buffer.from("own"));
  assert.equal(String((await kept.response).body), "own");
});

test("each call of a stream has the whole time, and ends on the other side when that is over", async () => {
  await using member = await heldMember();
  const first = await member.call();
  first.answer();
  await first.response;
  await member.rpc.clock.advance(TIMEOUT_MS - 1);
  const second = await member.call();
  const failed = assert.rejects(second.response, { code: "ingester-timeout" });
  await member.rpc.clock.advance(TIMEOUT_MS - 1);
  assert.equal(await Promise.race([failed, settle().then(() => "waits")]), "waits");
  await member.rpc.clock.advance(1);
  await failed;
  await ended(second.signal);
});

test("streams are used again, and those of a burst are closed once they are idle", async () => {
  await using member = await heldMember();
  const [oldest, other] = [await member.call(), await member.call()];
  for (const call of [other, oldest]) call.answer();
  await Promise.all([oldest.response, other.response]);
  for (let turn = 0; turn < 4; turn++) {
    await member.rpc.clock.advance(TIMEOUT_MS / 2);
    const call = await member.call();
    assert.equal(call.signal, oldest.signal, "the signal is that of the connection");
    call.answer();
    await call.response;
  }
  await ended(other.signal);
});

test("a member that shuts down answers what it has, and does not wait for idle streams", async () => {
  await using member = await heldMember();
  const [busy, idle] = [await member.call(), await member.call()];
  idle.answer();
  await idle.response;
  const shutdown = member.rpc.server.shutdown();
  await ended(idle.signal);
  busy.answer();
  assert.equal((await busy.response).status, 200);
  await shutdown;
});

test("an answer that is too large is refused by its header", async () => {
  using member = await frozenMember({ responseMaxBytes: 4 });
  member.socket.write(UPGRADED);
  member.socket.write(GOLDEN_ANSWER.subarray(0, 12));
  await assert.rejects(member.response, { code: "ingester-answer-too-large" });
});

test("half an answer is none", async () => {
  using member = await frozenMember();
  member.socket.write(UPGRADED);
  member.socket.end(GOLDEN_ANSWER.subarray(0, -1));
  await assert.rejects(member.response, { code: "ingester-unreachable" });
});

test("a member that is busy for longer than connecting may take is waited for", async () => {
  using member = await frozenMember();
  await member.clock.advance(5 * RPC_CLIENT_DEFAULTS.connectTimeoutMs);
  member.socket.write(UPGRADED);
  member.socket.write(GOLDEN_ANSWER);
  const { status, preamble, body } = await member.response;
  assert.deepEqual([status, String(preamble), String(body)], [200, "{}", "abc"]);
});

test("a member that never completes the handshake of TLS is not", async () => {
  using member = await frozenMember({ tls: { ca: pem("ca") } });
  const failed = assert.rejects(member.response, /connection timed out/);
  await member.clock.advance(TIMEOUT_MS);
  await failed;
});

for (const isExclusive of [true, false]) {
  test(`a frozen member holds up nobody who closes ${isExclusive ? "an exclusive" : "a shared"} stream`, async () => {
    using member = await frozenMember({ isExclusive });
    member.socket.write(UPGRADED);
    member.socket.write(GOLDEN_ANSWER);
    await member.response;
    await member.streams.close();
    assert.equal(member.clock.timersWaiting, 0);
  });
}
