/** The data directories that the releases wrote (e2e/upgrade/). */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { isUlid } from "../../src/blocks/layout.ts";
import { type Dropped, droppedText } from "../../src/replication/dropped.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_706_011_300_000;
const MARKER = /^~(block|dropped|deletions|created-at|no-rollback|seen)/;

async function unpack(release: string): Promise<{ files: MemoryFileSystem; bucket: MemoryBucket }> {
  const [files, bucket] = [new MemoryFileSystem(), new MemoryBucket()];
  const folder = mkdtempSync(join(tmpdir(), "muninn-import-"));
  try {
    const archive = join(import.meta.dirname, `../../e2e/upgrade/${release}.tar.gz`);
    execFileSync("tar", ["-xzf", archive, "-C", folder]);
    for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      const name = relative(folder, path);
      if (name.includes("muninn-deleted-tenants/"))
        await bucket.put(relative("blocks", name), readFileSync(path));
      if (!/^(tsdb|wal)(\/|$)/.test(name)) continue;
      await files.makeDirectory(join("/data", name, entry.isDirectory() ? "" : ".."));
      if (entry.isFile()) await files.writeFileAtomic(`/data/${name}`, readFileSync(path));
    }
  } finally {
    rmSync(folder, { recursive: true });
  }
  return { files, bucket };
}

/** What a start finds. */
async function open(files: MemoryFileSystem, bucket: MemoryBucket) {
  const clock = new TestClock(NOW_MS);
  const deletedTenants = new DeletedTenants({ bucket, clock, logger: SILENT });
  await deletedTenants.start();
  let [losses, dropped] = [0, ""];
  const deps = {
    deletedTenants,
    onDataLoss: async () => {
      losses++;
    },
    publishDropped: async (one: Dropped) => {
      dropped = droppedText(one);
    },
  };
  const wal = { endMark: { file: "/data/tsdb/~wal-end", bootId: "next" } };
  const fixture = new IngesterFixture({ files, clock, deps, wal });
  await fixture.during(fixture.ingester.start());
  const samples: Record<string, string> = {};
  for (const { tenant } of fixture.ingester.status.tenants) {
    await fixture.during(
      fixture.read(tenant).then((read) => {
        samples[tenant] = JSON.stringify(read);
      }),
    );
  }
  const names = [...(await files.list("/data/tsdb")), ...(await files.list("/data/wal"))];
  return { samples, losses, dropped, markers: names.filter((name) => MARKER.test(name)) };
}

for (const release of ["06bb0de", "2eccfe18", "a5362bc3"])
  test(`the directory of ${release} opens whole after a crash at any write of its import [slow]`, async () => {
    const { files, bucket } = await unpack(release);
    const dropped = await files.readFile("/data/tsdb/~dropped-until").catch(() => undefined);
    const crashed: MemoryFileSystem[] = [];
    const stop = files.failWrites(() => {
      crashed.push(files.copy(), files.crash(new SeededRandom(crashed.length)));
      return undefined;
    });
    const whole = await open(files, bucket);
    stop();
    assert.match(whole.samples["team-a"] ?? "", /__name__/);
    assert.deepEqual([whole.losses, whole.markers], [0, []]);
    assert.equal(whole.dropped, new TextDecoder().decode(dropped).trimEnd());
    assert.ok(crashed.length > 20);
    for (const disk of [...crashed, files.copy()])
      assert.deepEqual(await open(disk, bucket), whole);
  });

test("a full disk at the import stops no start, and a later one finishes it [slow]", async () => {
  const { files, bucket } = await unpack("a5362bc3");
  const whole = await open(files.copy(), bucket);
  const stop = files.failWrites(({ kind, path }) =>
    kind === "write" && path.includes("/~") ? { code: "ENOSPC" } : undefined,
  );
  assert.deepEqual(await open(files, bucket), { ...whole, markers: ["~dropped-until"] });
  stop();
  assert.deepEqual(await open(files.copy(), bucket), whole);
});

async function removeBlock(files: MemoryFileSystem): Promise<string> {
  const ulid = must((await files.list("/data/tsdb/team-a")).findLast(isUlid), "it has blocks");
  await files.removeDirectory(`/data/tsdb/team-a/${ulid}`);
  return ulid;
}

for (const [what, damage] of Object.entries({
  "a missing block": removeBlock,
  "a blocks directory that went back": (files: MemoryFileSystem) =>
    files.remove("/data/tsdb/~blocks-added"),
}))
  test(`the markers of a5362bc3 still show ${what}, once [slow]`, async () => {
    const { files, bucket } = await unpack("a5362bc3");
    await damage(files);
    assert.equal((await open(files, bucket)).losses, 1);
    assert.equal((await open(files.copy(), bucket)).losses, 0);
  });

test("a block that a5362bc3 removed during a rollback is no loss [slow]", async () => {
  const { files, bucket } = await unpack("a5362bc3");
  const old = files.copy();
  await open(files, bucket);
  const ulid = await removeBlock(files);
  assert.equal((await open(files.copy(), bucket)).losses, 1, "without the rollback");
  for (const directory of ["/data/tsdb", "/data/wal"]) {
    for (const name of await old.list(directory)) {
      if (!MARKER.test(name) || name.includes(ulid)) continue;
      await files.writeFileAtomic(
        `${directory}/${name}`,
        await old.readFile(`${directory}/${name}`),
      );
    }
  }
  const { losses, markers } = await open(files.copy(), bucket);
  assert.deepEqual([losses, markers], [0, []]);
});
