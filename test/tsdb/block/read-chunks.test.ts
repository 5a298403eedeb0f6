import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { memorySource } from "../../../src/base/byte-source.ts";
import { ByteWriter } from "../../../src/base/byte-writer.ts";
import { CorruptionError } from "../../../src/base/errors.ts";
import { readChunks } from "../../../src/tsdb/block/read-chunks.ts";
import { writeChecksum } from "../../../src/tsdb/block/section-reader.ts";

const XOR = 1;
const NOISE = Uint8Array.from({ length: 80_000 }, (_, at) => (at * 2654435761) >>> 13);

function contentOf(chunk: number, length: number): Uint8Array {
  return NOISE.subarray(chunk, chunk + length);
}

function segmentOf(lengths: readonly number[]) {
  const writer = new ByteWriter();
  const refs = lengths.map((length, chunk) => {
    const ref = writer.length;
    writer.uvarint(length);
    const begin = writer.length;
    writer.byte(XOR);
    writer.append(contentOf(chunk, length));
    writeChecksum(writer, begin);
    return ref;
  });
  const bytes = writer.buffer.slice(0, writer.length);
  const read = (chunks: readonly number[]) =>
    readChunks(
      [memorySource("chunks/000001", bytes)],
      Float64Array.from(chunks, (chunk) => refs[chunk] as number),
    );
  return { bytes, refs, read };
}

test("any choice of chunks is returned whole, with no bytes of the others", async () => {
  const length = fc.oneof(
    { weight: 30, arbitrary: fc.integer({ min: 4, max: 300 }) },
    { weight: 1, arbitrary: fc.integer({ min: 4000, max: 70_000 }) },
  );
  const lengths = fc.array(length, { minLength: 1, maxLength: 600, size: "max" });
  const picks = fc.array(fc.nat(), { maxLength: 900, size: "max" });
  await fc.assert(
    fc.property(lengths, picks, async (given, picked) => {
      const chunks = picked.map((pick) => pick % given.length);
      const { data, chunkByteOffsets, chunkByteLengths } = await segmentOf(given).read(chunks);
      let wantedBytes = 0;
      for (const [i, chunk] of chunks.entries()) {
        const begin = chunkByteOffsets[i] as number;
        const found = data.subarray(begin, begin + (chunkByteLengths[i] as number));
        assert.equal(Buffer.compare(found, contentOf(chunk, given[chunk] as number)), 0);
        wantedBytes += found.length;
      }
      // Between neighbours stay a checksum, a length and an encoding.
      assert.ok(data.length <= wantedBytes + 8 * chunks.length);
    }),
    { numRuns: 15 },
  );
});

test("a large first chunk does not size the memory for all", async () => {
  const lengths = Array.from({ length: 20_000 }, (_, chunk) => (chunk === 0 ? 1000 : 100));
  const { data } = await segmentOf(lengths).read(Array.from({ length: 10_000 }, (_, i) => 2 * i));
  assert.ok(data.buffer.byteLength < 1.5 * data.length, `${data.buffer.byteLength} bytes`);
});

test("damage to any byte of a chunk is an error that names the segment and the chunk", async () => {
  const lengths = [4, 130, 9, 40, 4];
  const { bytes, refs, read } = segmentOf(lengths);
  for (let at = 0; at < bytes.length; at++) {
    const hit = refs.findLastIndex((ref) => ref <= at);
    const ref = refs[hit] as number;
    const mask = 1 << (at % 8);
    bytes[at] = (bytes[at] as number) ^ mask;
    await assert.rejects(read([0, 1, 2, 3, 4]), (error) => {
      assert.ok(error instanceof CorruptionError);
      assert.equal(error.data["file"], "chunks/000001");
      // The offset is that of the end of the chunk's length.
      const distance = Number(error.data["offsetBytes"]) - ref;
      assert.ok(distance >= 1 && distance <= 3, `byte ${at} of chunk ${hit}: ${distance}`);
      return true;
    });
    bytes[at] = (bytes[at] as number) ^ mask;
  }
});
