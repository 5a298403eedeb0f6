/** One address in front of real servers, as with a Kubernetes Service or a managed cache's endpoint. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { userInfo } from "node:os";
import { type TestContext, test } from "node:test";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import type { CacheClient } from "../../src/cache/cache-client.ts";
import { openMemcached } from "../../src/cache/memcached-client.ts";
import { openRedis } from "../../src/cache/redis-client.ts";
import { REDIS_OPTIONS } from "../testkit/redis-options.ts";

const HOST = "127.0.0.1";
const TIMEOUTS = { connectTimeoutMs: 500, commandTimeoutMs: 500 };

async function start(t: TestContext, command: "redis-server" | "memcached"): Promise<number> {
  const folder = await temporaryFolder("cache");
  const port = await freePort();
  const flags =
    command === "memcached"
      ? ["-l", HOST, "-p", `${port}`, "-u", userInfo().username]
      : ["--bind", HOST, "--port", `${port}`, "--dir", folder.path, "--save", ""];
  const server = new Program({ name: command, command, arguments: flags });
  t.after(async () => {
    await server.stop("SIGKILL");
    await folder[Symbol.asyncDispose]();
  });
  return port;
}

/** Forwards new connections to `target`. `silence` leaves the open ones open, and drops what they carry. */
async function address(t: TestContext, target: number) {
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect(front.target, HOST);
    for (const socket of [near, far]) socket.on("error", () => near.destroy());
    near.pipe(far).pipe(near);
    sockets.push(near, far);
  }).listen(0, HOST);
  await once(server, "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const front = {
    target,
    port: (server.address() as AddressInfo).port,
    silence: () => sockets.forEach((socket) => socket.unpipe()),
  };
  return front;
}

async function isWritten(client: CacheClient, key: string): Promise<void> {
  const found = await pollUntil(`${key} to be written`, 20_000, () =>
    client
      .set(key, Uint8Array.of(7), 60_000)
      .then(() => client.get(key))
      .catch(() => undefined),
  );
  assert.deepEqual(found, Uint8Array.of(7));
}

const redisAt = (port: number) =>
  openRedis({ ...REDIS_OPTIONS, ...TIMEOUTS, endpoints: [{ host: HOST, port }] });
const memcachedAt = (port: number) =>
  openMemcached({ ...TIMEOUTS, server: { host: HOST, name: HOST, port } });

for (const servesStale of ["yes", "no"]) {
  test(`Redis is written again after a switchover, with replica-serve-stale-data ${servesStale} [slow]`, {
    skip: unlessInstalled("redis-server", "redis-cli"),
  }, async (t) => {
    const [old, next] = [await start(t, "redis-server"), await start(t, "redis-server")];
    const front = await address(t, old);
    const client = await redisAt(front.port);
    t.after(() => client.close());
    await isWritten(client, "before");
    front.target = next;
    const input = `config set replica-serve-stale-data ${servesStale}\nreplicaof ${HOST} ${next}\n`;
    execFileSync("redis-cli", ["-h", HOST, "-p", `${old}`], { input });
    await isWritten(client, "after");
  });
}

for (const [command, open] of [
  ["redis-server", redisAt],
  ["memcached", memcachedAt],
] as const) {
  test(`a silent connection to ${command} is replaced [slow]`, {
    skip: unlessInstalled(command),
  }, async (t) => {
    const front = await address(t, await start(t, command));
    const client = await open(front.port);
    t.after(() => client.close());
    await isWritten(client, "before");
    front.silence();
    await isWritten(client, "after");
  });
}
