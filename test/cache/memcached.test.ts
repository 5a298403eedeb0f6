import assert from "node:assert/strict";
import { userInfo } from "node:os";
import { test } from "node:test";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import { addressText } from "../../src/base/network.ts";
import type { CacheClient, CacheTls } from "../../src/cache/cache-client.ts";
import { encodeEntry } from "../../src/cache/entry-frame.ts";
import { MemcachedCache } from "../../src/cache/memcached-cache.ts";
import { openMemcached, valueBytesMax } from "../../src/cache/memcached-client.ts";
import { addressesProblem } from "../../src/cache/memcached-servers.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import { clientTls, pemFile } from "../testkit/client-tls.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

const skip = unlessInstalled("memcached");
const MIB = 1 << 20;

function start(port: number, ...more: string[]): Program {
  const place = ["-l", "127.0.0.1", "-p", `${port}`, "-u", userInfo().username];
  return new Program({ name: "memcached", command: "memcached", arguments: [...place, ...more] });
}

function open(port: number, tls?: CacheTls): Promise<CacheClient> {
  const server = { host: "127.0.0.1", name: "127.0.0.1", port };
  return openMemcached({ server, connectTimeoutMs: 10_000, commandTimeoutMs: 10_000, tls });
}

async function answers(client: CacheClient): Promise<void> {
  await pollUntil("Memcached to answer", 30_000, () => client.get("none").catch(() => undefined));
}

test("any key, any bytes and any lifetime; a restart costs the entries [slow]", {
  skip,
}, async () => {
  const port = await freePort();
  const client = await open(port);
  await assert.rejects(client.get("a"), /ECONNREFUSED/);
  let server = start(port);
  try {
    await answers(client);
    const bytes = (length: number): Uint8Array => Uint8Array.from({ length }, (_, i) => i);
    const entries: [string, Uint8Array, number][] = [
      ["a b\r\nflush_all\r\n", bytes(300), 60_000],
      ["é".repeat(1000), bytes(1), 90 * 86_400_000],
      ["largest", encodeEntry("largest", bytes(valueBytesMax(MIB))), 60_000],
    ];
    await client.set("too large", bytes(MIB), 60_000);
    await Promise.all(entries.map((entry) => client.set(...entry)));
    assert.deepEqual(
      await Promise.all([client.get("too large"), ...entries.map(([key]) => client.get(key))]),
      [null, ...entries.map(([, value]) => value)],
    );
    await server.stop("SIGKILL");
    await assert.rejects(client.get("largest"));
    server = start(port);
    await answers(client);
    assert.equal(await client.get("largest"), null);
  } finally {
    client.close();
    await server.stop("SIGKILL");
  }
});

test("over TLS, whose certificate is checked [slow]", { skip }, async () => {
  const port = await freePort();
  const files = `ssl_chain_cert=${pemFile("server")},ssl_key=${pemFile("server.key")}`;
  const server = start(port, "-Z", "-o", files);
  const tls = await clientTls();
  const client = await open(port, tls);
  const misled = await open(port, { ...tls, serverName: "other.test" });
  try {
    await answers(client);
    await client.set("a", Uint8Array.of(255), 60_000);
    assert.deepEqual(await client.get("a"), Uint8Array.of(255));
    await assert.rejects(misled.get("a"), /other\.test/);
  } finally {
    client.close();
    misled.close();
    await server.stop("SIGKILL");
  }
});

test("keys are spread over the servers of a name, and follow DNS", async () => {
  const clock = new TestClock();
  const servers = new Map<string, MemoryCache>();
  let hosts: string[] | undefined = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const cache = new MemcachedCache(["dnssrv+_cache._tcp.test"], {
    clock,
    logger: new MemoryLogger(),
    resolver: {
      lookupService: async () => [{ host: "cache.test", port: 1 }],
      lookup: async () => hosts ?? Promise.reject(new Error("no answer")),
    },
    open: (server) => {
      const opened = new MemoryCache({ sizeMaxBytes: MIB }, clock);
      servers.set(addressText(server), opened);
      return opened;
    },
  });
  const keys = Array.from({ length: 900 }, (_, i) => `key-${i}`);
  const hitsLater = async (): Promise<number> => {
    await clock.advance(30_000);
    await cache.get([]);
    await settle();
    const found = await cache.get(keys);
    return found.filter((value, i) => value && Buffer.from(value).toString() === keys[i]).length;
  };
  await settle();
  for (const key of keys) cache.set(key, Buffer.from(key), 3_600_000);
  assert.equal(servers.size, 3);
  for (const { count } of servers.values()) assert.ok(count > 240, `${count}`);
  hosts = undefined;
  assert.equal(await hitsLater(), 900);
  const lost = servers.get("10.0.0.2:1")?.count ?? 0;
  hosts = ["10.0.0.3", "10.0.0.1"];
  assert.equal(await hitsLater(), 900 - lost);
});

test("addresses are checked", () => {
  assert.equal(
    addressesProblem(["a:1", "dns+a.b:11211", "[::1]:2", "dnssrvnoa+_a._tcp.b"]),
    undefined,
  );
  assert.match(addressesProblem([]) ?? "", /must be set/);
  for (const wrong of ["a:0", "dnss+a:1", "http://a"]) {
    assert.match(addressesProblem([wrong]) ?? "", /must be host:port/);
  }
});
