import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { memorySource } from "../../../src/base/byte-source.ts";
import { verifyOpenBlock } from "../../../src/compactor/jobs/verify-block.ts";
import { Block } from "../../../src/tsdb/block/block.ts";
import { parseBlockMeta } from "../../../src/tsdb/block/block-meta-json.ts";
import { foreignFiles } from "../../testkit/foreign-block.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { NO_LIMITS } from "./fixtures.ts";

/** Prometheus' index writer made it, for 70 series that all refer to the first chunk of a segment. */
const INDEX = Uint8Array.from(readFileSync(`${import.meta.dirname}/testdata/index-v4`));

function open(index: Uint8Array): Promise<Block> {
  const samples = [
    [1000, 1],
    [2000, 2],
  ] as const;
  const files = foreignFiles({ series: [{ labels: [], chunks: [{ samples }] }] });
  return Block.open({
    meta: parseBlockMeta(files.get("meta.json")!, "meta.json"),
    index: memorySource("index", index),
    segments: [memorySource("chunks/000001", files.get("chunks/000001")!)],
  });
}

test("an index of version 4 is read", async () => {
  const block = await open(INDEX);
  await verifyOpenBlock(block, "block");
  const range = { minTimeMs: 0, maxTimeMs: 3000 };
  assert.deepEqual(
    await block.labelValues("pod", { ...range, matcherSets: [], limit: 0 }),
    Array.from({ length: 70 }, (_, i) => `pod-${String(i).padStart(2, "0")}`),
  );
  const matchers = [
    { name: "pod", type: "=~", value: "pod-.9" },
    { name: "half", type: "=", value: "1" },
  ] as const;
  const found = readSeriesSet(await block.select({ ...range, matchers, limits: NO_LIMITS }));
  assert.deepEqual(
    Object.keys(found)
      .join()
      .match(/pod-\d+/g),
    ["pod-39", "pod-49", "pod-59", "pod-69"],
  );
  assert.deepEqual(Object.values(found)[0], [
    [1000, "1"],
    [2000, "2"],
  ]);
});

test("damage to its postings offset table is found", async () => {
  const { toc } = (await open(INDEX)).header;
  for (let at = toc.postingsOffsets; at < toc.toc; at += 13) {
    await assert.rejects(open(INDEX.with(at, INDEX[at]! ^ 1)), { code: "corruption" });
  }
});
