import assert from "node:assert/strict";
import test from "node:test";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { withReplicas } from "../../src/querier/evaluation.ts";

test("which replica to take is seen from more than its newest sample", () => {
  const plan = planQuery(parseExpr("sum(m)"), {
    startMs: 1_000_000,
    endMs: 1_000_000,
    stepMs: 0,
    lookbackMs: 300_000,
    subqueryStepMs: 60_000,
    delayedNameRemoval: false,
  });
  const [read] = plan.selectors;
  assert.ok(read?.hints.newestOnly === true && read.labelsWanted?.length === 0);
  const all = withReplicas(read);
  assert.equal(all.hints.newestOnly, undefined);
  assert.equal(all.labelsWanted, undefined);
  assert.ok(all.minTimeMs < read.minTimeMs);
});
