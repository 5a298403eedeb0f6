import assert from "node:assert/strict";
import { readdirSync, readlinkSync } from "node:fs";
import { mkdir, mkdtemp, open, rename, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { type TestContext, test } from "node:test";
import type { FileHandle } from "../../src/base/file-system.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";

/** Only those of these tests' files: sockets of earlier tests in this process may close at any time. */
function descriptors(part = "/muninn-pool-"): number {
  return readdirSync("/dev/fd").filter((fd) => {
    try {
      return readlinkSync(`/dev/fd/${fd}`).includes(part);
    } catch {
      return false;
    }
  }).length;
}

/** Each file holds its name. */
async function folderWith(t: TestContext, names: readonly string[]): Promise<string> {
  const root = await mkdtemp(`${tmpdir()}/muninn-pool-`);
  t.after(() => rm(root, { recursive: true }));
  await mkdir(`${root}/block`);
  for (const name of names) await writeFile(`${root}/${name}`, name);
  return root;
}

async function textOf(handle: FileHandle): Promise<string> {
  const bytes = Buffer.alloc(100);
  return bytes.toString("utf8", 0, await handle.read(bytes, 0));
}

test("100 files are written and read at once on 3 descriptors [slow]", async (t) => {
  const names = Array.from({ length: 100 }, (_, i) => `f${i}`);
  const root = await folderWith(t, names);
  const files = new NodeFileSystem(3);
  const before = descriptors();
  let peak = before;
  const use = async (name: string): Promise<FileHandle[]> => {
    const reader = await files.open(`${root}/${name}`, "read");
    const writer = await files.open(`${root}/${name}`, "write");
    await assert.rejects(files.open(`${root}/missing`, "read"), { code: "ENOENT" });
    await writer.write(Buffer.from("+"), name.length);
    assert.deepEqual(await Promise.all([textOf(reader), textOf(reader)]), [`${name}+`, `${name}+`]);
    assert.equal((await files.readFile(`${root}/${name}`)).length, name.length + 1);
    peak = Math.max(peak, descriptors());
    return [reader, writer];
  };
  const handles = (await Promise.all(names.map(use))).flat();
  assert.ok(peak <= before + 3, `${peak - before} descriptors`);
  // While files take turns, each count may fall between a close and an open. At rest, the last one read keeps its descriptor.
  await textOf(handles[0] as FileHandle);
  const atRest = descriptors() - before;
  assert.ok(atRest >= 1 && atRest <= 3, `${atRest} descriptors at rest`);
  await Promise.all(handles.map((handle) => handle.close()));
  assert.equal(descriptors(), before);
});

test("the mount table is read on the pool's descriptors", async () => {
  const files = new NodeFileSystem(3);
  let peak = 0;
  const read = async () => {
    await files.mountPointsOf("/");
    peak = Math.max(peak, descriptors("/mounts"));
  };
  await Promise.all(Array.from({ length: 100 }, read));
  assert.ok(peak <= 3, `${peak} descriptors`);
});

test("a failed write-back is reported though the file has given up its descriptor", async (t) => {
  const root = await folderWith(t, ["other"]);
  const files = new NodeFileSystem(1);
  await using any = await open(`${root}/other`);
  const writer = await files.open(`${root}/new`, "write");
  await writer.write(Buffer.from("new"), 0);
  const fail = () => Promise.reject(Object.assign(new Error("write-back"), { code: "EIO" }));
  const datasync = t.mock.method(Object.getPrototypeOf(any), "datasync", fail);
  await files.readFile(`${root}/other`);
  datasync.mock.restore();
  await assert.rejects(writer.sync(), { code: "EIO" });
  await writer.close();
});

test("a file that keeps its descriptor takes none from the pool", async (t) => {
  const root = await folderWith(t, ["other"]);
  const files = new NodeFileSystem(1);
  const before = descriptors();
  const writer = await files.open(`${root}/log`, "write", { keepsDescriptor: true });
  const reader = await files.open(`${root}/other`, "read");
  assert.equal(descriptors(), before + 2);
  await Promise.all([writer.close(), reader.close()]);
});

test("an open file stays readable when it is removed, renamed or replaced", async (t) => {
  const names = ["removed", "renamed", "replaced", "block/index", "other"];
  const root = await folderWith(t, names);
  const files = new NodeFileSystem(1);
  const before = descriptors();
  const opening = Promise.all(names.map((name) => files.open(`${root}/${name}`, "read")));
  await files.removeDirectory(`${root}/block/`);
  await files.remove(`${root}/removed`);
  await files.rename(`${root}/renamed`, `${root}/elsewhere`);
  await files.writeFileAtomic(`${root}/replaced`, Buffer.from("new"));
  const handles = await opening;
  assert.deepEqual(await Promise.all(handles.map(textOf)), names);
  for (const handle of handles) {
    await handle.close();
    await assert.rejects(textOf(handle), { code: "EBADF" });
  }
  assert.equal(descriptors(), before);
});

test("a file that another program replaced is an error, never other bytes", async (t) => {
  const root = await folderWith(t, ["a", "longer"]);
  const files = new NodeFileSystem(1);
  const handle = await files.open(`${root}/a`, "read");
  await files.readFile(`${root}/longer`);
  await rename(`${root}/longer`, `${root}/a`);
  await assert.rejects(textOf(handle), { code: "ESTALE" });
  await handle.close();
  assert.equal((await files.readFile(`${root}/a`)).length, 6);
});
