/** The ways in which operators run Redis, each with real servers: over TLS, watched by a sentinel, as a cluster. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import { openRedis, type RedisClientOptions } from "../../src/cache/redis-client.ts";
import { clientTls, pemFile } from "../testkit/client-tls.ts";
import { REDIS_OPTIONS } from "../testkit/redis-options.ts";

const LOCAL = ["--bind", "127.0.0.1", "--save", ""];
const TLS_LINES = [
  `tls-cert-file "${pemFile("server")}"`,
  `tls-key-file "${pemFile("server.key")}"`,
  `tls-ca-cert-file "${pemFile("ca")}"`,
  "tls-replication yes",
];

class Servers implements AsyncDisposable {
  readonly #programs: Program[] = [];

  start(...words: readonly string[]): void {
    this.#programs.push(new Program({ name: "redis", command: "redis-server", arguments: words }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#programs) await program.stop("SIGKILL");
  }
}

/** Many keys: each server of a cluster has some of them. */
async function keepsValues(
  options: Pick<RedisClientOptions, "endpoints"> & Partial<RedisClientOptions>,
) {
  const client = await openRedis({ ...REDIS_OPTIONS, ...options });
  try {
    await pollUntil("Redis to take values", 30_000, async () => {
      const sets = Array.from("abcd", (key) => client.set(key, Uint8Array.of(1), 60_000));
      const done = await Promise.allSettled(sets);
      return done.every(({ status }) => status === "fulfilled") || undefined;
    });
    const keys = Array.from({ length: 50 }, (_, i) => `key-${i}`);
    await Promise.all(keys.map((key, i) => client.set(key, Uint8Array.of(i), 60_000)));
    const found = await Promise.all(keys.map((key) => client.get(key)));
    assert.deepEqual(
      found,
      keys.map((_, i) => Uint8Array.of(i)),
    );
  } finally {
    client.close();
  }
}

test("over TLS, with certificates on both sides", {
  skip: unlessInstalled("redis-server"),
}, async () => {
  await using folder = await temporaryFolder("redis");
  await using servers = new Servers();
  const port = await freePort();
  const files = ["--tls-cert-file", pemFile("server"), "--tls-key-file", pemFile("server.key")];
  const place = ["--port", "0", "--tls-port", `${port}`, "--tls-ca-cert-file", pemFile("ca")];
  servers.start(...LOCAL, "--dir", folder.path, ...place, ...files);
  const tls = await clientTls();
  await keepsValues({ endpoints: [{ host: "127.0.0.1", port }], tls });
});

interface Watched {
  readonly name: string;
  readonly isTls?: "both" | "master";
  readonly sentinelPassword?: string;
  readonly options?: Partial<RedisClientOptions>;
}

const WATCHED: readonly Watched[] = [
  { name: "without a password" },
  { name: "with TLS and the master's password", isTls: "both", sentinelPassword: "main" },
  { name: "with its own password", sentinelPassword: "own", options: { sentinelPassword: "own" } },
  { name: "without the master's TLS", isTls: "master" },
];

for (const { name, isTls, sentinelPassword, options } of WATCHED) {
  test(`behind a sentinel ${name} [slow]`, { skip: unlessInstalled("redis-server") }, async () => {
    await using folder = await temporaryFolder("redis");
    await using servers = new Servers();
    const [port, sentinelPort] = [await freePort(), await freePort()];
    const start = async (at: number, isSecure: boolean, more: string[], ...words: string[]) => {
      const file = join(folder.path, `${at}.conf`);
      const lines = [
        ...["bind 127.0.0.1", `dir "${folder.path}"`],
        ...(isSecure ? ["port 0", `tls-port ${at}`] : [`port ${at}`]),
        ...(isTls ? TLS_LINES : []),
      ];
      await writeFile(file, [...lines, ...more].join("\n"));
      servers.start(file, ...words);
    };
    await start(port, isTls !== undefined, ["requirepass main"]);
    const lines = [`sentinel monitor main 127.0.0.1 ${port} 1`, "sentinel auth-pass main main"];
    if (sentinelPassword) lines.push(`requirepass ${sentinelPassword}`);
    await start(sentinelPort, isTls === "both", lines, "--sentinel");
    await keepsValues({
      endpoints: [{ host: "127.0.0.1", port: sentinelPort }],
      masterName: "main",
      password: "main",
      connectTimeoutMs: 1_000,
      ...(isTls && { tls: await clientTls() }),
      ...options,
    });
  });
}

test("a cluster of two, by all its addresses or by one [slow]", {
  skip: unlessInstalled("redis-server"),
}, async () => {
  await using folder = await temporaryFolder("redis");
  await using servers = new Servers();
  const nodes: { port: number; busPort: number; slots: [number, number] }[] = [];
  for (const slots of [
    [0, 8191],
    [8192, 16_383],
  ] as [number, number][]) {
    const [port, busPort] = [await freePort(), await freePort()];
    const directory = join(folder.path, `${port}`);
    await mkdir(directory);
    const cluster = ["--cluster-enabled", "yes", "--cluster-port", `${busPort}`];
    servers.start(...LOCAL, "--dir", directory, "--port", `${port}`, ...cluster);
    nodes.push({ port, busPort, slots });
  }
  const [first] = nodes;
  for (const { port, slots } of nodes) {
    const redis = new Redis({ port, host: "127.0.0.1" });
    redis.on("error", () => {});
    await redis.call("CLUSTER", "ADDSLOTSRANGE", ...slots.map(String));
    await redis.call("CLUSTER", "MEET", "127.0.0.1", `${first?.port}`, `${first?.busPort}`);
    redis.disconnect();
  }
  const endpoints = nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
  await keepsValues({ endpoints });
  await keepsValues({ endpoints: endpoints.slice(1) });
});
