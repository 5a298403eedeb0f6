import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { settle } from "../testkit/test-clock.ts";
import { newHttpFixture } from "./http-fixture.ts";

const MIB = 2 ** 20;

test("bodies past the budget wait and arrive whole; a small one does not wait", async () => {
  const budget = new MemoryBudget({ limitBytes: MIB, admitsOversized: true });
  const { server } = newHttpFixture({}, budget);
  const body = Buffer.alloc(3 * MIB, "0123456");
  const release = Promise.withResolvers<void>();
  let large = 0;
  server.routes((app) => {
    app.post("/push", async (request) => {
      const received = request.body as Buffer;
      if (received.length < MIB) return "small";
      large++;
      await release.promise;
      return received.equals(body) ? "whole" : "damaged";
    });
  });
  const { port } = await server.listen();
  const post = async (sent: Buffer | ReadableStream | string): Promise<string> => {
    const options: RequestInit = {
      method: "POST",
      body: sent,
      duplex: "half",
      headers: { "content-type": "a/b" },
    };
    return await (await fetch(`http://127.0.0.1:${port}/push`, options)).text();
  };
  try {
    // The last one has no Content-Length.
    const all = Promise.all([post(body), post(body), post(new Blob([body]).stream())]);
    const isSettled = (): boolean => large === 1 && budget.waitingCount === 2;
    while (!isSettled()) await settle();
    assert.equal(await post("x"), "small");
    assert.equal(large, 1);
    release.resolve();
    assert.deepEqual(await all, ["whole", "whole", "whole"]);
  } finally {
    server.app.server.closeAllConnections();
    await server.shutdown();
  }
  assert.equal(budget.usedBytes, 0);
});
