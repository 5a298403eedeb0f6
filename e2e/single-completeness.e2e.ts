/** Whatever has cost a single process samples, a result is complete or says that it is not. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cp, mkdir, readdir, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import { compacted } from "./harness/compaction.ts";
import {
  assertComplete,
  FLUSH_ON_SHUTDOWN,
  flipByte,
  get,
  push,
  remoteRead,
  SERIES,
  samples,
  segments,
  TENANT,
  TIMEOUT_MS,
  three,
  wipe,
} from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessRoot } from "./harness/requirements.ts";
import { SmallDisk } from "./harness/small-disk.ts";
import { NOT_UPLOADED, runCure, untilComplete } from "./harness/warnings.ts";

test("a single process and its bucket", async (t) => {
  await using folder = await temporaryFolder("single");
  const [dataDirectory, bucket] = [join(folder.path, "data"), join(folder.path, "bucket")];
  const shared = `-blocks-storage.filesystem.dir=${bucket}`;
  const start = (...flags: string[]): Promise<Muninn> =>
    Muninn.start({ dataDirectory, flags: [shared, ...flags] });
  const noCompactor = `-compactor.disabled-tenants=${TENANT}`;

  await t.test("blocks of a flush on shutdown are read before the index lists them", async () => {
    await using first = await start("-compactor.cleanup-interval=500ms");
    await push({ muninn: first });
    await first.flush();
    await compacted(first);
    await first.stop();
    await using second = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    await push({ muninn: second });
    await second.stop();
    await wipe({ dataDirectory });
    await using third = await start(noCompactor);
    await assertComplete([{ muninn: third }], 2 * SERIES);
    await push({ muninn: third });
    await third.stop();
  });

  await t.test("a cluster that does not list it warns of its unflushed samples", async () => {
    await using cluster = await Cluster.start({ all: 3, flags: [shared] });
    for (const { muninn } of cluster.nodes) {
      const { count, warning } = await samples(muninn);
      assert.equal(count, 2 * SERIES);
      assert.match(warning, NOT_UPLOADED);
    }
    await using again = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    await again.stop();
    const [{ muninn }] = three(cluster);
    await untilComplete(muninn, 3 * SERIES);
  });

  await t.test("it warns after a quarantine, also after the next restart", async () => {
    await wipe({ dataDirectory });
    await using first = await start(noCompactor);
    for (let round = 0; round < 2; round++) await push({ muninn: first });
    await first.stop();
    await flipByte({ dataDirectory });
    for (const flags of [["-ingester.wal.on-corruption=quarantine"], []]) {
      await using muninn = await start(noCompactor, ...flags);
      assert.match((await samples(muninn)).warning, /samples from before .* may be missing/);
      await muninn.stop();
    }
  });

  await t.test("a flush after that loss does not hide it from the next disk", async () => {
    await using first = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    await first.flush();
    await first.stop();
    await wipe({ dataDirectory });
    await using muninn = await start(noCompactor, FLUSH_ON_SHUTDOWN);
    assert.match((await samples(muninn)).warning, NOT_UPLOADED);
    await muninn.stop();
  });

  /** Gives up the unflushed samples of the last disk. */
  const replaceDisk = async (): Promise<void> => {
    await wipe({ dataDirectory });
    await using muninn = await start(noCompactor);
    await runCure((await samples(muninn)).warning, shared);
    await muninn.stop();
  };

  await t.test("it warns if its WAL was truncated between two records", async () => {
    await replaceDisk();
    await using first = await start(noCompactor);
    assert.equal((await samples(first)).warning, "");
    await push({ muninn: first });
    const last = (await segments({ dataDirectory })).at(-1) ?? "";
    const { size } = await stat(last);
    await push({ muninn: first });
    await first.stop("SIGKILL");
    await truncate(last, size);
    for (const grace of ["10m", "3h"]) {
      await using muninn = await start(noCompactor, `-validation.create-grace-period=${grace}`);
      assert.match((await samples(muninn)).warning, /samples from before .* may be missing/);
      // A lost sample may be as far ahead of its arrival as the grace period allows.
      const { warning } = await get(muninn, `query?query=m&time=${Date.now() / 1000 + 7200}`);
      assert.equal(warning.includes("may be missing"), grace === "3h");
      await muninn.stop();
    }
  });

  await t.test("remote read fails if a meta.json is corrupt", async () => {
    await replaceDisk();
    await rm(join(bucket, TENANT, "bucket-index.json.gz"));
    const [block = ""] = (await readdir(join(bucket, TENANT))).filter(
      ({ length }) => length === 26,
    );
    await writeFile(join(bucket, TENANT, block, "meta.json"), "{");
    await using muninn = await start(noCompactor);
    const { status, body } = await remoteRead(muninn);
    assert.equal(status, 503);
    assert.match(body, new RegExp(`samples of block ${block} may be missing`));
  });
});

