import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type AppFixture, during, newApp, portOf, push } from "./app-fixture.ts";

const DEFAULTS = defaultConfig();
const TENANT = "t";

interface Storage {
  readonly disk: MemoryFileSystem;
  readonly bucket: MemoryBucket;
  readonly clock: TestClock;
}

function newStorage(): Storage {
  const clock = new TestClock();
  return { disk: new MemoryFileSystem(), bucket: new MemoryBucket(clock), clock };
}

async function start({ disk, bucket, clock }: Storage): Promise<AppFixture> {
  const fixture = newApp({
    disk,
    config: {
      storage: { ...DEFAULTS.storage, backend: "s3" },
      tsdb: { ...DEFAULTS.tsdb, flushBlocksOnShutdown: true },
    },
    machine: { clock, openS3: () => bucket },
  });
  await during(clock, fixture.app.start());
  return fixture;
}

/** Pushes one sample and stops, which flushes it. Returns how many uploads were tried. */
async function pushAndStop(storage: Storage, isBucketDown: boolean): Promise<number> {
  const { clock, bucket } = storage;
  const { app, server } = await start(storage);
  assert.equal((await during(clock, push(server, TENANT, clock.nowMs()))).status, 200);
  let uploads = 0;
  bucket.before = ({ operation, key }) => {
    if (operation !== "put" || !key.endsWith("chunks/000001")) return;
    uploads++;
    if (isBucketDown) throw new OpError("object-storage-unavailable", "the bucket is down");
  };
  const stopped = app.stop();
  await during(clock, isBucketDown ? assert.rejects(stopped, /keep the data directory/) : stopped);
  return uploads;
}

async function query(server: AppFixture["server"]): Promise<{ body: string }> {
  const url = `http://127.0.0.1:${portOf(server)}/prometheus/api/v1/query?query=up`;
  const response = await fetch(url, { headers: { "x-scope-orgid": TENANT } });
  return { body: await response.text() };
}

test("a flush on shutdown that fails is not repeated, and fails the stop [slow]", async () => {
  assert.equal(await pushAndStop(newStorage(), true), 1);
});

test("a stop before the start has ended does not pass for a flush", async () => {
  const { app } = newApp({ config: { tsdb: { ...DEFAULTS.tsdb, flushBlocksOnShutdown: true } } });
  await assert.rejects(app.stop(), /keep the data directory/);
});

for (const [damage, isUploaded] of [
  ["corrupt", true],
  ["corrupt", false],
  ["deleted", true],
  ["deleted", false],
] as const) {
  test(`a ${damage} local block ${isUploaded ? "is read from the bucket" : "warns if it was not uploaded"} [slow]`, async () => {
    const storage = newStorage();
    const { disk, clock } = storage;
    // Ingesters alone answer for recent times once they have run for hours.
    await during(clock, (await start(storage)).app.stop());
    await clock.advance(3 * 3_600_000);
    await pushAndStop(storage, !isUploaded);
    const folder = `${DEFAULTS.tsdb.dir}/${TENANT}`;
    const block = (await disk.list(folder)).find(({ length }) => length === 26);
    if (damage === "corrupt") disk.corrupt(`${folder}/${block}/meta.json`, 0, 1);
    else await disk.removeDirectory(`${folder}/${block}`);
    for (let restart = 0; restart < 2; restart++) {
      const { app, server } = await start(storage);
      const { body } = await during(clock, query(server));
      const { data, warnings = [] } = JSON.parse(body) as {
        data: { result: unknown[] };
        warnings?: string[];
      };
      assert.deepEqual([data.result.length, warnings.length], isUploaded ? [1, 0] : [0, 1], body);
      await during(clock, app.stop());
    }
  });
}
