import assert from "node:assert/strict";
import { cp, mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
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

async function opened() {
  const root = join(await mkdtemp(join(folder, "case-")), "bucket");
  const bucket = new FileBucket(root, {
    files,
    random: new SeededRandom(1),
    clock: new SystemClock(),
    lockDirectory: lockDataDirectory,
    mount: new MountWatch(files, root),
  });
  assert.deepEqual(await keysOf(bucket, ""), []);
  await bucket.put("t/a", text("a"));
  assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
  return { root, bucket };
}

for (const hasMountPoint of [false, true])
  test(`a bucket whose directory is ${hasMountPoint ? "an empty mount point" : "missing"} is unavailable until it is back`, async () => {
    const { root, bucket } = await opened();
    await rename(root, `${root}.away`);
    if (hasMountPoint) await mkdir(root);
    const error = { code: "object-storage-unavailable", message: /mount or restore it/ };
    await assert.rejects(keysOf(bucket, "t/"), error);
    await assert.rejects(bucket.get("t/a", 10), error);
    await assert.rejects(bucket.put("t/b", text("b")), error);
    await assert.rejects(bucket.putIf("t/b", text("b"), undefined), error);
    await assert.rejects(bucket.delete("t/a"), error);
    assert.deepEqual(await readdir(root).catch(() => []), []);
    // Mounted again, it may have another device number.
    await cp(`${root}.away`, root, { recursive: true });
    assert.deepEqual(await keysOf(bucket, ""), ["t/a"]);
  });

test("a bucket whose last object was deleted is empty", async () => {
  const { bucket } = await opened();
  await bucket.delete("t/a");
  assert.deepEqual(await keysOf(bucket, ""), []);
});

test("rule files outlast their volume, and misplaced ones are logged once", async () => {
  const root = join(await mkdtemp(join(folder, "case-")), "rules");
  for (const path of ["t/sub", "my team"]) await mkdir(join(root, path), { recursive: true });
  for (const path of ["t/a", "top.yml"])
    await writeFile(join(root, path), "groups: [{name: g, rules: [{record: r, expr: up}]}]");
  await symlink("nowhere", join(root, "t/link"));
  const [logger, parser] = [new MemoryLogger(), new RuleParser()];
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const rules = new LocalRules(root, files, limits, parser, logger);
  for (let poll = 0; poll < 3; poll++) await rules.loadAll();
  assert.deepEqual(
    logger.lines.map(({ fields }) => String(fields["path"]).slice(root.length + 1)).sort(),
    ["my team", "t/link", "t/sub", "top.yml"],
  );
  await rename(root, `${root}.away`);
  await mkdir(root);
  for (let poll = 0; poll < 3; poll++) await assert.rejects(rules.loadAll(), /an empty one/);
  assert.equal((await rules.load("t")).groups.length, 1);
  await parser.close();
});
