import assert from "node:assert/strict";
import { test } from "node:test";
import { judge, type Round, type Verdict } from "../../src/cluster/acquaintance.ts";

const ROUND: Round = {
  passedMs: 0,
  isTold: false,
  joined: 2,
  failures: 0,
  missing: 0,
  isIngester: true,
};

const CASES: readonly [string, Partial<Round>, Verdict][] = [
  ["somebody who knows the cluster has told all", { isTold: true, failures: 5 }, "known"],
  ["there is nobody else", { joined: 0 }, "new-cluster"],
  ["all are new, and somebody else may come yet", { passedMs: 1_999 }, "asks-again"],
  ["all are new", { passedMs: 2_000 }, "new-cluster"],
  ["one of the list does not answer", { passedMs: 9_999, failures: 1 }, "asks-again"],
  ["one of the list does not answer for long", { passedMs: 10_000, failures: 1 }, "first-member"],
  [
    "one that has no samples finds nobody for long",
    { passedMs: 10_000, failures: 1, isIngester: false },
    "gives-up",
  ],
  ["nobody else is in the list, but was in the ring", { joined: 0, missing: 1 }, "asks-again"],
  ["an ingester with data is missing", { passedMs: 29_999, missing: 1 }, "asks-again"],
  ["an ingester with data is missing for long", { passedMs: 30_000, missing: 1 }, "gives-up"],
];

for (const [what, changes, verdict] of CASES) {
  test(`${what}: ${verdict}`, () => {
    assert.equal(judge({ ...ROUND, ...changes }), verdict);
  });
}
