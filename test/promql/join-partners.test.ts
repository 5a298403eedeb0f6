/** Series on the right of a join that find no partner are not decoded, and nothing else changes. */
import assert from "node:assert/strict";
import test from "node:test";
import runQuery, { type QueryAnswer } from "../../src/promql/engine/worker.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";

const OPTIONS = {
  startMs: 60_000,
  endMs: 120_000,
  stepMs: 60_000,
  lookbackMs: 300_000,
  subqueryStepMs: 60_000,
  delayedNameRemoval: false,
  experimentalFunctions: [],
};
const SAMPLES = 9;

/** `pods` has the `pod` label of each series, by metric. */
function ask(query: string, pods: Record<string, string[]>): QueryAnswer {
  const columns = columnsOf(
    Array.from({ length: SAMPLES }, (_, i) => [i * 15_000, 100 + 15 * i] as const),
  );
  const sets = planQuery(parseExpr(query, OPTIONS), OPTIONS).selectors.map(({ matchers }) => {
    const name = matchers[0]!.value;
    return seriesSet(
      pods[name]!.map((pod, i) => ({
        labels: { __name__: name, i: `${i}`, pod },
        chunks: cutChunks(columns),
      })),
    );
  });
  return runQuery({ ...OPTIONS, query, sets, limits: { samplesMax: 0 } });
}

function resultOf(answer: QueryAnswer): unknown {
  assert.ok(answer.ok);
  return (JSON.parse(Buffer.from(answer.json).toString()) as { result: unknown }).result;
}

const PODS = { l: ["c"], r: ["a", "b", "c", "d"] };

test("only the first series and the partners are decoded", () => {
  for (const [right, first, second] of [
    ["r", "320", "440"],
    ["(rate(r[1m]))", "161", "221"],
  ]) {
    const answer = ask(`l + on (pod) ${right}`, PODS);
    assert.deepEqual(resultOf(answer), [
      {
        metric: { pod: "c" },
        values: [
          [60, first],
          [120, second],
        ],
      },
    ]);
    assert.equal(answer.ok && answer.stats.decodedSamples, 3 * SAMPLES);
  }
});

test("the annotations of the right side stay when nothing matches", () => {
  const answer = ask("l + on (pod) rate(r[1m])", { ...PODS, l: ["z"] });
  assert.match(answer.ok ? answer.infos.join() : "", /might not be a counter.*"r"/);
});

test("duplicates without a partner are still an error", () => {
  const answer = ask("l + on (pod) r", { l: ["a"], r: ["a", "b", "c", "b"] });
  assert.match(answer.ok ? "" : answer.message, /duplicate series for the match group \{pod="b"\}/);
});

test("another use of the same expression sees all of its series", () => {
  const answer = ask("sum(l * on (pod) rate(r[1m])) * 0 + count(rate(r[1m]))", PODS);
  assert.deepEqual(resultOf(answer), [
    {
      metric: {},
      values: [
        [60, "4"],
        [120, "4"],
      ],
    },
  ]);
});
