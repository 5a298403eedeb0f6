import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { OpError } from "../../src/base/errors.ts";
import type { FileSystem } from "../../src/base/file-system.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { refused, unavailable } from "../../src/objstore/errors.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { toBytes } from "../tsdb/disk-fixtures.ts";
import { during, get, listening, newApp, push } from "./app-fixture.ts";

test("what one process stored, the next one on the same disk has [slow]", async () => {
  const disk = new MemoryFileSystem();
  const first = newApp({ disk });
  await first.app.start();
  assert.equal((await get(first.server, "/ready")).body, "ready\n");
  assert.deepEqual(await push(first.server, "team-a", first.clock.nowMs()), {
    status: 200,
    body: "",
  });
  const { tenants } = JSON.parse((await get(first.server, "/ingester/tenants")).body);
  assert.equal(tenants.length, 1);
  assert.equal(tenants[0].tenant, "team-a");
  assert.equal(tenants[0].seriesCount, 1);
  assert.equal(tenants[0].samplesCount, 1);
  await first.app.stop();
  // A destroyed socket emits "close" in the next turn of the event loop.
  await first.clock.advance(0);
  assert.equal(first.clock.timersWaiting, 0, "everything started is stopped");

  const second = newApp({ disk });
  await second.app.start();
  assert.deepEqual(
    (await second.app.tenants()).map(({ tenant, seriesCount }) => [tenant, seriesCount]),
    [["team-a", 1]],
  );
  await second.app.stop();
});

test("every service runs, and none does after the stop", async () => {
  const { app, server } = newApp();
  assert.deepEqual([...new Set(app.services().map(({ state }) => state))], ["new"]);
  await app.start();
  const { services } = JSON.parse((await get(server, "/services")).body);
  assert.deepEqual(
    services.filter(({ state }: { state: string }) => state !== "running"),
    [],
  );
  await app.stop();
  assert.deepEqual([...new Set(app.services().map(({ state }) => state))], ["terminated"]);
});

test("while the ingester starts, the server answers and lets nothing in [slow]", async () => {
  const disk = new HeldDisk(new MemoryFileSystem(), /\/wal$/);
  const { app, server } = newApp({ disk: disk.fileSystem });
  const started = app.start();
  await listening(server);
  await disk.reached;
  const ready = await get(server, "/ready");
  assert.equal(ready.status, 503);
  assert.match(ready.body, /ingester is starting/);
  assert.match(ready.body, /traffic is waiting to start/);
  assert.equal((await get(server, "/metrics")).status, 200);
  const refused = await push(server, "team-a", 0);
  assert.equal(refused.status, 503);
  assert.match(refused.body, /ingester is starting/);
  disk.release();
  await started;
  assert.equal((await get(server, "/ready")).status, 200);
  await app.stop();
});

test("a stop during the start ends it [slow]", async () => {
  const disk = new HeldDisk(new MemoryFileSystem(), /\/wal$/);
  const { app, server } = newApp({ disk: disk.fileSystem });
  const started = app.start();
  await disk.reached;
  await app.stop();
  assert.equal(server.app.server.listening, false);
  disk.release();
  await started;
  assert.notEqual(app.services().find(({ name }) => name === "traffic")?.state, "running");
});

test("a part that cannot start fails the start, and the rest can be stopped", async () => {
  const disk = new MemoryFileSystem();
  const broken = newProxy(disk, "list", async () => {
    throw new Error("the disk is gone");
  });
  const { app, server } = newApp({ disk: broken });
  await assert.rejects(app.start(), /the disk is gone/);
  assert.match((await get(server, "/ready")).body, /ingester has failed: the disk is gone/);
  await app.stop();
  assert.equal(server.app.server.listening, false);
});

test("a data directory that another process has ends the start before anything else", async () => {
  const { app, server } = newApp({
    machine: {
      lockDirectory: async (path) => {
        throw new OpError("data-dir-locked", `${path} is in use`);
      },
    },
  });
  await assert.rejects(app.start(), { code: "data-dir-locked" });
  assert.equal(server.app.server.listening, false);
  await app.stop();
});

test("heads and log that lie elsewhere are kept from other processes too [slow]", async () => {
  const { tsdb, ingester } = defaultConfig();
  const held = new Set<string>();
  const machine = {
    lockDirectory: async (path: string) => {
      if (held.has(path)) throw new OpError("data-dir-locked", `${path} is in use`);
      held.add(path);
      return {
        release: async () => {
          held.delete(path);
        },
      };
    },
  };
  const start = async (dataDir: string, tsdbDir: string, walDir: string) => {
    const { app } = newApp({
      machine,
      config: {
        dataDir,
        tsdb: { ...tsdb, dir: tsdbDir },
        ingester: { ...ingester, wal: { ...ingester.wal, dir: walDir } },
      },
    });
    await app.start().catch(async (error: unknown) => {
      await app.stop();
      throw error;
    });
    return app;
  };
  const first = await start("/a", "/a/tsdb", "/fast/wal");
  const mine = [...held];
  await assert.rejects(start("/b", "/a/tsdb", "/b/wal"), { message: "/a/tsdb is in use" });
  await assert.rejects(start("/b", "/b/tsdb", "/fast/wal"), { message: "/fast/wal is in use" });
  assert.deepEqual([...held], mine, "what was taken before the refusal is given back");
  await first.stop();
  assert.deepEqual([...held], []);
});

