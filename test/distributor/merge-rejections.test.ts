import assert from "node:assert/strict";
import { test } from "node:test";
import { mergeRejections } from "../../src/replication/push/merge-rejections.ts";

function answer(group: number, count: number) {
  const rejected = {
    reason: "sample-out-of-order",
    count,
    seriesIndex: 0,
    timestampMs: 0,
  } as const;
  return { groups: [group], rejected: count === 0 ? [] : [rejected] };
}

function counted(...answers: ReturnType<typeof answer>[]): number | undefined {
  return mergeRejections(answer(0, 50).rejected, answers)[0]?.count;
}

test("rejections are exact when all replicas answer, and never too few when one is missing", () => {
  const twice = [0, 0, 1, 1].map((group) => answer(group, 50));
  const accepted = [2, 2, 2].map((group) => answer(group, 0));
  assert.equal(counted(...twice, answer(0, 50), answer(1, 50), ...accepted), 100);
  assert.equal(counted(...twice, ...accepted), 100);
});
