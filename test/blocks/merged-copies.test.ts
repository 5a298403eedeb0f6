/** The keys of lossless copies in a bucket index of 0.5.0 (docs/internals/formats/bucket-layout.md). */
import assert from "node:assert/strict";
import test from "node:test";
import { gunzipSync, gzipSync } from "node:zlib";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { planBlocks, RAW } from "../../src/querier/sources/blocks/plan-blocks.ts";
import { ulid } from "./bucket-fixture.ts";

const DAY_MS = 86_400_000;
const [EXPIRED, EDITED, KEPT, MERGED, CORRUPT] = [1, 2, 3, 4, 5].map((n) => ulid(n));

const days = (from: number, until: number) => ({
  min_time: from * DAY_MS,
  max_time: until * DAY_MS,
  compaction_level: 2,
});
const block = { uploaded_at: 1, source: "compactor", labels: {} };
const copy = { ...block, resolution_ms: 300_000, lossless: true };

const STORED = {
  version: 2,
  blocks: [
    { block_id: EDITED, ...days(1, 2), ...block, resolution_ms: 0 },
    { block_id: KEPT, ...days(2, 3), ...block, resolution_ms: 0 },
  ],
  block_deletion_marks: [],
  downsampled_blocks: [
    {
      block_id: MERGED,
      ...days(0, 2),
      ...copy,
      members: [
        { ...days(0, 1), copy_of: EXPIRED },
        { ...days(1, 2), copy_of: EDITED, unrelated: [], lacks: [EDITED], keeps_deleted: [EDITED] },
      ],
    },
    { block_id: CORRUPT, ...days(2, 3), ...copy, copy_of: KEPT, no_compact: true },
  ],
  downsampled_deletion_marks: [],
  updated_at: 1,
  written_by: "muninn",
};

test("a stored index with a merged and a corrupt copy is planned from, and written back unchanged", async () => {
  const index = await decodeBucketIndex(gzipSync(JSON.stringify(STORED)), "index");
  const plan = planBlocks(index, { minTimeMs: 0, maxTimeMs: 9 * DAY_MS }, RAW);
  assert.deepEqual(
    plan.blocks.map(({ block, maxTimeMs, isCut }) => [
      block.ulid,
      block.resolutionMs,
      maxTimeMs,
      isCut,
    ]),
    [
      [MERGED, 0, DAY_MS - 1, true],
      [EDITED, 0, 2 * DAY_MS - 1, false],
      [KEPT, 0, 3 * DAY_MS - 1, false],
    ],
  );
  assert.deepEqual(plan.keepingDeleted, new Set());
  assert.deepEqual(JSON.parse(gunzipSync(await encodeBucketIndex(index)).toString()), STORED);
});
