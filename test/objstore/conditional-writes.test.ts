import assert from "node:assert/strict";
import { test } from "node:test";
import * as sdk from "@aws-sdk/client-s3";
import { SeededRandom } from "../../src/base/random.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import { ConditionalWrites } from "../../src/objstore/s3/conditional-writes.ts";
import { S3Failure, type S3Requests } from "../../src/objstore/s3/requests.ts";
import { SILENT } from "../testkit/loggers.ts";

/** A server that keeps conditions and gives each write a new ETag, as with SSE-KMS. The response to write number `lost` times out. */
function serverThatLoses(lost: number) {
  const objects = new Map<string, { etag: string; Metadata: unknown }>();
  const unconditional: string[] = [];
  let writes = 0;
  const timeout = new Error("timeout");
  const send = ({ input }: sdk.PutObjectCommand): unknown => {
    const { Key = "", Body, IfMatch, IfNoneMatch, Metadata } = input;
    const object = objects.get(Key);
    if (Body === undefined) return object;
    if ((IfNoneMatch && object) || (IfMatch && IfMatch !== object?.etag)) {
      throw new S3Failure("precondition", undefined);
    }
    if (!IfNoneMatch && !IfMatch) unconditional.push(Key);
    objects.set(Key, { etag: `"${++writes}"`, Metadata });
    if (writes === lost) throw timeout;
    return {};
  };
  const requests = {
    async send(_doing: string, _signal: unknown, run: (attempt: unknown) => Promise<unknown>) {
      try {
        return await run({ sdk, client: { send }, attempt: 1 });
      } catch (error) {
        if (error !== timeout) throw error;
        return await run({ sdk, client: { send }, attempt: 2 });
      }
    },
  };
  const bucket = {
    attributes: async (key: string) => objects.get(key),
    delete: async (key: string) => objects.delete(key),
  };
  return {
    requests: requests as unknown as S3Requests,
    bucket: bucket as unknown as Bucket,
    unconditional,
  };
}

for (const lost of [1, 2, 3]) {
  test(`writes stay conditional when the response to write ${lost} is lost`, async () => {
    const { requests, bucket, unconditional } = serverThatLoses(lost);
    const writes = new ConditionalWrites(
      "b",
      (Key, Body) => ({ Bucket: "b", Key, Body }),
      requests,
      {
        logger: SILENT,
        random: new SeededRandom(1),
      },
    );
    assert.equal(await writes.put(bucket, "index", Buffer.from("a"), undefined), true);
    assert.equal(await writes.put(bucket, "index", Buffer.from("b"), undefined), false);
    assert.ok(!unconditional.includes("index"));
  });
}
