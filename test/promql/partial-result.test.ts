import assert from "node:assert/strict";
import test from "node:test";
import { newGroup } from "../../src/promql/engine/group.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import {
  decodePartialResult,
  encodePartialResult,
} from "../../src/promql/partial/partial-result.ts";
import { shardableParts } from "../../src/promql/plan/shardable.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";

const table = new LabelTable();

function groups(count: number, value: string) {
  const group = newGroup("sum", 1, { labels: table.of([{ name: "id", value }]), dropName: false });
  return Array.from({ length: count }, () => group);
}

test("a shard can have more rows than a call can have arguments [slow]", () => {
  const parts = shardableParts(parseExpr("sum by (id) (m)"), { startMs: 0, stepMs: 0, count: 1 });
  assert.equal(
    decodePartialResult(table, encodePartialResult(table, [groups(50_000, "a")]), parts)[0]?.length,
    50_000,
  );
});

test("a shard whose labels would not fit in a string asks for the whole query", () => {
  assert.equal(encodePartialResult(table, [groups(600, "a".repeat(2 ** 20))]).length, 0);
});
