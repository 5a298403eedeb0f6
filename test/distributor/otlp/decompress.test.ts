import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { decompress } from "../../../src/distributor/otlp/decompress.ts";
import { storedLz4 } from "../../testkit/lz4.ts";

const SLICE_BYTES = 2 ** 17;

for (const [name, compress] of [
  ["gzip", gzipSync],
  ["zstd", zstdCompressSync],
  ["lz4", storedLz4],
] as const) {
  const run = async (body: Buffer, bytesMax: number) => {
    let pauses = 0;
    const pause = async (): Promise<void> => {
      pauses++;
    };
    const plain = await decompress(body, name, { bytesMax, sliceBytes: SLICE_BYTES, pause });
    return { plain, hasPaused: pauses > 0 };
  };

  test(`${name}: bodies decode up to exactly the limit, and only large ones pause`, async () => {
    // Some end exactly where a buffer of zlib does.
    for (const sizeBytes of [2, 16_384, 32_768, 2 * SLICE_BYTES, 2 * SLICE_BYTES + 1]) {
      const plain = Buffer.alloc(sizeBytes, "abc");
      const hasPaused = sizeBytes > SLICE_BYTES;
      assert.deepEqual(await run(compress(plain), sizeBytes), { plain, hasPaused });
      assert.equal((await run(compress(plain), sizeBytes - 1)).plain, undefined);
    }
  });

  test(`${name}: every frame of a body is decoded, and counts towards the limit`, async () => {
    for (const sizes of [
      [5, 0, 7],
      [16_384, 16_384, 3],
      [2 * SLICE_BYTES, 9],
    ]) {
      const parts = sizes.map((sizeBytes, i) => Buffer.alloc(sizeBytes, `part ${i}`));
      const [body, plain] = [
        Buffer.concat(parts.map((one) => compress(one))),
        Buffer.concat(parts),
      ];
      assert.deepEqual((await run(body, plain.length)).plain, plain);
      assert.equal((await run(body, plain.length - 1)).plain, undefined);
    }
  });

  test(`${name}: a body that is cut, empty or something else is malformed`, async () => {
    const bodies: Buffer[] = [Buffer.alloc(0), Buffer.from("not compressed")];
    for (const sizeBytes of [100, 2 * SLICE_BYTES]) {
      const whole = compress(Buffer.alloc(sizeBytes, "abc"));
      bodies.push(whole.subarray(0, -1), Buffer.concat([whole, whole.subarray(0, -1)]));
    }
    for (const body of bodies) {
      const message = new RegExp(`not valid ${name}`);
      await assert.rejects(run(body, 2 ** 20), { code: "otlp-malformed", message });
    }
  });
}

test("zstd: skippable frames are skipped, and other bytes are refused", async () => {
  const bounds = { bytesMax: 2 ** 20, sliceBytes: SLICE_BYTES, pause: async () => {} };
  const [skippable, frame] = [Buffer.from("502a4d1801000000ff", "hex"), zstdCompressSync("a")];
  const plain = await decompress(Buffer.concat([skippable, frame, skippable]), "zstd", bounds);
  assert.equal(plain?.toString(), "a");
  const trailed = Buffer.concat([frame, Buffer.from("not compressed")]);
  await assert.rejects(decompress(trailed, "zstd", bounds), { code: "otlp-malformed" });
});
