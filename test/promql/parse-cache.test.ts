import assert from "node:assert/strict";
import { test } from "node:test";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { DEFAULT_PARSE_OPTIONS, parseExpr } from "../../src/promql/syntax/parser.ts";

test("a query is parsed once, however long it is", () => {
  for (const query of ["sum(rate(m[5m]))", `m{pod=~"${"a|".repeat(100_000)}b"}`]) {
    assert.equal(parseExpr(query), parseExpr(query, { ...DEFAULT_PARSE_OPTIONS }));
  }
});

test("a cached tree gives no tenant the syntax of another", () => {
  for (const query of ["limitk(1, m)", "m + fill(0) n"]) {
    parseExpr(query, { experimentalFunctions: ["all"] });
    assert.throws(() => parseExpr(query), { code: "bad-data" });
  }
});

test("planning leaves the shared tree as it was", () => {
  const query = "max_over_time((m @ end() + rate(m[5m] offset 1m))[10m:]) * (1 + 2) or -m";
  const before = structuredClone(parseExpr(query));
  const options = { lookbackMs: 300_000, subqueryStepMs: 60_000, delayedNameRemoval: false };
  planQuery(parseExpr(query), { startMs: 0, endMs: 600_000, stepMs: 60_000, ...options });
  assert.deepEqual(parseExpr(query), before);
});
