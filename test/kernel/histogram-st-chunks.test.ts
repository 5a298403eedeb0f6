import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeHistogramChunk } from "../../src/kernel/host/histogram-chunks.ts";
import { SampleCodec } from "../../src/tsdb/block/sample-codec.ts";
import { histogramStFixtures } from "../testkit/histogram-fixtures.ts";

test("histogram chunks with start times have the samples and hints of those without", () => {
  const codec = new SampleCodec();
  const encodedAgain = (encoding: number, data: Uint8Array) => {
    const all = { minTimeMs: -Infinity, maxTimeMs: Infinity, offset: 0, length: data.length };
    return codec.encode(codec.decode([{ ...all, encoding, data }]));
  };
  for (const { name, encoding, count, bytes, plain } of histogramStFixtures()) {
    const found = decodeHistogramChunk(encoding, bytes);
    const expected = decodeHistogramChunk(encoding - 3, plain);
    assert.equal(found.timestampsMs.length, count, name);
    assert.deepEqual(found, expected, name);
    assert.deepEqual(encodedAgain(encoding, bytes), encodedAgain(encoding - 3, plain), name);
    assert.throws(() => decodeHistogramChunk(encoding, bytes.subarray(0, -2)), /malformed/, name);
  }
});
