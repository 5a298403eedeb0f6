import assert from "node:assert/strict";
import { mkdir, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { isAbsolute, join } from "node:path";
import { after, test } from "node:test";
import { loadConfig } from "../../src/config/load.ts";
import { linksIn, realPath } from "../../src/sys/real-path.ts";

const root = await mkdtemp(join(tmpdir(), "muninn-directories-"));
after(() => rm(root, { recursive: true }));
await mkdir(`${root}/store/deep`, { recursive: true });
await symlink("store", `${root}/link`);
await symlink(`${root}/store/deep`, `${root}/deep-link`);
await symlink("later/heads", `${root}/dangling`);
await symlink("loop", `${root}/loop`);
for (const [name, target] of [
  ["to-store", "store/a"],
  ["to-disk", "disk/a"],
  ["to-same-disk", "disk/a"],
]) {
  await mkdir(`${root}/${name}`);
  await symlink(`${root}/${target}`, `${root}/${name}/a`);
}

const TSDB = "-blocks-storage.tsdb.dir";
const BUCKET = "-blocks-storage.filesystem.dir";
const WAL = "-ingester.wal.dir";
const SYNC = "-blocks-storage.bucket-store.sync-dir";
const COMPACTOR = "-compactor.data-dir";

/** With `root` as the working directory, and "@" for its path. */
async function errorsOf(flags: string): Promise<readonly string[]> {
  const loaded = await loadConfig({
    argv: flags.split(" ").map((flag) => flag.replace("@", root)),
    readFile: async () => "",
    env: {},
    realPath: (path) => realPath(isAbsolute(path) ? path : `${root}/${path}`),
    linksIn: (path) => linksIn(isAbsolute(path) ? path : `${root}/${path}`),
  });
  return "errors" in loaded ? loaded.errors : [];
}

for (const flags of [
  `${TSDB}=./store ${BUCKET}=@/store/bucket`,
  `${TSDB}=@/store/ ${BUCKET}=store//new/bucket/`,
  `${TSDB}=./store ${BUCKET}=@/store`,
  `${TSDB}=@/other/../store ${WAL}=./store/wal`,
  `${TSDB}=@/link ${BUCKET}=@/store/bucket`,
  `${TSDB}=@/store ${BUCKET}=@/deep-link/../bucket`,
  `${TSDB}=@/store ${BUCKET}=@/new/../link/bucket`,
  `${TSDB}=@/dangling ${BUCKET}=@/later/heads/bucket`,
  `${TSDB}=./store/heads ${BUCKET}=@/store`,
  `${TSDB}=./store/a/heads ${BUCKET}=@/store -blocks-storage.storage-prefix=a`,
  `${TSDB}=@/to-store ${BUCKET}=@/store`,
  `${TSDB}=@/store ${BUCKET}=@/to-store`,
  `${TSDB}=@/to-disk ${BUCKET}=@/to-same-disk`,
  `${WAL}=./store/wal ${BUCKET}=@/link`,
  `${SYNC}=@/link ${BUCKET}=@/store`,
  `${SYNC}=@/store ${TSDB}=@/store`,
  `${COMPACTOR}=@/link ${BUCKET}=@/store/compaction-jobs/bucket`,
  `${COMPACTOR}=@/store ${WAL}=@/store/block-uploads`,
  `-target=sidecar -sidecar.tsdb-path=./store/prometheus ${BUCKET}=@/store`,
]) {
  test(`refused: ${flags}`, async () => {
    const errors = await errorsOf(flags);
    assert.equal(errors.length, 1, errors.join("\n"));
    assert.match(errors[0] ?? "", / overlaps with \S+ \(.*\): (?:both are|.* is inside) /);
  });
}

for (const flags of [
  `${TSDB}=./store ${BUCKET}=@/store2`,
  `${TSDB}=@/loop`,
  `${TSDB}=@/to-disk ${BUCKET}=@/to-store`,
  `${TSDB}=./store/heads ${BUCKET}=@/store -blocks-storage.storage-prefix=a`,
  `${TSDB}=./store ${BUCKET}=@/store/bucket -target=querier`,
  `${WAL}=./store ${BUCKET}=@/store/bucket`,
  `${COMPACTOR}=@/data ${SYNC}=@/data`,
  `${COMPACTOR}=@/store ${TSDB}=@/store ${SYNC}=@/store/sync`,
  `${COMPACTOR}=@/store/work ${BUCKET}=@/store`,
]) {
  test(`harmless: ${flags}`, async () => assert.deepEqual(await errorsOf(flags), []));
}
