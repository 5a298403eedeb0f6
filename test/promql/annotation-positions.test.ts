import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { AnnotationPositions } from "../../src/promql/engine/annotation-positions.ts";
import { inputsOf } from "../../src/promql/syntax/ast.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { printLine, printPretty, signedNumber } from "../../src/promql/syntax/printer.ts";
import { position } from "../../src/promql/syntax/syntax-error.ts";
import { GENERATED } from "./generator/grammar.ts";
import { print } from "./generator/query-node.ts";

const ALL = { experimentalFunctions: ["all"] };

function placesOf(query: string): {
  readonly notes: readonly string[];
  readonly places: AnnotationPositions;
} {
  const expr = parseExpr(query, ALL);
  const nodes = [expr];
  for (const node of nodes) {
    nodes.push(...inputsOf(node).filter((input) => signedNumber(input) === undefined));
  }
  return {
    notes: nodes.map(({ from }) => `PromQL info: ä (${position(query, from)})`),
    places: new AnnotationPositions(query, expr),
  };
}

test("what is said about a part is said about it in another text, too [slow]", async () => {
  await fc.assert(
    fc.property(GENERATED.vector, (node) => {
      const text = print(node);
      const pretty = printPretty(parseExpr(text, ALL));
      // `-Inf ^ m` is printed as `-+Inf ^ m`, which has a part more, and what is kept of one is not found by the other.
      fc.pre(printLine(parseExpr(pretty, ALL)) === printLine(parseExpr(text, ALL)));
      const one = placesOf(text);
      // Columns count bytes.
      const other = placesOf(`${pretty} or {"ä"="ö"} or m`.replaceAll("  ", " "));
      const same = placesOf(`${text} or {"ä"="ö"} or m`);
      for (const note of one.notes) {
        const part = one.places.toNode(note);
        assert.ok(part !== undefined && part !== note);
        assert.equal(one.places.toPosition(part), note);
      }
      for (const [i, note] of same.notes.entries()) {
        assert.equal(other.places.toPosition(same.places.toNode(note) ?? ""), other.notes[i]);
      }
    }),
  );
});

test("other notes stay, and no part is invented", () => {
  const { places } = placesOf("sum(m)");
  assert.equal(places.toNode("3 more info annotations omitted"), "3 more info annotations omitted");
  assert.equal(places.toNode("PromQL info: x (1:3)"), undefined);
});
