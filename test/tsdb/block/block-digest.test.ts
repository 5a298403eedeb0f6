import assert from "node:assert/strict";
import { test } from "node:test";
import { BlockDigest, verifyWrittenBlock } from "../../../src/tsdb/block/block-digest.ts";
import { LabelPairs } from "../../../src/tsdb/block/label-pairs.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { murmur3Bytes } from "../../testkit/murmur3.ts";
import { canonicalLabels } from "../../testkit/series-batch.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf } from "./fixtures.ts";

/** Sample counts by the value of the label `job`. */
type Counts = Readonly<Record<string, number>>;

async function verify(written: Counts, source: Counts): Promise<void> {
  const disk = new MemoryFileSystem();
  const fixtures = Object.entries(written).map(([job, length]) => ({
    labels: { __name__: "m", job },
    chunks: cutChunks(columnsOf(Array.from({ length }, (_, i) => [i, i] as const))),
  }));
  await blockOf(fixtures, { disk });
  const digest = new BlockDigest();
  for (const [job, count] of Object.entries(source).reverse()) {
    const id = Buffer.from(murmur3Bytes(Uint8Array.from(canonicalLabels({ __name__: "m", job }))));
    digest.add(
      id.readUInt32LE(0),
      id.readUInt32LE(4),
      id.readUInt32LE(8),
      id.readUInt32LE(12),
      count,
    );
  }
  await verifyWrittenBlock(disk, "block", digest);
}

test("a block's digest is that of the head's series ids and counts, in any order", async () => {
  const counts = { a: 1, b: 300, ["é".repeat(5000)]: 2, c: 7, empty: 0 };
  await assert.doesNotReject(verify(counts, counts));
  await assert.doesNotReject(verify({}, {}));
});

for (const [fault, written] of Object.entries({
  "a wrong label": { a: 3, c: 5 },
  "a lost series": { a: 3 },
  "an extra series": { a: 3, b: 5, c: 1 },
  "a lost sample": { a: 3, b: 4 },
  "counts swapped between series": { a: 5, b: 3 },
})) {
  test(`verification finds ${fault}`, async () => {
    await assert.rejects(verify(written, { a: 3, b: 5 }), {
      code: "block-verification",
      message: /its source has 2 series and 8 samples/,
    });
  });
}

test("verification finds postings that point to the wrong series", async (t) => {
  t.mock.method(LabelPairs.prototype, "postings", function (this: LabelPairs) {
    const [a = 0, b = 0] = [...this.allRefs()][0] ?? [];
    return Uint32Array.of(a, b, b, a);
  });
  await assert.rejects(verify({ a: 3, b: 5 }, { a: 3, b: 5 }), {
    code: "block-verification",
    message: /postings do not agree/,
  });
});
