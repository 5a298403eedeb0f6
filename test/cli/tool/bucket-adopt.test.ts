/** `muninn tool bucket adopt` on a directory. */
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { SeededRandom } from "../../../src/base/random.ts";
import { changeDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { tenantDeletionMark } from "../../../src/blocks/layout.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import { FileBucket } from "../../../src/objstore/file-bucket.ts";
import { readAdoption } from "../../../src/replication/adoption.ts";
import { keyOf } from "../../../src/replication/disk-record.ts";
import { lockDataDirectory as lockDirectory } from "../../../src/sys/data-dir-lock.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { TestClock } from "../../testkit/test-clock.ts";

const FORMER = "0123456789abcdef";
const [DISK, OTHER_DISK] = ["d00000000000000aa", "d00000000000000bb"];
const DELETION = "01HF7YAT00JRWFFZBHAVGRKE8Q";

async function fixture() {
  const [files, clock] = [new MemoryFileSystem(), new TestClock()];
  // The tool locks the real directory for a conditional write.
  const directory = await mkdtemp(join(tmpdir(), "muninn-adopt-"));
  after(() => rm(directory, { recursive: true }));
  const bucket = new FileBucket(directory, {
    files,
    clock,
    random: new SeededRandom(1),
    lockDirectory,
  });
  for (const id of [DISK, OTHER_DISK, "cluster-7"])
    await bucket.put(keyOf(id), Buffer.from('{"id":"a","until_ms":1}'));
  const run = async (...words: readonly string[]) => {
    const [out, err]: [string[], string[]] = [[], []];
    const code = await tool(
      ["bucket", "adopt", ...words, `-blocks-storage.filesystem.dir=${directory}`],
      {
        clock,
        http: { request: () => Promise.reject(new Error("nobody is asked")) },
        fileSystem: files,
        env: {},
        out: (line) => out.push(line),
        err: (line) => err.push(line),
      },
    );
    return { code, out: out.join("\n"), err: err.join("\n") };
  };
  const sizes = async () => {
    const objects = await Array.fromAsync(bucket.list(""));
    return new Map(objects.map(({ key, attributes }) => [key, attributes?.sizeBytes]));
  };
  return { bucket, run, sizes };
}

test("without flags it gives up missing blocks and forgets no disk", async () => {
  const { bucket, run, sizes } = await fixture();
  const { code, out, err } = await run();
  assert.equal(code, 0, err);
  assert.match(
    out,
    /^Bucket: .*muninn-adopt-.*\nBlocks that it lacks are given up\.\nRunning processes/,
  );
  const { succeeds, count } = (await readAdoption(bucket)) ?? {};
  assert.deepEqual([succeeds, count], [[], 1]);
  assert.equal((await sizes()).get(keyOf(DISK)), 23);
});

test("--from records the former bucket, once", async () => {
  const { bucket, run } = await fixture();
  const { code, out, err } = await run(`--from=${FORMER}`);
  assert.equal(code, 0, err);
  assert.match(
    out,
    new RegExp(`It has no deletions\\.\nDisks that have used the bucket ${FORMER} may`),
  );
  await run(`--from=${FORMER}`);
  assert.deepEqual((await readAdoption(bucket))?.succeeds, [FORMER]);
});

test("--dry-run lists the deletions that would apply, and changes nothing", async () => {
  const { bucket, run, sizes } = await fixture();
  await bucket.put(tenantDeletionMark("going"), Buffer.from("{}"));
  await bucket.put("__mimir_cluster/muninn-deleted-tenants/gone@1700000000000", new Uint8Array(0));
  const times = { minTimeMs: 0, maxTimeMs: 1, requestedAtMs: 1 };
  await changeDeletions(bucket, "t", () => [{ id: DELETION, selectors: ["up"], ...times }]);
  const before = await sizes();
  const { code, out } = await run(`--from=${FORMER}`, "--dry-run");
  assert.equal(code, 0);
  assert.deepEqual(out.split("\n").slice(1), [
    "Its deletions will apply to the ingesters' disks and to rules:",
    "  tenant going: all data and rules",
    `  tenant t: series deletion ${DELETION}: ["up"]`,
    "  tenant gone: all data from before 2023-11-14T22:13:20.000Z",
    "Nothing was changed.",
  ]);
  for (const words of [[], [`--forget-disk=${DISK}`]])
    assert.match((await run(...words, "--dry-run")).out, /Nothing was changed\.$/);
  assert.deepEqual(await sizes(), before);
});

test("--forget-disk empties only those records, and gives up no blocks", async () => {
  const { run, sizes } = await fixture();
  const expected = (await sizes()).set(keyOf(DISK), 0).set(keyOf("cluster-7"), 0);
  const { code, out } = await run(`--forget-disk=${DISK},cluster-7`);
  assert.equal(code, 0);
  assert.match(out, new RegExp(`samples that ${DISK}, cluster-7 had not uploaded\\.\nRunning`));
  assert.deepEqual(await sizes(), expected);
});

test("--forget-disk changes nothing if one disk has no record", async () => {
  const { run, sizes } = await fixture();
  const before = await sizes();
  const { code, err } = await run(`--forget-disk=${DISK},d00000000000000cc`);
  assert.match(err, /no record of a disk d0+cc; nothing was changed/);
  assert.deepEqual([code, await sizes()], [1, before]);
});

for (const [words, message] of [
  [["--from=0123"], /--from: the ID of a bucket has 16 hexadecimal digits/],
  [["--forget-disk="], /--forget-disk: IDs are expected/],
  [["--forget-disk=../t"], /--forget-disk: IDs are expected/],
  [["tenant"], /adopt takes no tenant/],
] as const) {
  test(`adopt ${words.join(" ")} is refused, and changes nothing`, async () => {
    const { run, sizes } = await fixture();
    const before = await sizes();
    await assert.rejects(run(...words), { name: "CommandError", message });
    assert.deepEqual(await sizes(), before);
  });
}

test("a bucket that no server uses is refused, and not created", async () => {
  const { bucket, run, sizes } = await fixture();
  for (const key of (await sizes()).keys()) await bucket.delete(key);
  await assert.rejects(run(), /add the server's storage flags/);
  assert.equal((await sizes()).size, 0);
});
