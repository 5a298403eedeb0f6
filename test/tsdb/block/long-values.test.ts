import assert from "node:assert/strict";
import { test } from "node:test";
import { finish, type RequestBudget } from "../../../src/base/work.ts";
import { blockOf } from "./fixtures.ts";

const columns = { timestampsMs: BigInt64Array.of(1000n), values: Float64Array.of(1) };

/** What a pattern that matches nothing reserves in a block with 96 values of this length. */
async function reservedBytes(valueBytes: number): Promise<number> {
  const block = await blockOf(
    Array.from({ length: 96 }, (_, i) => ({
      labels: { text: `${100 + i}`.padEnd(valueBytes, "x") },
      chunks: [{ columns }],
    })),
  );
  let sum = 0;
  const budget: RequestBudget = {
    run: async (work) => finish(work),
    reserve: (bytes) => void (sum += bytes),
  };
  const matcherSets = [[{ type: "=~", name: "text", value: ".*y" } as const]];
  const request = { matcherSets, minTimeMs: 0, maxTimeMs: 10_000, limit: 0, budget };
  assert.deepEqual(await block.labelNames(request), []);
  return sum;
}

test("a pattern reserves the memory for one group of long values, and none for shorter ones", async () => {
  const groupBytes = 32 * 30_000;
  const bytes = await reservedBytes(30_000);
  assert.ok(bytes >= 2 * groupBytes && bytes < 4 * groupBytes, String(bytes));
  assert.ok((await reservedBytes(4000)) < 10_000);
});