test("the data directory is given back last [slow]", async () => {
  const { app, server } = newApp({
    machine: {
      lockDirectory: async () => ({
        async release() {
          assert.equal(server.app.server.listening, false);
          assert.equal(app.parts.ingester?.ingester.status.state, "stopped");
        },
      }),
    },
  });
  await app.start();
  await app.stop();
  assert.equal(app.services().find(({ name }) => name === "dataDir")?.state, "terminated");
});

function withS3(before: MemoryBucket["before"]) {
  const { storage } = defaultConfig();
  const s3 = { ...storage.s3, endpoint: "s3.example:9000", bucketName: "metrics", insecure: true };
  const bucket = new MemoryBucket();
  bucket.before = before;
  return newApp({
    config: { storage: { ...storage, backend: "s3", s3 } },
    machine: { openS3: () => bucket },
  });
}

test("a bucket that is down is told on every side, and the rest works [slow]", async () => {
  let isDown = true;
  const { app, server, logger, clock } = withS3(() => {
    if (isDown) throw unavailable("s3 bucket", "listing", "connect ECONNREFUSED");
  });
  await app.start();
  const said = /object storage \(.*\) cannot be used: .*connect ECONNREFUSED/;
  const ready = await get(server, "/ready");
  assert.equal(ready.status, 200, "the head works without it");
  assert.match(ready.body, said);
  assert.match((await get(server, "/status")).body, said);
  await clock.advance(60_000);
  const lines = logger.lines.filter(({ message }) => said.test(message));
  assert.equal(lines.length, 1, "the same news is logged once");
  isDown = false;
  await clock.advance(60_000);
  assert.doesNotMatch((await get(server, "/ready")).body, said);
  await app.stop();
});

test("a bucket that hangs does not hold up the start for long [slow]", async () => {
  const { app, server, clock } = withS3(() => new Promise(() => undefined));
  await during(clock, app.start(), 10_000);
  assert.match((await get(server, "/ready")).body, /cannot be used: it has not responded yet/);
  await app.stop();
});

test("while the start waits for the bucket, /ready names the bucket and the setting [slow]", async () => {
  const { app, clock } = withS3(() => new Promise(() => undefined));
  const started = app.start();
  while (!app.whyStarting().startsWith("bucket is starting")) await setImmediate();
  const cure = /if this lasts, check the service and blocks_storage\.s3\.endpoint/i;
  assert.match(app.readiness().reasons[0] ?? "", /^bucket is starting: waiting for /);
  assert.match(app.readiness().reasons[0] ?? "", cure);
  await during(clock, started, 10_000);
  assert.match(app.notices().join(), cure);
  await app.stop();
});

test("a failed start tells its cause to requests, and removes only the directories that it made", async () => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/disk");
  const { storage, tsdb, ingester } = defaultConfig();
  const bucket = new MemoryBucket();
  bucket.before = () => {
    throw refused("bucket", "listing", "wrong key");
  };
  const { app } = newApp({
    disk,
    config: {
      storage: { ...storage, backend: "gcs" },
      dataDir: "/disk/new/data",
      tsdb: { ...tsdb, dir: "/disk/new/data/tsdb" },
      ingester: { ...ingester, wal: { ...ingester.wal, dir: "/disk/wal" } },
    },
    machine: {
      openCloud: () => bucket,
      lockDirectory: async (path) => {
        await disk.makeDirectory(path);
        return { release: async () => undefined };
      },
    },
  });
  await assert.rejects(app.start(), /wrong key/);
  assert.match(app.whyStarting(), /^bucket has failed: .*wrong key/);
  assert.deepEqual(await disk.list("/disk"), ["new", "wal"]);
  await app.stop();
  assert.deepEqual(await disk.list("/disk"), []);
});

for (const backend of ["azure", "gcs"] as const) {
  test(`a bucket of ${backend} that refuses ends the start`, async () => {
    const bucket = new MemoryBucket();
    bucket.before = () => {
      throw refused("bucket", "listing", "wrong key");
    };
    const { app } = newApp({
      config: { storage: { ...defaultConfig().storage, backend } },
      machine: { openCloud: () => bucket },
    });
    await assert.rejects(app.start(), /wrong key/);
  });
}

