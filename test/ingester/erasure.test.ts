/** Deleted and expired series leave every file of an ingester within a day, however little it is sent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { changeDeletions, finalizeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { confirmerOf } from "../../src/replication/deletion-confirmations.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const HOUR_MS = 3_600_000;
const START_MS = Math.ceil(1_700_000_000_000 / (2 * HOUR_MS)) * 2 * HOUR_MS;
const EMAIL = "ann@example.com";
const VALUE = 1234.56789;
/** The label, and the value as a WAL row and as a chunk's first sample have it. */
const BYTES = Buffer.from(Float64Array.of(VALUE).buffer);
const TRACES = [Buffer.from(EMAIL), BYTES, Buffer.from(BYTES).reverse()];

/** The ingester's tick of every second would take most of the test's time. */
class CoarseClock extends TestClock {
  override after(delayMs: number, run: () => void) {
    return super.after(delayMs === 1000 ? HOUR_MS : delayMs, run);
  }
}

async function filesWithTraces(files: MemoryFileSystem, path = "/data"): Promise<string[]> {
  if (!(await files.stat(path)).isDirectory) {
    const bytes = Buffer.from(await files.readFile(path));
    return TRACES.some((trace) => bytes.includes(trace)) ? [path] : [];
  }
  const names = await files.list(path);
  return (await Promise.all(names.map((name) => filesWithTraces(files, `${path}/${name}`)))).flat();
}

for (const why of ["a deletion", "retention"]) {
  for (const how of ["nothing", "one series", "one series, and restarts every three hours"]) {
    test(`${why} erases a series from an ingester that is then sent ${how} [slow]`, async () => {
      const bucket = new MemoryBucket();
      /** By path, when a process first found the file. It was last written before that. */
      const foundAtMs = new Map<string, number>();
      const start = async (files: MemoryFileSystem, nowMs: number): Promise<IngesterFixture> => {
        for (const name of await files.list("/data/wal").catch(() => []))
          foundAtMs.getOrInsert(`/data/wal/${name}`, nowMs);
        const stat = files.stat.bind(files);
        files.stat = async (path) => ({
          ...(await stat(path)),
          modifiedMs: foundAtMs.get(path) ?? nowMs,
        });
        const ingester = { maintenancePeriodMs: HOUR_MS / 4, shipIntervalMs: HOUR_MS / 4 };
        const options = {
          files,
          bucket,
          ingester,
          clock: new CoarseClock(nowMs),
          seed: foundAtMs.size,
        };
        const started = new IngesterFixture(options);
        await started.during(started.ingester.start());
        return started;
      };
      let node = await start(new MemoryFileSystem(), START_MS);
      const labels = { __name__: "signups", email: EMAIL };
      await node.push("t", [{ labels, samples: [[START_MS, VALUE]] }]);
      if (why === "a deletion") {
        const range = { minTimeMs: 0, maxTimeMs: START_MS, requestedAtMs: START_MS };
        const deletion = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors: ["signups"], ...range };
        await changeDeletions(bucket, "t", () => [deletion]);
        await finalizeDeletions(bucket, "t", [deletion.id]);
        const { signal } = new AbortController();
        const confirmed = confirmerOf(node.ingester.localData).confirmDeletions(
          "t",
          [deletion.id],
          signal,
        );
        await node.during(confirmed.then((ids) => assert.deepEqual(ids, [deletion.id])));
      }
      assert.notDeepEqual(await filesWithTraces(node.files), []);
      for (let hour = 1; hour <= 23; hour++) {
        await node.clock.advance(HOUR_MS);
        const nowMs = node.clock.nowMs();
        if (how !== "nothing")
          await node.push("t", [{ labels: { __name__: "up" }, samples: [[nowMs, 1]] }]);
        if (how.includes("restarts") && hour % 3 === 0)
          node = await start(node.files.copy(), nowMs);
      }
      assert.deepEqual(await filesWithTraces(node.files), []);
      const kept = await node.read("t");
      assert.deepEqual(await (await start(node.files.copy(), node.clock.nowMs())).read("t"), kept);
      if (how !== "nothing") return assert.deepEqual(Object.keys(kept), ["__name__=up"]);
      const segments = await node.files.list("/data/wal");
      await node.clock.advance(5 * HOUR_MS);
      assert.deepEqual(await node.files.list("/data/wal"), segments, "an idle log is left alone");
    });
  }
}

for (const isFlushed of [false, true]) {
  test(`a deleted tenant leaves a quiet ingester's ${isFlushed ? "blocks" : "head"} and WAL, and others stay [slow]`, async () => {
    const [bucket, clock] = [new MemoryBucket(), new CoarseClock(START_MS)];
    const deletedTenants = new DeletedTenants({ bucket, clock, logger: SILENT });
    await deletedTenants.refresh();
    const ingester = { maintenancePeriodMs: HOUR_MS / 4, shipIntervalMs: HOUR_MS / 4 };
    const node = await IngesterFixture.start({ bucket, clock, ingester, deps: { deletedTenants } });
    const labels = { __name__: "signups", email: EMAIL };
    await node.push("t", [{ labels, samples: [[START_MS, VALUE]] }]);
    await node.push("other", [{ labels: { __name__: "up" }, samples: [[START_MS, 1]] }]);
    if (isFlushed) await node.during(node.ingester.flush());
    assert.notDeepEqual(await filesWithTraces(node.files), []);
    await deletedTenants.record("t", clock.nowMs() + 1);
    await clock.advance(HOUR_MS / 2);
    assert.deepEqual(await filesWithTraces(node.files), []);
    assert.deepEqual(Object.keys(await node.read("other")), ["__name__=up"]);
  });
}
