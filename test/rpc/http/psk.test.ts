import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { ClearText, RpcClientOptions } from "../../../src/rpc/http/options.ts";
import type { Socket } from "../../../src/rpc/http/outbox.ts";
import type { Peer } from "../../../src/rpc/http/peer-error.ts";
import { RawClient } from "../../http/raw-client.ts";
import { MemoryIngester } from "../../testkit/memory-ingester.ts";
import { RecordingProxy } from "../../testkit/recording-proxy.ts";
import { pem, RpcFixture } from "./rpc-fixture.ts";

const [KEY, OTHER_KEY] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
const secret = "the token";
const TENANT = "a-private-tenant";
const FRAME = Buffer.alloc(200_000, "private samples");
const READABLE = /private|Bearer|HTTP/;

class Exception implements ClearText {
  readonly sockets: Socket[] = [];
  isOn: boolean;

  constructor(isOn: boolean) {
    this.isOn = isOn;
  }

  isNeeded(): Promise<boolean> {
    return Promise.resolve(this.isOn);
  }

  closeWhenUnneeded(socket: Socket): void {
    this.sockets.push(socket);
  }
}

function peerAt({ port }: { readonly port: number }): Peer {
  return { instanceId: "ingester-1", address: `127.0.0.1:${port}` };
}

/** A call on a stream and one of its own. Each result is "ok" or the error. */
async function callBoth(
  fixture: RpcFixture,
  options: Partial<RpcClientOptions>,
  peer?: Peer,
): Promise<string[]> {
  const client = fixture.client({ secret, ...options }, peer);
  const results = await Promise.allSettled([
    client.pushFrame(TENANT, FRAME),
    client.lastSamples(TENANT, FRAME),
  ]);
  return results.map((one) =>
    one.status === "fulfilled" ? "ok" : `${one.reason.code}: ${one.reason.message}`,
  );
}

function assertEach(results: readonly string[], pattern: RegExp): void {
  for (const result of results) assert.match(result, pattern);
}

test("with a key, nothing on the network is readable, and connections are reused", async () => {
  const ingester = new MemoryIngester();
  await using fixture = await RpcFixture.open(ingester, { secret, keys: [OTHER_KEY, KEY] });
  using proxy = await RecordingProxy.open(fixture.port);
  // An old member elsewhere in the cluster changes nothing between two new ones.
  const client = fixture.client(
    { secret, key: KEY, clearText: new Exception(true) },
    peerAt(proxy),
  );
  for (let round = 0; round < 5; round++) {
    await client.pushFrame(TENANT, FRAME);
    await client.lastSamples(TENANT, FRAME);
    await setImmediate();
  }
  assert.equal(ingester.pushes.length, 5);
  assert.equal(proxy.connectionCount, 2);
  const seen = proxy.take();
  assert.ok(seen.length > 10 * FRAME.length);
  assert.doesNotMatch(seen, READABLE);
});

test("a wrong key names the setting, and the token without the key opens nothing", async () => {
  const ingester = new MemoryIngester();
  const clearText = new Exception(false);
  await using fixture = await RpcFixture.open(ingester, { secret, keys: [KEY], clearText });
  using proxy = await RecordingProxy.open(fixture.port);
  assertEach(
    await callBoth(fixture, { key: OTHER_KEY, clearText: new Exception(true) }, peerAt(proxy)),
    /^rpc-unauthorized: .*secret is wrong: -cluster\.secret/,
  );
  assert.doesNotMatch(proxy.take(), READABLE);
  assertEach(await callBoth(fixture, {}), /^rpc-unauthorized: .*not encrypted/);
  assert.equal(ingester.pushes.length, 0);

  clearText.isOn = true;
  assertEach(await callBoth(fixture, { secret: "another" }), /^rpc-unauthorized: .*is wrong/);
  assert.deepEqual(await callBoth(fixture, {}), ["ok", "ok"]);
  assert.equal(clearText.sockets.length, 2);
});

test("while a secret is being turned on, a member takes calls with and without it", async () => {
  const options = { secret, otherSecrets: [""], keys: [KEY] };
  await using fixture = await RpcFixture.open(new MemoryIngester(), options);
  assert.deepEqual(await callBoth(fixture, { secret: "" }), ["ok", "ok"]);
  assert.deepEqual(await callBoth(fixture, { key: KEY }), ["ok", "ok"]);
});

test("a port without TLS gets clear text only while an old member runs", async () => {
  await using fixture = await RpcFixture.open(new MemoryIngester(), { secret });
  using proxy = await RecordingProxy.open(fixture.port);
  const clearText = new Exception(false);
  const call = () => callBoth(fixture, { key: KEY, clearText }, peerAt(proxy));
  assertEach(await call(), /^rpc-unauthorized: .*-cluster\.secret/);
  assert.doesNotMatch(proxy.take(), /private|Bearer/);
  clearText.isOn = true;
  assert.deepEqual(await call(), ["ok", "ok"]);
  assert.equal(clearText.sockets.length, 2);
});

test("neither a reset nor silence leads to clear text, and silence does not delay closing", async () => {
  await using fixture = await RpcFixture.open(new MemoryIngester(), { secret, keys: [KEY] });
  using proxy = await RecordingProxy.open(fixture.port);
  const options = { secret, key: KEY, clearText: new Exception(true) };
  proxy.mode = "reset";
  assertEach(await callBoth(fixture, options, peerAt(proxy)), /^ingester-unreachable: .*closed/);
  proxy.mode = "silence";
  const results = callBoth(fixture, options, peerAt(proxy));
  while (proxy.connectionCount < 4) await setImmediate();
  await fixture.clock.advance(30_000);
  assertEach(await results, /^ingester-timeout/);
  assert.equal(proxy.connectionCount, 4);

  const client = fixture.client(options, peerAt(proxy));
  const giveUp = new AbortController();
  const call = client.lastSamples(TENANT, FRAME, giveUp.signal);
  while (proxy.connectionCount < 5) await setImmediate();
  giveUp.abort();
  await assert.rejects(call, { code: "canceled" });
  await client.close();
  assert.doesNotMatch(proxy.take(), READABLE);
});

test("a certificate does not stand in for the key, and configured certificates come first", async () => {
  const ingester = new MemoryIngester();
  const tls = { cert: pem("server"), key: pem("server.key") };
  await using fixture = await RpcFixture.open(ingester, { secret, keys: [KEY], tls });
  assertEach(await callBoth(fixture, { key: KEY }), /^ingester-unreachable/);
  assert.equal(ingester.pushes.length, 0);
  assert.deepEqual(await callBoth(fixture, { key: KEY, tls: { ca: pem("ca") } }), ["ok", "ok"]);
});

test("shutdown waits neither for a silent connection nor for a handshake", async () => {
  await using fixture = await RpcFixture.open(new MemoryIngester(), { secret, keys: [KEY] });
  await using silent = await RawClient.open(fixture.port);
  await using stalled = await RawClient.open(fixture.port);
  await stalled.write(Uint8Array.of(0x16, 3, 1));
  assert.deepEqual(await callBoth(fixture, { key: KEY }), ["ok", "ok"]);
  await fixture.server.shutdown();
  await Promise.allSettled([silent.closed, stalled.closed]);
  assert.ok(!fixture.logger.lines.some(({ message }) => /forcibly/.test(message)));
});