test("a bucket that refuses ends the start", async () => {
  const { app } = withS3(() => {
    throw refused(
      "s3 bucket",
      "listing",
      "the bucket does not exist; check blocks_storage.s3.bucket_name",
    );
  });
  await assert.rejects(app.start(), /bucket does not exist; check blocks_storage\.s3\.bucket_name/);
  await app.stop();
});

test("the runtime file's ingester_limits hold for the running ingester [slow]", async () => {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/runtime.yaml", toBytes("ingester_limits: {max_tenants: 1}\n"));
  const { app, server, clock } = newApp({
    disk,
    config: { runtimeConfig: { files: ["/runtime.yaml"], reloadPeriodMs: 10_000 } },
  });
  await app.start();
  assert.equal((await push(server, "a", clock.nowMs())).status, 200);
  const refused = await push(server, "b", clock.nowMs());
  assert.equal(refused.status, 500);
  assert.match(refused.body, /err-mimir-ingester-max-tenants/);
  await disk.writeFileAtomic("/runtime.yaml", toBytes("ingester_limits: {max_tenants: 2}\n"));
  await clock.advance(10_000);
  assert.equal((await push(server, "b", clock.nowMs())).status, 200);
  await app.stop();
});

test("the page about queries tells what was asked, and the runtime file blocks it [slow]", async () => {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/runtime.yaml", toBytes("overrides: {}\n"));
  const { app, server, clock } = newApp({
    disk,
    config: { runtimeConfig: { files: ["/runtime.yaml"], reloadPeriodMs: 10_000 } },
  });
  await app.start();
  const ask = async (): Promise<number> => {
    const headers = { "x-scope-orgid": "a" };
    const url = "/prometheus/api/v1/query?query=sum(up)";
    return (await server.app.inject({ url, headers })).statusCode;
  };
  assert.equal(await ask(), 200);
  const { queries } = JSON.parse((await get(server, "/queries/statistics")).body);
  const [{ tenant, query }] = queries;
  assert.deepEqual([queries.length, tenant, query], [1, "a", "sum(up)"]);
  const limits = { [tenant]: { blocked_queries: [{ pattern: query }] } };
  await disk.writeFileAtomic("/runtime.yaml", toBytes(JSON.stringify({ overrides: limits })));
  await clock.advance(10_000);
  assert.equal(await ask(), 400);
  await app.stop();
});

test("a log that takes longer than distributor.remote_timeout is a 500, and the push may come again [slow]", async () => {
  const { distributor, ingester } = defaultConfig();
  const disk = new MemoryFileSystem();
  const released = Promise.withResolvers<void>();
  let isSlow = false;
  const slow = newProxy(disk, "open", async (path, mode) => {
    const file = await disk.open(path, mode);
    return new Proxy(file, {
      get(_target, name) {
        const value: unknown = Reflect.get(file, name, file);
        if (typeof value !== "function") return value;
        if (name !== "sync" || !path.includes("/wal/")) return value.bind(file);
        return async () => {
          if (isSlow) await released.promise;
          await file.sync();
        };
      },
    });
  });
  const { app, server, clock } = newApp({
    disk: slow,
    config: {
      distributor: { ...distributor, remoteTimeoutMs: 700 },
      ingester: { ...ingester, wal: { ...ingester.wal, sync: "commit" } },
    },
  });
  await app.start();
  const timeMs = clock.nowMs();
  assert.equal((await push(server, "a", timeMs)).status, 200);
  isSlow = true;
  const answer = push(server, "a", timeMs + 1);
  let isAnswered = false;
  void answer.finally(() => {
    isAnswered = true;
  });
  while (!isAnswered) await clock.advance(100);
  assert.deepEqual(await answer, {
    status: 500,
    body: "send data to ingesters: the ingester did not respond within 700 ms\n",
  });
  isSlow = false;
  released.resolve();
  assert.equal((await push(server, "a", timeMs + 1)).status, 200);
  await app.stop();
});

/** A disk on which creating one folder takes until `release`. */
class HeldDisk {
  readonly fileSystem: FileSystem;
  readonly reached: Promise<void>;
  readonly release: () => void;

  constructor(disk: MemoryFileSystem, folder: RegExp) {
    const reached = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    this.reached = reached.promise;
    this.release = () => released.resolve();
    this.fileSystem = newProxy(disk, "makeDirectory", async (path) => {
      if (folder.test(path)) {
        reached.resolve();
        await released.promise;
      }
      return disk.makeDirectory(path);
    });
  }
}

function newProxy<Method extends keyof FileSystem>(
  disk: MemoryFileSystem,
  method: Method,
  replacement: FileSystem[Method],
): FileSystem {
  return new Proxy<FileSystem>(disk, {
    get(_target, name) {
      if (name === method) return replacement;
      const value: unknown = Reflect.get(disk, name, disk);
      return typeof value === "function" ? value.bind(disk) : value;
    },
  });
}
