import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { DropRecord } from "../../src/ingester/drop-record.ts";
import { BucketHistory } from "../../src/replication/bucket-history.ts";
import { NO_ID } from "../../src/replication/bucket-identity.ts";
import type { EarlierBucket } from "../../src/replication/state.ts";
import { bucketKeyOf, readRecords } from "../../src/replication/writer-record.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

const [A, B, C] = ["a".repeat(16), "b".repeat(16), "c".repeat(16)];
const NOW_MS = 1_700_000_000_000;
const FILE = "/tsdb/~buckets";

/** One run of an ingester. Returns what its queries warn of. */
async function run(
  files: MemoryFileSystem,
  id: string,
  {
    bucket = new MemoryBucket(),
    expires = false,
    isSingleProcess = true,
    isDefaultDirectory = false,
    hasDefaultBlocks = true,
  } = {},
): Promise<EarlierBucket | undefined> {
  const { signal } = new AbortController();
  await files.makeDirectory("/tsdb");
  const deps = { files, logger: SILENT, clock: new TestClock(NOW_MS), tsdbDirectory: "/tsdb" };
  const history = new BucketHistory({
    ...deps,
    isSingleProcess,
    isDefaultDirectory,
    hasDefaultBlocks: async () => hasDefaultBlocks,
    identity: { watchId: (listener) => listener(id), isUnanimous: () => false },
  });
  await history.load();
  await history.start(() => {});
  const { ofBuckets } = await readRecords(bucket, signal);
  const earlier = await history.check(ofBuckets);
  await history.record(bucket, ofBuckets, signal);
  if (expires)
    await new DropRecord("/tsdb", { ...deps, beforeExpiry: () => history.noteRemoval() }).note(1);
  return earlier;
}

for (const [what, ids, options, expected] of [
  ["an upgrade", [A], {}, undefined],
  ["the first upload", [NO_ID, A], {}, undefined],
  ["an exchange", [A, B], {}, A],
  ["two empty buckets in a row", [A, NO_ID, NO_ID], {}, A],
  ["a return with all blocks", [A, NO_ID, B, C, A], {}, undefined],
  ["a return without an upload", [A, NO_ID, A], { expires: true }, undefined],
  ["a return after blocks have expired", [A, NO_ID, B, A], { expires: true }, B],
  ["a return to the second bucket", [A, B, C, B], {}, A],
  ["a new member's correction", [NO_ID, B, A], { isSingleProcess: false }, undefined],
  ["a late correction", [NO_ID, B, A], { isSingleProcess: false, expires: true }, B],
  ["a new member's emptied bucket", [NO_ID, A, NO_ID], { isSingleProcess: false }, A],
  ["an emptied default directory", [A, NO_ID], { isDefaultDirectory: true }, A],
] as const) {
  test(`${what} gives ${expected ? "a" : "no"} warning`, async () => {
    const files = new MemoryFileSystem();
    let earlier: EarlierBucket | undefined;
    for (const id of ids) earlier = await run(files, id, options);
    assert.equal(earlier?.id, expected);
  });
}

test("a move out of the default directory opens no record", async () => {
  const files = new MemoryFileSystem();
  await run(files, A, { isDefaultDirectory: true, expires: true });
  assert.equal(await run(files, NO_ID), undefined);
});

test("one record tells empty disks, and ends the warning until the next exchange", async () => {
  const [files, bucket] = [new MemoryFileSystem(), new MemoryBucket({ nowMs: () => NOW_MS + 1 })];
  for (const id of [A, B]) await run(files, id);
  await run(files, C, { bucket });
  assert.equal((await run(new MemoryFileSystem(), C, { bucket }))?.untilMs, NOW_MS + 1);
  await bucket.put(bucketKeyOf(B), new Uint8Array());
  assert.equal(await run(files, C, { bucket }), undefined);
  await run(files, B, { expires: true });
  for (const disk of [files, files, new MemoryFileSystem()])
    assert.equal((await run(disk, C, { bucket }))?.id, B);
});

test("a full disk does not hide an exchange", async () => {
  const files = new MemoryFileSystem();
  await run(files, A);
  files.failWrites(({ kind }) => (kind === "write" ? { code: "ENOSPC" } : undefined));
  assert.equal((await run(files, B))?.id, A);
});

test("golden bytes of the history, which replace a corrupt file", async () => {
  const files = new MemoryFileSystem();
  await files.makeDirectory("/tsdb");
  await files.writeFileAtomic(FILE, Buffer.from("{"));
  for (const id of [A, B]) await run(files, id);
  const golden = await readFile(new URL("testdata/bucket-history", import.meta.url));
  assert.deepEqual(Buffer.from(await files.readFile(FILE)), golden);
  assert.deepEqual(await run(files, B), { id: A, untilMs: NOW_MS });
});

test("blocks that have left the default directory must be in the next bucket", async () => {
  for (const [id, expected] of [
    [B, undefined],
    [NO_ID, A],
  ] as const) {
    const files = new MemoryFileSystem();
    await run(files, A, { isDefaultDirectory: true });
    assert.equal((await run(files, id, { hasDefaultBlocks: false }))?.id, expected);
  }
});

test("a return to the default directory with all blocks gives no warning", async () => {
  const files = new MemoryFileSystem();
  await run(files, A, { isDefaultDirectory: true });
  for (const id of [NO_ID, B]) await run(files, id);
  assert.equal(await run(files, A, { isDefaultDirectory: true }), undefined);
});
