import assert from "node:assert/strict";
import { mkdir, mkdtemp, rm, utimes, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { bucketConformance, hasCode, keysOf, noise, text } from "./conformance.ts";

const folder = await mkdtemp(join(tmpdir(), "muninn-bucket-"));
after(() => rm(folder, { recursive: true, force: true }));

function open(name: string, seed = 1): FileBucket {
  return new FileBucket(join(folder, name), {
    files: new NodeFileSystem(),
    clock: new SystemClock(),
    random: new SeededRandom(seed),
    lockDirectory: lockDataDirectory,
    keptOpenMs: 100,
  });
}

bucketConformance("a directory as a bucket", async () => open("conformance"));

test("two that have the same directory do not lose each other's conditional writes", async () => {
  const buckets = [open("shared", 1), open("shared", 2)];
  const outcomes = await Promise.all(
    buckets.flatMap((bucket) =>
      Array.from({ length: 5 }, (_, index) => bucket.putIf("object", text(`${index}`), undefined)),
    ),
  );
  assert.equal(outcomes.filter((isFirst) => isFirst).length, 1);
});

test("temporary files are no objects, and those of dead processes go", async () => {
  const bucket = open("leftovers");
  await bucket.put("block/meta", text("x"));
  const old = join(folder, "leftovers/block/~muninn.dead");
  const young = join(folder, "leftovers/block/~muninn.alive");
  await writeFile(old, "half");
  await writeFile(young, "half");
  await utimes(old, new Date(0), new Date(0));
  assert.deepEqual(await keysOf(bucket, ""), ["block/meta"]);
  assert.deepEqual(await new NodeFileSystem().list(join(folder, "leftovers/block")), [
    "meta",
    "~muninn.alive",
  ]);
});

test("empty folders are not listed", async () => {
  const bucket = open("folders");
  await mkdir(join(folder, "folders/empty/inner"), { recursive: true });
  assert.deepEqual(await keysOf(bucket, "", { delimiter: "/" }), []);
});

test("an object cannot lie inside of another one, and the error says so", async () => {
  const bucket = open("nested");
  await bucket.put("object", text("x"));
  await assert.rejects(bucket.put("object/inner", text("x")), hasCode("object-storage-refused"));
  await bucket.put("block/meta", text("x"));
  await assert.rejects(bucket.put("block", text("x")), hasCode("object-storage-refused"));
});

test("a key that leaves the directory is a bug", async () => {
  for (const key of ["", "/etc/passwd", "a/../../b", "a//b", "a/."]) {
    await assert.rejects(open("bugs").get(key, 1), /BUG/);
  }
});

test("after a power cut an object is there as a whole, or not at all [slow]", async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const disk = new MemoryFileSystem();
    const clock = new TestClock();
    const bucketOn = (files: MemoryFileSystem) =>
      new FileBucket("bucket", {
        files,
        clock,
        random: new SeededRandom(seed),
        lockDirectory: async () => ({ release: async () => undefined }),
      });
    const bucket = bucketOn(disk);
    await bucket.put("block/first", noise(1000));
    const steps = new SeededRandom(seed).uint32() % 8;
    let step = 0;
    let crashed: MemoryFileSystem | undefined;
    disk.pause = async () => {
      if (step++ === steps) crashed = disk.crash(new SeededRandom(seed));
    };
    await bucket.put("block/second", noise(2_500_000));
    crashed ??= disk.crash(new SeededRandom(seed));
    const after = bucketOn(crashed);
    assert.equal((await after.get("block/first", 1000))?.length, 1000, `seed ${seed}`);
    const second = await after.get("block/second", 2_500_000);
    const isWhole = second === undefined || Buffer.from(second).equals(noise(2_500_000));
    assert.ok(isWhole, `seed ${seed}`);
  }
});

test("a full disk is said, and what was there stays", async () => {
  const disk = new MemoryFileSystem();
  const bucket = new FileBucket("bucket", {
    files: disk,
    clock: new TestClock(),
    random: new SeededRandom(1),
    lockDirectory: async () => ({ release: async () => undefined }),
  });
  await bucket.put("object", text("old"));
  disk.capacityBytes = 1000;
  await assert.rejects(bucket.put("object", noise(5000)), hasCode("object-storage-unavailable"));
  assert.deepEqual(await bucket.get("object", 10), text("old"));
  assert.equal(disk.usedBytes, 3);
});

test("range reads share an open file briefly, and never after a change that this process has seen", async (t) => {
  const [files, clock] = [new NodeFileSystem(), new TestClock()];
  const deps = { files, clock, random: new SeededRandom(2), lockDirectory: lockDataDirectory };
  const [ours, theirs] = [
    new FileBucket(join(folder, "kept"), { ...deps, keptOpenMs: 100 }),
    open("kept"),
  ];
  let openCount = 0;
  const openFile = files.open.bind(files);
  const opens = t.mock.method(files, "open", async (path: string, mode: "read" | "write") => {
    const file = await openFile(path, mode);
    const close = file.close.bind(file);
    openCount++;
    return Object.assign(file, {
      close: () =>
        close().then(() => {
          openCount--;
        }),
    });
  });
  const block = `t/${"0".repeat(26)}`;
  const [key, meta] = [`${block}/chunks/000001`, `${block}/meta.json`];
  const read = async () => (await ours.getRange(key, 0, 1))?.join();
  assert.equal(await read(), undefined);
  await theirs.put(meta, text("{}"));
  await theirs.put(key, Uint8Array.of(1));
  assert.deepEqual([await read(), await read(), opens.mock.callCount()], ["1", "1", 2]);
  await theirs.put(key, Uint8Array.of(2));
  await clock.advance(100);
  assert.equal(await read(), "2");
  await theirs.put(key, Uint8Array.of(3));
  await ours.get(meta, 10);
  assert.equal(await read(), "3");
  await ours.put(key, Uint8Array.of(4));
  assert.equal(await read(), "4");
  await theirs.delete(key);
  await clock.advance(100);
  assert.equal(await read(), undefined);
  await theirs.put(key, Uint8Array.of(5));
  assert.equal(await read(), "5");
  await ours.delete(key);
  assert.equal(await read(), undefined);
  await ours.close();
  assert.equal(openCount, 0);
});