// The storage simulator's "lost-disk" does this after a kill.
test("a single process on an empty disk warns of what its last disk had not uploaded", async () => {
  await using folder = await temporaryFolder("single");
  const flags = [`-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`];
  const start = (disk: string): Promise<Muninn> =>
    Muninn.start({ dataDirectory: join(folder.path, disk), flags });
  await using first = await start("old");
  await push({ muninn: first });
  await first.stop();

  await using empty = await start("new");
  const { count, warning } = await samples(empty);
  assert.equal(count, 0);
  assert.match(warning, NOT_UPLOADED);
  assert.equal((await remoteRead(empty)).status, 503);
  await empty.stop();

  await using again = await start("old");
  await assertComplete([{ muninn: again }], SERIES);
  await again.flush();
  await again.stop();
  await using last = await start("new");
  await assertComplete([{ muninn: last }], SERIES);
});

/** A running process may rename a temporary file between the listing and its copy. */
async function copyLive(from: string, to: string): Promise<void> {
  try {
    await cp(from, to, { recursive: true });
  } catch (error) {
    if (!/ENOENT.*\.tmp'/.test(String(error))) throw error;
    await rm(to, { recursive: true, force: true });
    await copyLive(from, to);
  }
}

test("a single process on an older snapshot reads later uploads, and warns of the rest", async () => {
  await using folder = await temporaryFolder("single");
  const path = (name: string): string => join(folder.path, name);
  const flags = [
    `-blocks-storage.filesystem.dir=${path("bucket")}`,
    "-validation.create-grace-period=3h",
  ];
  const start = (disk: string): Promise<Muninn> =>
    Muninn.start({ dataDirectory: path(disk), flags });
  // Queries read a new disk's first 75 minutes from the bucket in any case.
  const timeMs = Date.now() + 2 * 3_600_000;
  const ahead = async (muninn: Muninn): Promise<{ count: number; warning: string }> => {
    const query = `query?query=m&time=${timeMs / 1000}`;
    const { data, warning } = await get<{ result: unknown[] }>(muninn, query);
    return { count: data.result.length, warning };
  };
  await using first = await start("live");
  await push({ muninn: first }, timeMs);
  for (const copy of ["a", "b"]) await copyLive(path("live"), path(copy));
  await push({ muninn: first }, timeMs);
  await first.flush();
  await first.stop();
  await using restored = await start("a");
  assert.deepEqual(await ahead(restored), { count: 2 * SERIES, warning: "" });
  await push({ muninn: restored }, timeMs);
  await restored.stop();

  await using older = await start("b");
  assert.match((await ahead(older)).warning, NOT_UPLOADED);
  await older.flush();
  await older.stop();
  await using again = await start("b");
  const { warning } = await ahead(again);
  assert.match(warning, NOT_UPLOADED);
  await runCure(warning, `-blocks-storage.filesystem.dir=${path("bucket")}`);
  await pollUntil(
    "the warning to end",
    TIMEOUT_MS,
    async () => (await ahead(again)).warning === "" || undefined,
  );
  assert.equal((await ahead(again)).count, 2 * SERIES);
});

test("a snapshot from before the WAL was replaced warns of the samples since", async (t) => {
  for (const removed of ["the folder", "the segments"]) {
    await t.test(removed, async () => {
      await using folder = await temporaryFolder("single");
      const path = (name: string): string => join(folder.path, name);
      const flags = [`-blocks-storage.filesystem.dir=${path("bucket")}`];
      const start = (disk: string, ...more: string[]): Promise<Muninn> =>
        Muninn.start({ dataDirectory: path(disk), flags: [...flags, ...more] });
      await using first = await start("live", FLUSH_ON_SHUTDOWN);
      await push({ muninn: first });
      await first.stop();
      await copyLive(path("live"), path("snapshot"));
      const wal = await segments({ dataDirectory: path("live") });
      await rm(path(`live/tsdb/${TENANT}/chunks_head`), { recursive: true });
      for (const one of removed === "the folder" ? [path("live/wal")] : wal)
        await rm(one, { recursive: true });
      await using second = await start("live");
      await push({ muninn: second });
      await assertComplete([{ muninn: second }], 2 * SERIES);
      await second.stop();

      await using restored = await start("snapshot");
      const { count, warning } = await samples(restored);
      assert.equal(count, SERIES);
      assert.match(warning, NOT_UPLOADED);
    });
  }
});

test("a cached result is not served once queries warn of another single process", async () => {
  await using folder = await temporaryFolder("single");
  const flags = [`-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`];
  const start = (disk: string): Promise<Muninn> =>
    Muninn.start({ dataDirectory: join(folder.path, disk), flags });
  const at = (Math.floor(Date.now() / 3_600_000) - 120) * 3600;
  const path = `query_range?query=count(m) or vector(0)&start=${at}&end=${at + 600}&step=60`;
  await using first = await start("first");
  await pollUntil("a cache hit", TIMEOUT_MS, async () => {
    await get(first, path);
    const { body } = await first.request("/metrics");
    return /^cortex_frontend_query_result_cache_hits_total\S* [1-9]/m.test(body) || undefined;
  });
  await using second = await start("second");
  await push({ muninn: second }, at * 1000);
  // Otherwise it would read the disk records only after 5 minutes.
  await first.flush();
  await pollUntil("a warning", TIMEOUT_MS, async () => (await samples(first)).warning || undefined);
  assert.match((await get(first, path)).warning, NOT_UPLOADED);
});

function bind(volume: SmallDisk, path: string): Disposable {
  execFileSync("mount", ["--bind", volume.path, path]);
  return { [Symbol.dispose]: () => void execFileSync("umount", ["-l", path]) };
}

test("a start before its bucket is mounted uploads once it is", {
  skip: unlessRoot(),
}, async () => {
  await using folder = await temporaryFolder("late-mount");
  await using volume = await SmallDisk.mount(16);
  const [dataDirectory, bucket] = [join(folder.path, "data"), join(folder.path, "the bucket")];
  const flags = [`-blocks-storage.filesystem.dir=${bucket}`];
  await mkdir(bucket);
  {
    using _ = bind(volume, bucket);
    await using first = await Muninn.start({ dataDirectory, flags });
    await push({ muninn: first });
    await first.flush();
    await first.stop();
  }
  await cp(volume.path, bucket, { recursive: true });
  const covered = await readdir(bucket, { recursive: true });
  await using second = await Muninn.start({ dataDirectory, flags });
  await push({ muninn: second });
  await assert.rejects(second.flush(), /mount or restore it/);
  assert.deepEqual(await readdir(bucket, { recursive: true }), covered);
  using _ = bind(volume, bucket);
  await second.flush();
  await second.stop();
  await wipe({ dataDirectory });
  await using third = await Muninn.start({ dataDirectory, flags });
  await assertComplete([{ muninn: third }], 2 * SERIES);
});

test("a new disk stops trusting a bare mount point once the bucket is mounted", {
  skip: unlessRoot(),
}, async () => {
  await using folder = await temporaryFolder("late-mount");
  await using volume = await SmallDisk.mount(16);
  await using disks = await temporaryFolder("disks");
  const on = (path: string, disk: string) =>
    Muninn.start({
      dataDirectory: join(disks.path, disk),
      flags: [`-blocks-storage.filesystem.dir=${path}`],
    });
  await using first = await on(volume.path, "first");
  await push({ muninn: first });
  await first.flush();
  await first.stop();
  await using second = await on(folder.path, "second");
  await assertComplete([{ muninn: second }], 0);
  using _ = bind(volume, folder.path);
  await pollUntil("a query to fail, warn or be complete", 25_000, async () => {
    const { count, warning } = await samples(second).catch((error) => ({
      count: 0,
      warning: String(error),
    }));
    return count === SERIES || /mount or restore it|blocks/.test(warning) || undefined;
  });
});
