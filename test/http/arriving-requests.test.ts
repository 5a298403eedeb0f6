import assert from "node:assert/strict";
import { test } from "node:test";
import { newHttpFixture } from "./http-fixture.ts";
import { RawClient } from "./raw-client.ts";

const post = (path: string, sizeBytes: number): string =>
  `POST ${path} HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\nContent-Length: ${sizeBytes}\r\n\r\n`;
const FILLER = "x".repeat(100_000);

for (const [what, start, end, refusals] of [
  ["heads", `POST /query HTTP/1.1\r\nHost: x\r\nX: ${FILLER}`, "\r\n\r\n", 3],
  ["bodies", post("/query", FILLER.length + 1) + FILLER, "x", 3],
  ["pushes", post("/push", FILLER.length + 1) + FILLER, "x", 0],
] as const) {
  test(`of five unfinished ${what}, ${refusals} are refused if two fit; a small request is not`, async (t) => {
    const { server, clock } = newHttpFixture({}, undefined, 16 * 250_000);
    server.routes((app) => {
      app.post("/query", () => "done");
      app.post("/push", { config: { isPush: true } }, () => "done");
    });
    const { port } = await server.listen();
    t.after(() => server.shutdown());
    await using stack = new AsyncDisposableStack();
    const open = async () => stack.use(await RawClient.open(port));

    // What a connection's earlier requests brought does not count.
    const small = await open();
    await small.write(post("/query", 3 * FILLER.length) + FILLER.repeat(3));
    await small.received(/done/);
    await small.write(post("/query", 1));

    const large = await Promise.all(Array.from({ length: 5 }, open));
    for (const client of large) await client.write(start);
    const isRefused = ({ text }: RawClient) => /^HTTP\/1.1 503.*more memory/s.test(text);
    for (let i = 0; i < 10 || large.filter(isRefused).length < refusals; i++) {
      assert.ok(i < 1000, "too few are refused");
      await clock.advance(20);
    }
    assert.equal(large.filter(isRefused).length, refusals);
    for (const client of large.filter((one) => !isRefused(one))) {
      await client.write(end);
      await client.received(/done/);
    }
    await small.write("x");
    await small.received(/done.*done/s);
  });
}
