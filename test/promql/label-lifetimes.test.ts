/** The memory of a query's labels follows the sets that are in use, not the depth of the query. */
import assert from "node:assert/strict";
import test from "node:test";
import type { SeriesFixture } from "../testkit/series-set.ts";
import { run, textOf } from "./histogram-fixture.ts";

const COUNT = 400;
const PADDING = "x".repeat(400);
const SERIES: SeriesFixture[] = Array.from({ length: COUNT }, (_, i) => ({
  labels: { __name__: "m", i: String(i), job: "a" },
  chunks: [{ columns: { timestampsMs: BigInt64Array.of(0n), values: Float64Array.of(1) } }],
}));

function relabelled(inner: string, level: number): string {
  return `label_replace(${inner}, "v", "$1-${level}${PADDING}", "i", "(.*)")`;
}

function nested(depth: number, wrap: (inner: string) => string): string {
  let query = "m";
  for (let level = 0; level < depth; level++) query = wrap(relabelled(query, level));
  return query;
}

function evaluated(query: string) {
  let peakBytes = 0;
  const reserve = (bytes: number): void => void (peakBytes = Math.max(peakBytes, bytes));
  const limits = { samplesMax: 0, reserve };
  const answer = run({ query, startMs: 0, endMs: 0, stepMs: 0, limits }, SERIES);
  return { answer, peakBytes };
}

const CHAINS: Record<string, (inner: string) => string> = {
  label_replace: (inner) => inner,
  filters: (inner) => `(${inner} > 0 and on (i) m)`,
  joins: (inner) => `(${inner} * on (i) group_left (job) m)`,
  subqueries: (inner) => `last_over_time(${inner}[1m:1m])`,
};

for (const [name, wrap] of Object.entries(CHAINS)) {
  test(`a deep chain of ${name} frees its intermediate label sets [slow]`, () => {
    const { answer, peakBytes } = evaluated(nested(20, wrap));
    assert.equal(textOf(answer), textOf(evaluated(wrap(relabelled("m", 19))).answer));
    assert.ok(peakBytes < 5_000_000, `${peakBytes} bytes`);
  });
}

test("duplicates inside a deep chain are found after their first set was freed", () => {
  const twins = `label_replace(${nested(8, (inner) => inner)}, "w", "$1", "i", "(0|${COUNT - 1})")`;
  const strip = (inner: string, name: string): string =>
    `label_replace(${inner}, "${name}", "same", "w", ".+")`;
  const query = `count(${strip(strip(strip(twins, "v"), "i"), "w")} < 0)`;
  const { answer } = evaluated(query);
  assert.match(answer.ok ? "" : answer.message, /same labelset/);
});
