/** The order of an instant query's series. e2e/peer-clients.e2e.ts compares more of them with Prometheus. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { run, textOf } from "./histogram-fixture.ts";

const VALUES = { x: { a: 2, b: 3, c: 1 }, y: { c: 5, d: 4, e: 6 } };
const STORED = Object.entries(VALUES).flatMap(([name, values]) =>
  Object.entries(values).map(([i, value]) => ({
    labels: { __name__: name, i },
    chunks: mixedChunks([[60_000, value]]),
  })),
);

test("a sorted vector keeps its order, and all else is in label order, whatever storage's", () => {
  for (const [query, wanted] of [
    ["sort_desc(x) * 100", "bac"],
    ["1 / sqrt(topk(3, x))", "bac"],
    ["sort(x) / x", "cab"],
    ["x / sort(x)", "abc"],
    ["x / on (i) group_right sort(x)", "cab"],
    ["sort_desc(x) + fill(0) y", "bacde"],
    ["sort_desc(x) or y", "bacde"],
    ["y or sort_desc(x)", "cdeba"],
    ["x and sort_desc(x)", "abc"],
    ["sum by (i) (sort(x))", "cab"],
    ["limitk(2, sort_desc(x))", "ba"],
    ["sort(sort_desc(x) * 0)", "bac"],
    ["sort(x) + sort(x) + sort_desc(x)", "cab"],
    ["x * scalar(topk(1, y))", "abc"],
    ["last_over_time(sort(x)[1m:1m])", "abc"],
  ] as const) {
    for (const stored of [STORED, STORED.toReversed()]) {
      for (const delayedNameRemoval of [false, true]) {
        const question = { query, startMs: 60_000, endMs: 60_000, stepMs: 0, delayedNameRemoval };
        const order = [...textOf(run(question, stored)).matchAll(/"i":"(.)"/g)].map(([, i]) => i);
        assert.equal(order.join(""), wanted, query);
      }
    }
  }
});
