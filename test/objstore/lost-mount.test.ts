import assert from "node:assert/strict";
import {
  cp,
  mkdir,
  mkdtemp,
  readdir,
  rename,
  rm,
  symlink,
  utimes,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { memorySource } from "../../src/base/byte-source.ts";
import { MountRecord } from "../../src/base/mount-record.ts";
import { MountWatch } from "../../src/base/mount-watch.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import { RuleParser } from "../../src/ruler/rules/parse-thread.ts";
import { LocalRules } from "../../src/ruler/store/local-rules.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { keysOf, text } from "./conformance.ts";

const folder = await mkdtemp(join(tmpdir(), "muninn-mount-"));
after(() => rm(folder, { recursive: true, force: true }));
const files = new NodeFileSystem();

function bucketAt(root: string, seed: number, mount = new MountWatch(files, root)): FileBucket {
  return new FileBucket(root, {
    files,
    random: new SeededRandom(seed),
    clock: new SystemClock(),
    lockDirectory: lockDataDirectory,
    mount,
  });
}

async function opened() {
  const root = join(await mkdtemp(join(folder, "case-")), "bucket");
  const bucket = bucketAt(root, 1);
  assert.deepEqual(await keysOf(bucket, ""), []);
  await bucket.put("t/a", text("a"));
  assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
  return { root, bucket };
}

for (const state of ["missing", "an empty mount point", "another process's new bucket"])
  test(`a bucket whose directory is ${state} is unavailable until it is back`, async () => {
    const { root, bucket } = await opened();
    await rename(root, `${root}.away`);
    if (state !== "missing") await mkdir(root);
    if (state.startsWith("another")) await bucketAt(root, 2).put("t/c", text("c"));
    const names = () => readdir(root, { recursive: true }).catch(() => []);
    const before = await names();
    const error = { code: "object-storage-unavailable", message: /mount or restore it/ };
    await assert.rejects(keysOf(bucket, "t/"), error);
    await assert.rejects(bucket.get("t/a", 10), error);
    await assert.rejects(bucket.put("t/b", text("b")), error);
    await assert.rejects(bucket.putIf("t/b", text("b"), undefined), error);
    await assert.rejects(bucket.delete("t/a"), error);
    assert.deepEqual(await names(), before);
    await rm(root, { recursive: true, force: true });
    // Mounted again, it may have another device number.
    await cp(`${root}.away`, root, { recursive: true });
    assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
  });

test("an empty volume with the inode of the last one is not the bucket", async () => {
  const { root, bucket } = await opened();
  for (const name of await readdir(root)) await rm(join(root, name), { recursive: true });
  await utimes(root, 1, 1);
  await assert.rejects(keysOf(bucket, ""), /one without its files/);
});

/** The data directory does not exist yet, as for a querier. */
async function onVolume(isMounted = true, prefix = "") {
  const base = await mkdtemp(join(folder, "case-"));
  const [data, root] = [join(base, "data"), `${base}.bucket`];
  const volumes = new NodeFileSystem();
  const volume = { isMounted, nested: [] as string[] };
  volumes.mountPointsOf = async (path) =>
    path === data
      ? [folder]
      : [
          volume.isMounted ? root : folder,
          ...volume.nested.filter((one) => `${one}/`.startsWith(`${path}/`)),
        ];
  const record = new MountRecord(
    root,
    data,
    { files: volumes, logger: new MemoryLogger() },
    prefix,
  );
  const start = (seed: number) => bucketAt(root, seed, new MountWatch(files, root, { record }));
  return { root, data, volume, record, start };
}

/** After a run that wrote to the bucket, whose directory has then gone. */
async function restarted(isOwnVolume: boolean) {
  const { root, volume, start } = await onVolume(isOwnVolume);
  await start(1).put("t/a", text("a"));
  await rename(root, `${root}.away`);
  return { root, volume, bucket: start(2) };
}

test("a volume below the bucket's directory is missed too, at once and at a start", async () => {
  const { root, volume, start } = await onVolume(false);
  volume.nested = [join(root, "t")];
  const running = start(1);
  await running.put("t/a", text("a"));
  assert.deepEqual(await keysOf(running, ""), ["t/a"]);
  volume.nested = [];
  for (const bucket of [running, running, start(2)])
    await assert.rejects(bucket.put("t/b", text("b")), /no longer mounted at .*\/t:/);
  volume.nested = [join(root, "t")];
  assert.deepEqual(await keysOf(running, ""), ["t/a"]);
});

test("a volume that is mounted below it later is recorded, and missed if it comes back empty", async () => {
  const { root, volume, start } = await onVolume(false);
  const running = start(1);
  await running.put("t/a", text("a"));
  await keysOf(running, "");
  volume.nested = [join(root, "t")];
  await running.put("t/a", text("b"));
  await running.delete("t/a");
  assert.deepEqual(await keysOf(start(2), ""), []);
  await rm(join(root, "t"), { recursive: true });
  await mkdir(join(root, "t"));
  await assert.rejects(keysOf(start(3), ""), /no longer mounted/);
});

test("a write fails if the volume goes while it is in flight", async () => {
  const { volume, start } = await onVolume();
  const bucket = start(1);
  await bucket.put("t/a", text("a"));
  const source = memorySource("b", text("b"));
  const read: typeof source.read = (...call) => {
    volume.isMounted = false;
    return source.read(...call);
  };
  await assert.rejects(bucket.put("t/b", { ...source, read }), /no longer mounted/);
});

test("a reader notices a new volume, and its loss even if it cannot write the record", async () => {
  const { root, data, volume, start } = await onVolume(false);
  await writeFile(data, "not a directory");
  await bucketAt(root, 1).put("t/a", text("a"));
  const reader = start(2);
  await keysOf(reader, "");
  volume.nested = [join(root, "t")];
  await keysOf(reader, "");
  volume.nested = [];
  await assert.rejects(keysOf(reader, ""), /no longer mounted.* restart/);
});

test("a volume outside the storage prefix is not the bucket's", async () => {
  const { root, volume, start } = await onVolume(false, "p");
  for (const key of ["p/a", "private/a"]) await bucketAt(root, 1).put(key, text("a"));
  volume.nested = [join(root, "p"), join(root, "private")];
  await start(2).delete("p/a");
  assert.deepEqual(await readdir(join(root, "private")), ["a"]);
  volume.nested.pop();
  assert.deepEqual(await keysOf(start(3), "p/"), []);
  volume.nested.pop();
  await assert.rejects(keysOf(start(4), "p/"), /no longer mounted/);
});

test("an adopted directory is still the bucket after its last object is deleted", async () => {
  const { root, start } = await onVolume();
  await mkdir(join(root, "t"), { recursive: true });
  await writeFile(join(root, "t/a"), "a");
  await start(1).delete("t/a");
  assert.deepEqual(await keysOf(start(2), ""), []);
});

test("rule files may be removed or moved between two runs, but not unmounted", async () => {
  const { root, volume, record } = await onVolume();
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const start = () => new LocalRules(root, files, limits, new RuleParser(), { record }).loadAll();
  await mkdir(join(root, "t"), { recursive: true });
  await start();
  await rm(join(root, "t"), { recursive: true });
  assert.equal((await start()).size, 0);
  volume.isMounted = false;
  await assert.rejects(start(), /no longer mounted/);
  await mkdir(join(root, "t"));
  assert.equal((await start()).size, 0);
});

test("a start before the bucket is mounted reads and writes nothing until it is", async () => {
  const { root, bucket } = await restarted(true);
  await assert.rejects(keysOf(bucket, ""), /is missing/);
  await mkdir(root);
  const error = { code: "object-storage-unavailable" };
  await assert.rejects(bucket.get("t/a", 10), error);
  await assert.rejects(bucket.put("t/b", text("b")), error);
  await assert.rejects(bucket.putIf("t/b", text("b"), undefined), error);
  assert.deepEqual(await readdir(root), []);
  await rename(`${root}.away`, root);
  assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
});

test("an old copy under the mount point is not the bucket", async () => {
  const { root, volume, bucket } = await restarted(true);
  volume.isMounted = false;
  await cp(`${root}.away`, root, { recursive: true });
  const error = /no longer mounted at .*\.bucket:/;
  await assert.rejects(keysOf(bucket, ""), error);
  await assert.rejects(bucket.get("t/a", 10), error);
  await assert.rejects(bucket.put("t/b", text("b")), error);
  await assert.rejects(bucket.delete("t/a"), error);
  volume.isMounted = true;
  assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
});

test("deleting the file that the error names begins an empty bucket", async () => {
  const { bucket } = await restarted(true);
  const message = String(await keysOf(bucket, "").catch((error) => error));
  await rm(/delete (\S+\/~mounted-[0-9a-f]{16}) if/.exec(message)?.[1] ?? assert.fail(message));
  assert.deepEqual(await keysOf(bucket, ""), []);
});

test("a bucket on the volume of the data directory may be removed between two runs", async () => {
  assert.deepEqual(await keysOf((await restarted(false)).bucket, ""), []);
});

test("a bucket whose last object was deleted is empty", async () => {
  const { bucket } = await opened();
  await bucket.delete("t/a");
  assert.deepEqual(await keysOf(bucket, ""), []);
});

test("rule files outlast their volume, and misplaced ones are logged once [slow]", async () => {
  const root = join(await mkdtemp(join(folder, "case-")), "rules");
  for (const path of ["t/sub", "my team"]) await mkdir(join(root, path), { recursive: true });
  for (const path of ["t/a", "top.yml"])
    await writeFile(join(root, path), "groups: [{name: g, rules: [{record: r, expr: up}]}]");
  const [logger, parser] = [new MemoryLogger(), new RuleParser()];
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const rules = new LocalRules(root, files, limits, parser, { logger });
  await assert.rejects(rules.load("t"), /not been listed/);
  for (let poll = 0; poll < 3; poll++) await rules.loadAll();
  assert.deepEqual(
    logger.lines.map(({ fields }) => String(fields["path"]).slice(root.length + 1)).sort(),
    ["my team", "t/sub", "top.yml"],
  );
  const polled = async (): Promise<number[]> => {
    for (let poll = 0; poll < 3; poll++) await rules.loadAll();
    const { groups, problems } = await rules.load("t");
    return [groups.length, problems.length];
  };
  for (const [path, replace] of [
    ["t", (at) => mkdir(at)],
    ["t", (at) => symlink("nowhere", at)],
    ["t/a", (at) => symlink("nowhere", at)],
  ] as [string, (at: string) => Promise<unknown>][]) {
    await rename(join(root, path), `${root}.part`);
    await replace(join(root, path));
    assert.deepEqual(await polled(), [1, 1]);
    await rm(join(root, path), { recursive: true });
    await rename(`${root}.part`, join(root, path));
    assert.deepEqual(await polled(), [1, 0]);
  }
  await rename(root, `${root}.away`);
  await mkdir(root);
  await writeFile(join(root, ".gitkeep"), "");
  await assert.rejects(polled(), /one without its files/);
  assert.equal((await rules.load("t")).groups.length, 1);
  await rm(root, { recursive: true });
  await rename(`${root}.away`, root);
  await rm(join(root, "t"), { recursive: true });
  assert.deepEqual(await polled(), [0, 0]);
  await parser.close();
});
