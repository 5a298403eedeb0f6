/** A start destroys nothing in directories that hold more than Muninn's data. */
import assert from "node:assert/strict";
import { mkdir, readdir, readFile, symlink, writeFile } from "node:fs/promises";
import { dirname, join, relative } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { writeBlocks } from "./harness/promtool-blocks.ts";
import { unlessInstalled } from "./harness/requirements.ts";

async function filesBelow(folder: string): Promise<Map<string, Buffer>> {
  const found = new Map<string, Buffer>();
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) found.set(path, await readFile(path));
  }
  return found;
}

async function plant(path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, "not Muninn's");
}

test("a bucket inside tsdb.dir is refused, by a relative path or a link", async () => {
  await using folder = await temporaryFolder("overlap");
  const store = join(folder.path, "store");
  await plant(join(store, "bucket/team-a/object"));
  await symlink(store, join(folder.path, "link"));
  const before = await filesBelow(store);
  for (const tsdb of [`./${relative(".", store)}`, join(folder.path, "link")]) {
    await using muninn = await Muninn.launch({
      dataDirectory: join(folder.path, "data"),
      flags: [`-blocks-storage.tsdb.dir=${tsdb}`, `-blocks-storage.filesystem.dir=${store}/bucket`],
    });
    const exit = await pollUntil("the refusal", 60_000, () => muninn.program.exit);
    assert.equal(exit.code, 1);
    assert.match(
      muninn.program.output,
      /filesystem\.dir: .* overlaps with blocks_storage\.tsdb\.dir/,
    );
    assert.deepEqual(await filesBelow(store), before);
  }
});

test("Prometheus' blocks and Mimir's WAL outlast starts and the deletion of their tenant", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("foreign");
  const data = join(folder.path, "data");
  for (const database of ["tsdb", "tsdb/team-a"]) {
    await writeBlocks(folder.path, join(data, database), { hours: 9, stepS: 1800 });
  }
  for (const path of [
    "tsdb/team-a/wal/00000000",
    "tsdb/team-a/chunks_head/000001",
    "tsdb/team-b/wal/00000000",
    "tsdb-sync/team-a/01ARZ3NDEKTSV4RRFFQ69G5FAV",
    "tsdb-sync/team-a/01ARZ3NDEKTSV4RRFFQ69G5FAW/index-header",
    "tsdb-sync/team-a/video.partial",
    "compactor/compaction-jobs/notes.txt",
    "compactor/block-uploads/1/report.pdf",
  ]) {
    await plant(join(data, path));
  }
  const before = await filesBelow(data);
  for (const deletes of [false, true]) {
    const flags = deletes ? ["-compactor.deletion-delay=1s", "-compactor.cleanup-interval=1s"] : [];
    await using muninn = await Muninn.start({ dataDirectory: data, flags });
    const samples = [{ timestampMs: Date.now(), value: 1 }];
    assert.equal(
      (await muninn.push("team-a", [{ labels: { __name__: "up" }, samples }])).status,
      200,
    );
    await muninn.flush();
    if (deletes) {
      await muninn.request("/compactor/delete_tenant", { method: "POST", tenant: "team-a" });
      await pollUntil(
        "the removal",
        60_000,
        () => /removed the data of a deleted tenant/.exec(muninn.program.output) ?? undefined,
      );
      assert.match(muninn.program.output, /user=team-a path=\S+ reason=tenant-deleted/);
    }
    assert.equal((await muninn.stop()).code, 0);
    assert.match(muninn.program.output, /not recognised.* path=\S+team-a\/wal$/m);
    const after = await filesBelow(data);
    for (const [path, bytes] of before) assert.deepEqual(after.get(path), bytes, path);
  }
  const indexes = (files: Map<string, Buffer>): string[] =>
    [...files.keys()].filter((path) => /tsdb\/.*\/index$/.test(path)).sort();
  assert.deepEqual(indexes(await filesBelow(data)), indexes(before));
});
