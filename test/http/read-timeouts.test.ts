/** The read timeout, on real sockets and virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { timeOutOnIdleness } from "../../src/http/read-timeouts.ts";
import { newHttpFixture } from "./http-fixture.ts";
import { RawClient } from "./raw-client.ts";

const TIMEOUT = /^HTTP\/1.1 408 .*within 5s \(-server.http-read-timeout\)/ms;

async function listening(readTimeoutMs = 5000, budget?: MemoryBudget) {
  const { server, clock } = newHttpFixture({ readTimeoutMs }, budget);
  const slow = Promise.withResolvers<void>();
  server.routes((app) => {
    app.post("/push", () => "stored");
    app.post("/slow-handler", () => slow.promise.then(() => "stored"));
    app.post("/slow-hook", { onRequest: () => slow.promise }, () => "stored");
    app.post("/file", { onRequest: async ({ raw }) => timeOutOnIdleness(raw) }, () => "stored");
  });
  const { port } = await server.listen();
  const client = await RawClient.open(port);
  // Nagle would delay bytes in real time.
  client.socket.setNoDelay();
  return {
    client,
    clock,
    slow,
    /** Sends `text`, then lets time pass. */
    async send(text: string, thenMs: number): Promise<void> {
      await client.write(text);
      await clock.advance(thenMs);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await client[Symbol.asyncDispose]();
      await server.shutdown();
    },
  };
}

const head = (path: string, sizeBytes: number): string =>
  `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\nContent-Length: ${sizeBytes}\r\n\r\n`;

for (const [what, start] of [
  ["a head", "POST /push HTTP/1.1\r\nX: "],
  ["a body", head("/push", 100)],
] as const) {
  for (const isReused of [false, true]) {
    test(`${what} that trickles is cut at the timeout, on a ${isReused ? "reused" : "new"} connection`, async () => {
      await using it = await listening();
      if (isReused) {
        await it.send(head("/push", 0), 0);
        await it.client.received(/stored/);
        await it.clock.advance(60_000);
      }
      await it.send(start, 1000);
      for (let i = 0; i < 4; i++) await it.send("x", 1000);
      assert.doesNotMatch(it.client.text, /408/);
      await it.clock.advance(250);
      await it.client.received(/408 .*within 5s/s);
      await it.client.closed;
    });
  }
}

test("a connection that never sends anything is cut", async () => {
  await using it = await listening();
  await it.clock.advance(5500);
  await it.client.received(TIMEOUT);
});

test("a file may arrive for any time, and is cut only by a silence", async () => {
  await using it = await listening();
  await it.send(head("/file", 25), 0);
  for (let i = 0; i < 25; i++) await it.send("x", 4000);
  await it.client.received(/stored/);
  await it.send(`${head("/file", 25)}x`, 5500);
  await it.client.received(/408 .*no more of the body arrived within 5s/s);
});

test("a pause of the process is not charged to the client", async (context) => {
  await using it = await listening();
  await it.send(head("/push", 1), 5000);
  const running = it.clock.monotonicMs.bind(it.clock);
  context.mock.method(it.clock, "monotonicMs", () => running() + 2000);
  // After a pause, timers run before sockets are read.
  await it.clock.advance(250);
  await it.send("x", 0);
  assert.doesNotMatch(await it.client.received(/stored/), /408/);
});

test("time before the body is wanted, or in the handler, is not charged to the client", async () => {
  for (const [path, before, after] of [
    ["/slow-hook", "", "x"],
    ["/slow-handler", "x", ""],
  ] as const) {
    await using it = await listening();
    await it.send(head(path, 1) + before, 20_000);
    it.slow.resolve();
    await it.send(after, 0);
    assert.doesNotMatch(await it.client.received(/stored/), /408/);
  }
});

test("nor is time in which the memory budget holds a body back", async () => {
  const budget = new MemoryBudget({ limitBytes: 2 ** 20, admitsOversized: true });
  const other = budget.open("other");
  await other.reserve(budget.limitBytes);
  await using it = await listening(5000, budget);
  const sizeBytes = 400_000;
  it.client.socket.write(head("/push", sizeBytes) + "x".repeat(sizeBytes));
  await it.clock.advance(20_000);
  assert.equal(it.client.text, "");
  other.close();
  await it.client.received(/stored/);
});

test("0 is no limit", async () => {
  await using it = await listening(0);
  await it.send(head("/push", 1), 3_600_000);
  await it.send("x", 0);
  assert.doesNotMatch(await it.client.received(/stored/), /408/);
});
