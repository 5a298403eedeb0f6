/** The syntax that PromQL has gained since Prometheus 3.5. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { astJson } from "../../src/promql/syntax/ast-json.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { printLine, printPretty } from "../../src/promql/syntax/printer.ts";
import { NEWER } from "./generator/newer-grammar.ts";

const parse = (query: string) => parseExpr(query, { experimentalFunctions: ["all"] });

test("the new words remain names of metrics and labels", () => {
  const words = "fill fill_left fill_right anchored smoothed step range min_of max_of start end";
  for (const word of words.split(" ")) {
    for (const query of [
      `${word} + ${word}`,
      `a / on (${word}) group_left () ${word}{${word}="1"} offset 1m`,
      `sum by (${word}) (rate(${word}[5m]))`,
    ]) {
      assert.equal(printLine(parseExpr(query)), query);
    }
    assert.equal(parseExpr(`a * on (b) group_left ${word}`).kind, "binary");
  }
});

test("formatting", () => {
  for (const [query, wanted = query] of [
    ["a</1>/b", "a </ 1 >/ b"],
    ["a[5m] offset 1m @ 5 ANCHORED", "a[5m] anchored @ 5.000 offset 1m"],
    ["a offset 1m smoothed @ end()", "a @ end() smoothed offset 1m"],
    ["a smoothed [5m]", "a[5m] smoothed"],
    ["a + fill(-1e21) b", "a + fill (-1e+21) b"],
    ["a > bool fill_right(1m) fill_left(NaN) b", "a > bool fill_left (NaN) fill_right (60) b"],
    ["a * on(x) group_left fill(0) (b)", "a * on (x) group_left () fill (0) (b)"],
    ["a[STEP()*2:min_of(range(),1m)]", "a[step() * 2:min_of(range(), 1m)]"],
    ["a[(-2) ^ 2]"],
    ["a offset step() * 2"],
    ["a offset -min_of(step(), 1s) + 1"],
    ["a offset -(step() - 5) + 1"],
    ["a offset -(1m * 2) @ 5 + 1", "(a @ 5.000 offset -(1m * 2)) + 1"],
    ["a offset -(1m) * 2", "a offset -1m * 2"],
    ["a offset NaN"],
    ["a offset (1m * 2) @ 5 + 1", "(a @ 5.000 offset (1m * 2)) + 1"],
  ] as const) {
    assert.equal(printLine(parse(query)), wanted, query);
  }
});

test("a formatted query has the same tree", async () => {
  await fc.assert(
    fc.property(NEWER.vector, (query) => {
      assert.deepEqual(astJson(parse(printPretty(parse(query)))), astJson(parse(query)));
    }),
  );
});

test("errors", () => {
  for (const [query, message] of [
    ["a[5m] anchored smoothed", "anchored and smoothed modifiers cannot be used together"],
    ["a[5m:] anchored", "anchored modifier is not supported for subqueries"],
    ["sum(a) smoothed", "smoothed modifier not implemented"],
    ["a + fill(0) 1", "filling in missing series only allowed between instant vectors"],
    ["a or fill(0) b", "filling in missing series not allowed for set operators"],
    ["a + fill(b) c", 'unexpected identifier "b" in fill modifier'],
    ["a + fill(0) fill_left(1) b", "unexpected <fill_left>"],
    ["a </ bool 1", "bool modifier can only be used on comparison operators"],
    ["1 >/ 2", 'operator ">/" not allowed for Scalar operations'],
    ["a[step]", 'unexpected "]"'],
    ["a[min_of(1m)]", 'unexpected ")"'],
    ["a offset step() [5m]", "no offset modifiers allowed before range"],
    ["a[(-1) ^ 0.5]", "duration is NaN or infinite"],
    [`histogram_quantiles(a, "q"${", 1".repeat(11)})`, "expected at most 12 argument(s)"],
  ] as const) {
    const isExpected = (error: Error): boolean => error.message.includes(message);
    assert.throws(() => parse(query), isExpected, query);
  }
});

test("the tree as JSON", () => {
  const step = { lhs: null, op: "step", rhs: null, type: "durationExpr", wrapped: false };
  const two = { duration: false, type: "numberLiteral", val: "2" };
  assert.partialDeepStrictEqual(astJson(parse("a[step() * 2] smoothed offset step()")), {
    anchored: false,
    smoothed: true,
    offset: 0,
    offsetExpr: step,
    range: 0,
    rangeExpr: { lhs: step, op: "*", rhs: two, type: "durationExpr", wrapped: false },
  });
  assert.partialDeepStrictEqual(astJson(parse("a + fill_right(2) b")), {
    matching: { fillValues: { lhs: null, rhs: 2 } },
  });
});
