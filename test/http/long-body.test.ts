/** Bodies of many parts, through the compressor that the server has. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import compress from "@fastify/compress";
import fastify from "fastify";
import { bodyOf, lengthOf } from "../../src/http/long-body.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { SteppingClock } from "../testkit/stepping-clock.ts";

const PARTS = [Buffer.from("head "), Buffer.alloc(10_000_000, "0123456789"), Buffer.from(" tail")];

async function serving(body: () => Buffer | Readable) {
  const app = fastify();
  await app.register(compress, { encodings: ["gzip"] });
  app.get("/", (_, reply) =>
    reply.headers({ "content-type": "text/plain", "content-length": lengthOf(PARTS) }).send(body()),
  );
  const url = await app.listen({ port: 0, host: "127.0.0.1" });
  const ask = async (encoding: string): Promise<IncomingMessage> => {
    const request = get(url, { headers: { "accept-encoding": encoding } });
    return ((await once(request, "response")) as [IncomingMessage])[0];
  };
  return { ask, [Symbol.asyncDispose]: () => app.close() };
}

test("a large body arrives whole, compressed or not [slow]", async () => {
  await using server = await serving(() => bodyOf(PARTS, new SystemClock()));
  const whole = Buffer.concat(PARTS);
  const plain = await server.ask("identity");
  assert.equal(plain.headers["content-length"], String(whole.length));
  assert.ok((await buffer(plain)).equals(whole));
  const compressed = await server.ask("gzip");
  assert.equal(compressed.headers["content-length"], undefined);
  assert.ok(gunzipSync(await buffer(compressed)).equals(whole));
});

test("nothing more is compressed for a client that has gone", async () => {
  let body: Buffer | Readable | undefined;
  await using server = await serving(() => (body = bodyOf(PARTS, new SystemClock())));
  const answer = await server.ask("gzip");
  answer.destroy();
  assert.ok(body instanceof Readable);
  await assert.rejects(finished(body), { code: "ERR_STREAM_PREMATURE_CLOSE" });
});

test("a small body is one buffer", () => {
  assert.deepEqual(
    bodyOf([Buffer.from("a"), Buffer.from("b")], new SystemClock()),
    Buffer.from("ab"),
  );
});

test("a reader that keeps up gets one piece in each iteration of the event loop", async () => {
  const clock = new SteppingClock(0);
  const { result, iterations } = await clock.drive(buffer(bodyOf(PARTS, clock) as Readable));
  assert.equal(result.length, lengthOf(PARTS));
  assert.ok(iterations >= 40, `${iterations} iterations`);
});
