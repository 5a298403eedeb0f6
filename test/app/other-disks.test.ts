/** A single process warns of the samples that another disk has not uploaded to its bucket, and only then. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { adopt } from "../../src/replication/adoption.ts";
import { POLL_MS } from "../../src/replication/bucket-task.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { tenantHeader } from "../testkit/tenant-header.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, newApp, portOf, push } from "./app-fixture.ts";

const TENANT = "t";
const PREFIX = "__mimir_cluster/muninn-writers/";
const UNFLUSHED = /has not uploaded all its samples; .* --forget-disk=(\w+)/;
const UNREAD = /no ingester has been able to read/;

function newSite() {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const random = new SeededRandom(1);
  const start = async (disk = new MemoryFileSystem()) => {
    await clock.advance(1000);
    const { app, server } = newApp({
      disk,
      config: { storage: { ...defaultConfig().storage, backend: "s3" } },
      machine: { clock, random, openS3: () => bucket },
    });
    await during(clock, app.start());
    const call = (path: string, method = "GET"): Promise<Response> => {
      const headers = tenantHeader(path, TENANT);
      return during(clock, fetch(`http://127.0.0.1:${portOf(server)}${path}`, { method, headers }));
    };
    return {
      disk,
      stop: () => during(clock, app.stop()),
      push: async () =>
        assert.equal((await during(clock, push(server, TENANT, clock.nowMs()))).status, 200),
      flush: async () => assert.ok((await call("/ingester/flush", "POST")).ok),
      sampleCount: async (): Promise<number> => {
        const response = await call("/prometheus/api/v1/query?query={__name__=~'.%2B'}[1h]");
        const { data } = (await response.json()) as { data: { result: { values: unknown[] }[] } };
        return data.result.flatMap(({ values }) => values).length;
      },
      warning: async (path = "query?query=up"): Promise<string> => {
        const response = await call(`/prometheus/api/v1/${path}`);
        assert.equal(response.status, 200);
        return ((await response.json()) as { warnings?: string[] }).warnings?.join() ?? "";
      },
    };
  };
  const breakRecords = (how: "fails" | "hangs"): void => {
    bucket.before = ({ key }) => {
      if (!key.startsWith(PREFIX)) return undefined;
      if (how === "hangs") return new Promise<void>(() => {});
      throw new OpError("object-storage-unavailable", "the bucket is down");
    };
  };
  return { clock, bucket, start, breakRecords };
}

test("an empty disk warns after an unflushed stop, until it is given up [slow]", async () => {
  const { clock, bucket, start } = newSite();
  const first = await start();
  await first.push();
  await first.stop();
  const second = await start();
  for (const path of ["labels", "query_exemplars?query=up", "metadata", "status/tsdb"]) {
    assert.match(await second.warning(path), UNFLUSHED, path);
  }
  await adopt(bucket, { forgetDisks: [UNFLUSHED.exec(await second.warning())?.[1] ?? ""] });
  await clock.advance(10_000);
  assert.equal(await second.warning(), "");
});

test("the warning's advice ends it, also after a restart [slow]", async () => {
  const { clock, bucket, start } = newSite();
  const first = await start();
  await first.push();
  await first.flush();
  await clock.advance(1000);
  await first.push();
  await first.stop();
  const second = await start();
  await adopt(bucket, { forgetDisks: [UNFLUSHED.exec(await second.warning())?.[1] ?? ""] });
  await clock.advance(10_000);
  assert.deepEqual([await second.sampleCount(), await second.warning()], [1, ""]);
  await second.stop();
  const third = await start(second.disk);
  assert.deepEqual([await third.sampleCount(), await third.warning()], [1, ""]);
});

test("of two processes, each warns while the other has unflushed samples [slow]", async () => {
  const { clock, start } = newSite();
  const [writer, reader] = [await start(), await start()];
  assert.equal(await reader.warning(), "");
  for (let round = 0; round < 2; round++) {
    await writer.push();
    await clock.advance(POLL_MS);
    assert.match(await reader.warning(), UNFLUSHED);
    assert.equal(await writer.warning(), "");
    await writer.flush();
    await clock.advance(10_000);
    assert.equal(await reader.warning(), "");
  }
});

test("two copies of one disk that run at once warn of each other [slow]", async () => {
  const { clock, start } = newSite();
  const original = await start();
  await original.push();
  const copies = [original, await start(original.disk.copy())];
  for (let round = 0; round < 2; round++) {
    for (const one of copies) await one.push();
    await clock.advance(POLL_MS);
  }
  for (const one of copies) assert.match(await one.warning(), UNFLUSHED);
});

for (const isNoticed of [true, false]) {
  test(`what another process flushes is read, ${isNoticed ? "after" : "without"} a listing of its record [slow]`, async () => {
    const { clock, start } = newSite();
    const [writer, reader] = [await start(), await start()];
    for (let round = 0; round < 2; round++) {
      assert.equal(await reader.sampleCount(), round);
      await writer.push();
      if (isNoticed) await clock.advance(POLL_MS);
      await writer.flush();
      await clock.advance(POLL_MS);
    }
    assert.deepEqual([await reader.sampleCount(), await reader.warning()], [2, ""]);
  });
}

test("a restart after a flush leaves the record alone [slow]", async () => {
  const { bucket, start } = newSite();
  const first = await start();
  await first.push();
  await first.flush();
  await first.stop();
  const records = () => Array.fromAsync(bucket.list(PREFIX, { delimiter: "/" }));
  const ended = await records();
  await (await start(first.disk)).stop();
  assert.deepEqual(await records(), ended);
  assert.equal(await (await start()).warning(), "");
});

test("a new disk warns of the exemplars and metadata of a flushed one, while they would be kept [slow]", async () => {
  const { clock, start } = newSite();
  await (await start()).stop();
  const first = await start();
  await first.push();
  await first.flush();
  assert.equal(await first.warning("metadata"), "");
  await first.stop();
  const second = await start();
  for (const path of ["query_exemplars?query=up", "metadata"]) {
    assert.match(
      await second.warning(path),
      /exemplars or metadata may be missing: a single process/,
    );
  }
  await clock.advance(defaultConfig().ingester.metadataRetainPeriodMs);
  assert.equal(await second.warning("metadata"), "");
});

for (const isFlushed of [false, true]) {
  test(`${isFlushed ? "a flushed" : "an unflushed"} snapshot warns of the exemplars of a later life that has flushed [slow]`, async () => {
    const { clock, start } = newSite();
    const first = await start();
    await first.push();
    if (isFlushed) await first.flush();
    const snapshot = first.disk.copy();
    await clock.advance(1000);
    await first.push();
    await first.flush();
    await first.stop();
    const original = await start(first.disk);
    assert.equal(await original.warning("metadata"), "");
    await original.stop();
    for (let restart = 0; restart < 2; restart++) {
      const restored = await start(snapshot);
      assert.deepEqual([await restored.sampleCount(), await restored.warning()], [2, ""]);
      assert.match(await restored.warning("metadata"), /exemplars or metadata may be missing/);
      await restored.stop();
    }
  });
}

for (const isRestored of [true, false]) {
  test(`${isRestored ? "a snapshot warns" : "the latest disk does not warn"} after it has restarted without the bucket [slow]`, async () => {
    const { clock, bucket, start, breakRecords } = newSite();
    const first = await start();
    await first.push();
    const snapshot = first.disk.copy();
    await clock.advance(1000);
    await first.push();
    await first.stop();
    const disk = isRestored ? snapshot : first.disk;
    breakRecords("fails");
    const cutOff = await start(disk);
    await cutOff.push();
    await cutOff.stop();
    bucket.before = () => undefined;
    for (let restart = 0; restart < 2; restart++) {
      const again = await start(disk);
      assert.match(await again.warning(), isRestored ? UNFLUSHED : /^$/);
      await again.push();
      await again.stop();
    }
  });
}

test("a power cut at a write of the record does not look like a restore [slow]", async () => {
  const { clock, bucket, start } = newSite();
  const first = await start();
  const disks: MemoryFileSystem[] = [];
  await first.push();
  await clock.advance(60_000);
  await first.push();
  bucket.before = ({ operation, key }) => {
    if (operation !== "put" || !key.startsWith(PREFIX)) return;
    disks.push(first.disk.crash({ float: () => 0, uint32: () => 0 }));
  };
  await clock.advance(POLL_MS);
  assert.equal(disks.length, 1);
  const again = await start(disks[0]);
  assert.deepEqual([await again.sampleCount(), await again.warning()], [2, ""]);
});

const TOKENS = `${defaultConfig().dataDir}/tokens`;

test("a disk without its tokens file takes over its record [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.push();
  await first.stop();
  await first.disk.remove(TOKENS);
  const again = await start(first.disk);
  assert.equal(await again.warning(), "");
  await again.stop();
  assert.match(await (await start()).warning(), UNFLUSHED);
  const last = await start(first.disk);
  assert.deepEqual([await last.warning(), await last.warning("metadata")], ["", ""]);
  await last.flush();
  assert.equal(await (await start()).warning(), "");
});

test("a copy without a tokens file keeps the record of an original that has more [slow]", async () => {
  const { clock, start } = newSite();
  const original = await start();
  await original.push();
  const disk = original.disk.copy();
  await disk.remove(TOKENS);
  await clock.advance(1000);
  await original.push();
  await original.stop();
  const copy = await start(disk);
  await copy.flush();
  assert.match(await copy.warning(), UNFLUSHED);
  assert.match(await (await start()).warning(), UNFLUSHED);
});

test("a running process writes its record again if a copy of its disk has ended it [slow]", async () => {
  const { clock, start } = newSite();
  const original = await start();
  const copy = original.disk.copy();
  await original.push();
  await (await start(copy)).stop();
  await clock.advance(60_000);
  assert.match(await (await start()).warning(), UNFLUSHED);
});

test("a flush ends the record before it responds, also on a slow bucket", async () => {
  const { clock, bucket, start } = newSite();
  const first = await start();
  await first.push();
  bucket.before = ({ operation, key }) => {
    if (operation !== "put" || !key.startsWith(PREFIX)) return undefined;
    return new Promise<void>((resolve) => void clock.after(5000, resolve));
  };
  await first.flush();
  const records = (await Array.fromAsync(bucket.list(PREFIX))).filter(({ key }) =>
    key.endsWith(".json"),
  );
  assert.equal(records.length, 1);
  assert.match(new TextDecoder().decode(await bucket.get(records[0]!.key, 4096)), /"flushed":true/);
});

for (const how of ["fails", "hangs"] as const) {
  test(`if the bucket ${how}, only a disk that was the only writer starts without a warning [slow]`, async () => {
    const { bucket, start, breakRecords } = newSite();
    const first = await start();
    await first.push();
    await first.stop();
    const second = await start();
    await second.stop();
    breakRecords(how);
    const again = await start(first.disk);
    await again.push();
    assert.equal(await again.warning(), "");
    for (const disk of [second.disk, new MemoryFileSystem()]) {
      const other = await start(disk);
      assert.match(await other.warning(), UNREAD);
      await other.stop();
    }
    await again.stop();
    bucket.before = () => {};
    assert.equal(await (await start(first.disk)).warning(), "");
  });
}

test("an idle process lists the records every 5 minutes and writes nothing [slow]", async () => {
  const { clock, bucket, start } = newSite();
  await start();
  await clock.advance(POLL_MS + 1000);
  const operations: string[] = [];
  bucket.before = ({ operation, key }) => {
    if (key.startsWith(PREFIX)) operations.push(operation);
  };
  for (let minute = 0; minute < 20; minute++) await clock.advance(60_000);
  assert.deepEqual(operations, Array(4).fill("list"));
});

for (const isFlushed of [false, true]) {
  test(`a WAL without its blocks directory ${isFlushed ? "loses nothing after a flush" : "is a loss"} [slow]`, async () => {
    const { bucket, start } = newSite();
    const first = await start();
    await first.push();
    bucket.before = ({ operation, key }) => {
      if (isFlushed || operation !== "put" || key.startsWith(PREFIX)) return;
      throw new OpError("object-storage-unavailable", "the bucket is down");
    };
    await first.flush().catch((error: unknown) => assert.ok(!isFlushed, String(error)));
    await first.stop();
    bucket.before = () => undefined;
    await first.disk.removeDirectory(`${defaultConfig().dataDir}/tsdb`);
    for (let restart = 0; restart < 2; restart++) {
      const again = await start(first.disk);
      assert.equal(await again.sampleCount(), Number(isFlushed));
      assert.match(await again.warning(), isFlushed ? /^$/ : /samples .*may be missing/);
      await again.stop();
    }
  });
}
