/** Endpoints with a bucket or a gateway's path in them. A proxy on loopback stands for the server, so that it can have a name. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { S3Options } from "../../src/objstore/s3/options.ts";
import { s3Client } from "./s3-client.ts";

const error = (code: string): string => `<Error><Code>${code}</Code></Error>`;

/** s3.test has the bucket "metrics". metrics.test is a gateway to it below /s3, and away.test a proxy without a backend. */
function answer({ hostname, pathname }: URL): [status: number, body: string] {
  if (hostname === "away.test") return [404, "default backend - 404"];
  const inHost = /^(.+)\.s3\.test$/.exec(hostname)?.[1];
  const path = hostname === "metrics.test" ? pathname.replace(/^\/s3/, "") : pathname;
  const [bucket, key] = `${inHost ?? ""}${path}`.split("/").filter((part) => part !== "");
  if (bucket !== "metrics") return [404, error("NoSuchBucket")];
  if (key !== undefined) return [404, error("NoSuchKey")];
  const contents = "<Contents><Key>a</Key></Contents><IsTruncated>false</IsTruncated>";
  return [200, `<ListBucketResult>${contents}</ListBucketResult>`];
}

async function list(options: Partial<S3Options>): Promise<string[]> {
  await using server = createServer((request, response) => {
    const [status, body] = answer(new URL(request.url ?? ""));
    response.writeHead(status).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const env = { HTTP_PROXY: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const retries = { attemptsMax: 1, delayMinMs: 1, delayMaxMs: 1 };
  const keys = { accessKeyId: "key", secretAccessKey: "secret" };
  const bucket = s3Client({ ...keys, ...options }, { retries, env });
  try {
    return (await Array.fromAsync(bucket.list(""))).map(({ key }) => key);
  } finally {
    await bucket.close();
  }
}

test("a gateway's path, and a host that is named like the bucket, are used as they are [slow]", async () => {
  for (const endpoint of ["s3.test/", "metrics.test", "metrics.test/s3", "metrics.test/s3/"]) {
    assert.deepEqual(await list({ endpoint }), ["a"], endpoint);
  }
});

test("an endpoint that includes the bucket is refused, with the endpoint to write [slow]", async () => {
  const message =
    /blocks_storage\.s3\.endpoint includes the bucket, write only http:\/\/s3\.test\b/;
  for (const options of [
    { endpoint: "s3.test/metrics" },
    { endpoint: "http://s3.test/metrics/" },
    { endpoint: "s3.test/metrics/folder" },
    { endpoint: "s3.test/other" },
    { endpoint: "metrics.s3.test" },
    { endpoint: "metrics.s3.test", bucketLookupType: "virtual-hosted" },
    { endpoint: "s3.test/metrics", bucketLookupType: "virtual-hosted" },
  ] as const) {
    await assert.rejects(list(options), { code: "object-storage-refused", message });
  }
  await assert.rejects(list({ endpoint: "s3.test/metrics", section: "ruler_storage" }), {
    message: /ruler_storage\.s3\.endpoint .* folder metrics\/: .* ruler_storage\.storage_prefix$/,
  });
});

test("a 404 that is not from S3 is an outage, which does not stop a start", async () => {
  await assert.rejects(list({ endpoint: "away.test" }), {
    code: "object-storage-unavailable",
    message: /404.*no S3 service answers at blocks_storage\.s3\.endpoint/s,
  });
});
