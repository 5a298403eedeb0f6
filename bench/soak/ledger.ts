/** What the server has acknowledged, and whether it still has it. */
import assert from "node:assert/strict";
import type { VectorResult } from "../../e2e/harness/query.ts";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import { type Answer, queryPath, type Target } from "./target.ts";

export interface Entry {
  readonly tenant: string;
  /** Matches exactly these samples. */
  readonly selector: string;
  readonly sampleCount: number;
}

const CHECKS_AT_ONCE = 4;

export async function assertStored(target: Target, entry: Entry, timeMs: number): Promise<Answer> {
  const { tenant, selector, sampleCount } = entry;
  const query = `sum(count_over_time(${selector}[1h]))`;
  const path = queryPath("query", { query, time: timeMs / 1000 });
  const answer = await target.call({ tenant, path });
  assert.equal(answer.status, 200, `${tenant}: ${query} got ${answer.status}: ${answer.text}`);
  const { result } = (JSON.parse(answer.text) as { data: VectorResult }).data;
  const found = Number(result[0]?.value[1] ?? 0);
  assert.equal(found, sampleCount, `${tenant}: ${selector} has ${found} of ${sampleCount} samples`);
  return answer;
}

export async function assertAllStored(target: Target, entries: readonly Entry[]): Promise<void> {
  await mapConcurrently(entries, CHECKS_AT_ONCE, (one) => assertStored(target, one, Date.now()));
}
