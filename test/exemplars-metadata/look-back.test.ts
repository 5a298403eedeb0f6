import assert from "node:assert/strict";
import { test } from "node:test";
import { ringLookBackMs } from "../../src/querier/sources/ingesters/complete-since.ts";
import { withState } from "../../src/replication/state.ts";
import { shuffleShard } from "../../src/ring/shuffle-shard.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";

const HOUR_MS = 3_600_000;

test("a read-only ingester is read for as long as it keeps exemplars", () => {
  const countRead = (retentionHours: number): number => {
    const instances = grow({ count: 4, tokenCount: 4 }).map((one, at) => ({
      ...one,
      metadata: withState({}, { retentionSeconds: retentionHours * 3600 }),
      ...(at === 0 && { readOnly: true, readOnlyUpdatedAtMs: NOW_MS - 15 * HOUR_MS }),
    }));
    const view = viewOf(alive(...instances));
    const lookBack = { nowMs: NOW_MS, lookBackMs: ringLookBackMs(view, 13 * HOUR_MS) };
    return shuffleShard(view, { tenant: "t", size: 0, lookBack }).members.length;
  };
  assert.deepEqual([countRead(13), countRead(48)], [3, 4]);
});
