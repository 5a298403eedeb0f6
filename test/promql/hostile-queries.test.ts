/**
 * Queries that were made to hurt are refused by what they are, before the main thread has worked on them: text and tree, regular
 * expressions, subqueries, label values. e2e/hostile-queries.e2e.ts asks them over HTTP.
 */
import assert from "node:assert/strict";
import test from "node:test";
import { alternation, HOSTILE_QUERIES, list } from "./hostile-queries.ts";
import { refusal } from "./refusal.ts";

test("what the parser refuses", () => {
  for (const { name, query, refused } of HOSTILE_QUERIES) {
    if (refused?.by === "parser") assert.match(refusal(query) ?? "", refused.text, name);
    else assert.equal(refusal(query), undefined, name);
  }
});

test("large queries of the honest kind are taken [slow]", () => {
  const honest = {
    "8,000 values": `m{instance=~"${alternation(8000, (i) => `host-${i}\\\\.example:9100`)}"}`,
    "1,000 addresses": `m{instance=~"${alternation(1000, (i) => `10.0.${i >> 8}.${i & 255}:9100`)}"}`,
    "300 prefixes": `m{instance=~"${alternation(300, (i) => `rack-${i}-.*`)}"}`,
    "two long lists": `m{a=~"(${alternation(500, String)}):(9100|9101)"}`,
    "1,000 excluded": `m{${list(1000, (i) => `instance!="host-${i}"`)}}`,
    "500 metrics": list(500, (i) => `rate(m${i}{job="a"}[5m])`, " or "),
  };
  for (const [name, query] of Object.entries(honest)) assert.equal(refusal(query), undefined, name);
});
