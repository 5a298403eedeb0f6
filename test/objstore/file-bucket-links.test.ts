import assert from "node:assert/strict";
import { mkdir, mkdtemp, readdir, rename, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { after, test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { listTenant } from "../../src/blocks/block-listing.ts";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { keysOf, text } from "./conformance.ts";

const folder = await mkdtemp(join(tmpdir(), "muninn-links-"));
after(() => rm(folder, { recursive: true, force: true }));

/** A tenant ID can look like a block's. */
const TENANT = "prefix/01HZZZZZZZZZZZZZZZZZZZZZZ1";
const BLOCK = `${TENANT}/01HZZZZZZZZZZZZZZZZZZZZZZ0`;
const KEYS = ["chunks/000001", "index", "meta.json"].map((path) => `${BLOCK}/${path}`);
const MARK = `${BLOCK}/deletion-mark.json`;

/** Two buckets. `path` of ours is a relative link to the same path of theirs. */
async function linked(path: string) {
  const root = await mkdtemp(join(folder, "case-"));
  const files = new NodeFileSystem();
  const random = new SeededRandom(1);
  const deps = { files, random, clock: new SystemClock(), lockDirectory: lockDataDirectory };
  const theirs = new FileBucket(join(root, "theirs"), deps, "prefix");
  for (const key of KEYS) await theirs.put(key, text("theirs"));
  const link = join(root, "ours", path);
  await mkdir(dirname(link), { recursive: true });
  await symlink(relative(dirname(link), join(root, "theirs", path)), link);
  return { root, files, theirs, ours: new FileBucket(join(root, "ours"), deps, "prefix") };
}

for (const path of ["", "/chunks", "/index"]) {
  test(`the target of a link at BLOCK${path} is neither written nor deleted`, async () => {
    const { root, ours, theirs } = await linked(BLOCK + path);
    const keys = await keysOf(ours, "");
    await Promise.all([ours.put(MARK, text("")), ours.put(MARK, text(""))]);
    assert.deepEqual(await keysOf(theirs, ""), KEYS);
    for (const key of keys) {
      assert.deepEqual(await ours.get(key, 99), text("theirs"));
      await ours.delete(key);
    }
    await ours.delete(MARK);
    assert.deepEqual(await keysOf(theirs, ""), KEYS);
    assert.ok(!(await readdir(join(root, "ours"))).includes("prefix"));
  });
}

for (const path of ["", "prefix", TENANT]) {
  test(`a link at "${path}" is part of the bucket`, async () => {
    const { ours, theirs } = await linked(path);
    for (const key of KEYS) await ours.delete(key);
    await ours.put(MARK, text(""));
    assert.deepEqual(await keysOf(theirs, ""), [MARK]);
  });
}

test("a linked block survives a crash while its link is replaced", async (t) => {
  const { ours, files } = await linked(BLOCK);
  t.mock.method(files, "rename", () => Promise.reject(new Error("crash")), { times: 1 });
  await assert.rejects(ours.put(MARK, text("")), /crash/);
  assert.deepEqual(await keysOf(ours, ""), KEYS);
});

test("a tenant whose volume is not mounted is unavailable, not empty", async () => {
  const { root, ours } = await linked(TENANT);
  await ours.put("prefix/other/x", text(""));
  await rm(join(root, "theirs"), { recursive: true });
  await assert.rejects(keysOf(ours, `${TENANT}/`), /symbolic link/);
  assert.deepEqual(await keysOf(ours, "prefix/", { delimiter: "/" }), [
    `${TENANT}/`,
    "prefix/other/",
  ]);
});

for (const path of ["", "prefix", TENANT, BLOCK, `${BLOCK}/chunks`, `${BLOCK}/chunks/000001`]) {
  for (const fault of ["dangles", "loops"]) {
    test(`what is behind a link at "${path}" that ${fault} is unavailable, not absent`, async () => {
      const { root, ours } = await linked(path);
      await rm(join(root, "theirs"), { recursive: true });
      if (fault === "loops") await symlink("theirs", join(root, "theirs"));
      const key = `${BLOCK}/chunks/000001`;
      const unavailable = { code: "object-storage-unavailable", message: /symbolic link/ };
      await assert.rejects(ours.get(key, 99), unavailable);
      await assert.rejects(ours.getRange(key, 0, 1), unavailable);
      await assert.rejects(ours.getStream(key), unavailable);
      await assert.rejects(ours.attributes(key), unavailable);
      await assert.rejects(ours.putIf(key, text(""), undefined), unavailable);
      await assert.rejects(keysOf(ours, `${BLOCK}/chunks/`), unavailable);
      await assert.rejects(keysOf(ours, ""), unavailable);
      if (path === key) return;
      await assert.rejects(ours.put(key, text("")), unavailable);
      await assert.rejects(ours.delete(key), unavailable);
    });
  }
}

test("a tenant cannot be listed without its own folders, but can without another program's [slow]", async () => {
  for (const name of ["markers", "downsampled", "downsampled/markers"]) {
    const { root, ours } = await linked(`${TENANT}/notes`);
    assert.equal((await listTenant(ours, TENANT)).blocks.size, 0);
    const link = join(root, "ours", TENANT, name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(root, "unmounted"), link);
    await assert.rejects(listTenant(ours, TENANT), /symbolic link/);
    assert.deepEqual(await keysOf(ours, "prefix/", { delimiter: "/" }), [`${TENANT}/`]);
  }
});

for (const form of ["a link", "a folder of links", "links beside a no-compact mark"]) {
  test(`an indexed block is damaged while its target is missing: ${form}`, async () => {
    const { root, ours, theirs } = await linked(BLOCK);
    const ulid = BLOCK.slice(-26);
    const meta = { ulid, minTime: 1, maxTime: 2, version: 1, compaction: { level: 1 } };
    await theirs.put(`${BLOCK}/meta.json`, text(JSON.stringify(meta)));
    if (form !== "a link") await ours.put(`${BLOCK}/no-compact-mark.json`, text(""));
    if (form === "a folder of links") await ours.delete(`${BLOCK}/no-compact-mark.json`);
    let index: BucketIndex | undefined;
    const look = async (): Promise<unknown[]> => {
      const built = await buildBucketIndex(ours, TENANT, index, { nowMs: 0 });
      ({ index } = built);
      assert.deepEqual(built.partial, []);
      return [index.blocks.length, index.damagedBlocks?.map(({ range }) => range)];
    };
    const damaged = [0, [{ minTimeMs: 1, maxTimeMs: 2 }]];
    assert.deepEqual(await look(), [1, undefined]);
    await rename(join(root, "theirs"), join(root, "away"));
    assert.deepEqual([await look(), await look()], [damaged, damaged]);
    await rename(join(root, "away"), join(root, "theirs"));
    assert.deepEqual(await look(), [1, undefined]);
    await rm(join(root, "theirs"), { recursive: true });
    assert.deepEqual(await look(), damaged);
    await rm(join(root, "ours", BLOCK), { recursive: true });
    assert.deepEqual(await look(), [0, undefined]);
  });
}

test("an object that is deleted while its target is missing does not come back", async () => {
  const { root, ours } = await linked(`${BLOCK}/meta.json`);
  await rename(join(root, "theirs"), join(root, "away"));
  await ours.delete(`${BLOCK}/meta.json`);
  await rename(join(root, "away"), join(root, "theirs"));
  assert.deepEqual(await keysOf(ours, ""), []);
});
