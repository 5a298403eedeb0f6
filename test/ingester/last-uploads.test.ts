import assert from "node:assert/strict";
import { test } from "node:test";
import { isOwnBucket, readLastUploads } from "../../src/ingester/last-uploads.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

const { signal } = new AbortController();
const ulid = (at: number): string => `01H${String(at).padStart(23, "0")}`;

async function uploadsOf(lists: Record<string, string[]>) {
  const files = new MemoryFileSystem();
  await files.makeDirectory("/tsdb/no-list");
  await files.writeFileAtomic("/tsdb/notes.txt", Buffer.from("text"));
  for (const [tenant, uploaded] of Object.entries(lists)) {
    await files.makeDirectory(`/tsdb/${tenant}`);
    const list = Buffer.from(JSON.stringify({ version: 1, uploaded }));
    await files.writeFileAtomic(`/tsdb/${tenant}/thanos.shipper.json`, list);
  }
  return await readLastUploads("/tsdb", "/wal", { files, logger: SILENT });
}

test("one uploaded block of any tenant shows that the bucket is the disk's own", async () => {
  const uploads = await uploadsOf({ a: [ulid(1), ulid(3)], b: [ulid(2)] });
  const bucket = new MemoryBucket();
  await bucket.put(`a/${ulid(4)}/meta.json`, new Uint8Array());
  assert.equal(await isOwnBucket(bucket, uploads, signal), false);
  await bucket.put(`b/${ulid(2)}/meta.json`, new Uint8Array());
  assert.equal(await isOwnBucket(bucket, uploads, signal), true);
});

test("without uploads, only an empty disk takes a bucket for its own", async () => {
  const [files, bucket] = [new MemoryFileSystem(), new MemoryBucket()];
  const read = () => readLastUploads("/tsdb", "/wal", { files, logger: SILENT });
  assert.equal(await isOwnBucket(bucket, await read(), signal), true);
  await files.makeDirectory("/wal");
  await files.writeFileAtomic("/wal/00000001", new Uint8Array());
  for (const uploads of [await read(), await uploadsOf({ a: [], b: ["../no-ulid"] })])
    assert.equal(await isOwnBucket(bucket, uploads, signal), false);
});

test("only the newest uploads cost a request", async () => {
  const uploads = await uploadsOf({ a: Array.from({ length: 100 }, (_, at) => ulid(at)) });
  assert.deepEqual([uploads.keys.length, uploads.keys[0]], [32, `a/${ulid(99)}/meta.json`]);
});

test("a block that cannot be read matters only if the bucket has none of the others", async (t) => {
  const uploads = await uploadsOf({ a: [ulid(1)], broken: [ulid(2)] });
  const bucket = new MemoryBucket();
  const attributes = bucket.attributes.bind(bucket);
  t.mock.method(bucket, "attributes", (key: string) =>
    key.startsWith("broken/") ? Promise.reject(new Error("a broken link")) : attributes(key),
  );
  await assert.rejects(isOwnBucket(bucket, uploads, signal), /a broken link/);
  await bucket.put(`a/${ulid(1)}/meta.json`, new Uint8Array());
  assert.equal(await isOwnBucket(bucket, uploads, signal), true);
});
