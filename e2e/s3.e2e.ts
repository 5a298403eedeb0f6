/** Buckets of a real S3 server, Ceph's object gateway: they do what every bucket must do, and a start says what is wrong with one. */
import assert from "node:assert/strict";
import { readdir } from "node:fs/promises";
import { after, before, describe, test } from "node:test";
import { bucketConformance, keysOf, noise, text } from "../test/objstore/conformance.ts";
import { s3Client } from "../test/objstore/s3-client.ts";
import { putBlock } from "../test/testkit/bucket-block.ts";
import { cutChunks } from "../test/testkit/series-set.ts";
import { columnsOf } from "../test/testkit/xor.ts";
import { runTool } from "./harness/cluster-tool.ts";
import { FaultProxy } from "./harness/fault-proxy.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { S3_PROGRAMS, S3Server } from "./harness/s3-server.ts";

/** Three parts, of which the last is small. */
const LARGE_BYTES = (10 << 20) + 1001;

describe("S3", { skip: unlessInstalled(...S3_PROGRAMS) }, () => {
  let server: S3Server;
  before(async () => {
    server = await S3Server.start();
  });
  after(async () => await server[Symbol.asyncDispose]());

  const open = async () => {
    await server.makeBucket("conformance");
    return s3Client(server.client("conformance"));
  };
  bucketConformance("an S3 bucket", open, {
    largeBytes: LARGE_BYTES,
  });

  test("a listing goes on behind the 1,000 entries of a page", async () => {
    await server.makeBucket("pages");
    const bucket = s3Client(server.client("pages"));
    const keys = Array.from({ length: 1010 }, (_, i) => `team/${String(i).padStart(4, "0")}/meta`);
    const waiting = keys.toReversed();
    const worker = async (): Promise<void> => {
      for (let key = waiting.pop(); key !== undefined; key = waiting.pop()) {
        await bucket.put(key, text("x"));
      }
    };
    await Promise.all(Array.from({ length: 20 }, worker));
    assert.deepEqual(await keysOf(bucket, ""), keys);
    const folders = keys.map((key) => key.slice(0, -"meta".length));
    assert.deepEqual(await keysOf(bucket, "team/", { delimiter: "/" }), folders);
    await bucket.close();
  });

  test("bodies may carry an MD5 in place of a CRC32, and name a storage class", async () => {
    await server.makeBucket("md5");
    const bucket = s3Client({
      ...server.client("md5"),
      sendContentMd5: true,
      storageClass: "STANDARD",
    });
    const large = noise(LARGE_BYTES);
    await bucket.put("large", large);
    await bucket.put("small", text("small"));
    assert.deepEqual(await bucket.getRange("large", 0, 10), large.slice(0, 10));
    assert.equal((await bucket.attributes("small"))?.sizeBytes, 5);
    await bucket.close();
  });

  test("a start with a bucket that refuses ends with the reason and the key to look at", async () => {
    await server.makeBucket("exists");
    const redirect = { kind: "answer", status: 301, code: "PermanentRedirect" } as const;
    await using elsewhere = await FaultProxy.start(server.endpoint);
    elsewhere.faultOf = () => redirect;
    for (const [flag, expected] of [
      ["bucket-name=missing", /the bucket does not exist; check blocks_storage\.s3\.bucket_name/],
      [`endpoint=${server.endpoint}/exists`, /endpoint includes the bucket, write only http:/],
      ["access-key-id=XX", /unknown access key; check \S+\.access_key_id/],
      ["secret-access-key=XX", /secret does not match the access key; check \S+\.secret_/],
      [`endpoint=${elsewhere.endpoint}`, /in another region; check blocks_storage\.s3\.region/],
    ] as const) {
      await using folder = await temporaryFolder("s3-start");
      const flags = [...server.flags("exists"), `-blocks-storage.s3.${flag}`];
      await using muninn = await Muninn.launch({ dataDirectory: folder.path, flags });
      const { code } = await pollUntil("muninn to end", 60_000, () => muninn.program.exit);
      assert.equal(code, 1, muninn.program.output);
      assert.match(muninn.program.output, expected);
      assert.deepEqual(await readdir(folder.path), []);
    }
    assert.deepEqual([...(await server.encryptionKeys("exists")).keys()], []);
  });

  test("the bucket tool reads blocks there, and writes lifecycle rules", async () => {
    await server.makeBucket("tool");
    const bucket = s3Client(server.client("tool"));
    const ulid = "01JAZZ0000000000000000000A";
    const chunks = cutChunks(columnsOf(Array.from({ length: 300 }, (_, i) => [i * 1000, i])));
    await putBlock(bucket, { tenant: "team", ulid }, [{ labels: { __name__: "m" }, chunks }]);
    const tool = (...words: readonly string[]) =>
      runTool("bucket", ...words, ...server.flags("tool"));
    assert.match((await tool("ls")).output, /^team +1 /m);
    assert.match((await tool("inspect", "team", ulid)).output, /^samples +300$/m);
    assert.match((await tool("verify", "--deep")).output, /^ok: 1 block of /m);
    const before = await tool("lifecycle");
    assert.equal(before.code, 1);
    assert.match(before.output, /no rule moves old blocks/);
    assert.equal((await tool("lifecycle", "--apply")).code, 0);
    assert.match((await tool("lifecycle")).output, /^ok: /);
  });
});
