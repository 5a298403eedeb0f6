import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import type { Expr } from "../../src/promql/syntax/ast.ts";
import {
  DEFAULT_PARSE_OPTIONS,
  type ParseOptions,
  parseExpr,
} from "../../src/promql/syntax/parser.ts";

const ALL: ParseOptions = { experimentalFunctions: ["all"] };

function refused(input: string, message: string, options = DEFAULT_PARSE_OPTIONS): void {
  assert.throws(
    () => parseExpr(input, options),
    (error) => {
      assert.ok(error instanceof OpError, String(error));
      assert.equal(error.message, message, input);
      assert.equal(error.code, "bad-data");
      return true;
    },
  );
}

/** The tree as text with all parentheses, for questions of precedence. */
function shape(expr: Expr): string {
  switch (expr.kind) {
    case "number":
      return String(expr.value);
    case "string":
      return JSON.stringify(expr.value);
    case "paren":
      return shape(expr.expr);
    case "unary":
      return `(${expr.op}${shape(expr.expr)})`;
    case "binary":
      return `(${shape(expr.left)} ${expr.op} ${shape(expr.right)})`;
    case "vector-selector": {
      const at =
        expr.at === undefined ? "" : `@${expr.at.kind === "time" ? expr.at.timeMs : expr.at.kind}`;
      const offset = expr.offsetMs === 0 ? "" : `~${expr.offsetMs}`;
      return `${expr.matchers.map(({ name, type, value }) => (name === "__name__" ? value : name + type + value)).join(",")}${offset}${at}`;
    }
    case "matrix-selector":
      return `${shape(expr.selector)}[${expr.rangeMs}]`;
    case "subquery":
      return `${shape(expr.expr)}[${expr.rangeMs}:${expr.stepMs}]~${expr.offsetMs}`;
    case "aggregate":
      return `${expr.op}${expr.without ? "-" : ""}{${expr.grouping.join()}}(${shape(expr.expr)})`;
    case "call":
      return `${expr.name}(${expr.args.map(shape).join()})`;
  }
}

function parsed(input: string, wanted: string): void {
  assert.equal(shape(parseExpr(input, ALL)), wanted, input);
}

test("precedence and associativity", () => {
  parsed("a + b * c", "(a + (b * c))");
  parsed("a - b - c", "((a - b) - c)");
  parsed("a ^ b ^ c", "(a ^ (b ^ c))");
  parsed("-2 ^ 2", "(-(2 ^ 2))");
  parsed("2 ^ -1 * 3", "((2 ^ (-1)) * 3)");
  parsed("-a * b", "((-a) * b)");
  parsed("1 - -1", "(1 - (-1))");
  parsed("a or b and c", "(a or (b and c))");
  parsed("a and b or c unless d", "((a and b) or (c unless d))");
  parsed("a == b + c", "(a == (b + c))");
  parsed("a atan2 b * c", "((a atan2 b) * c)");
  parsed("(a + b) * c", "((a + b) * c)");
});

test("offset, @ and ranges hold on to the selector before them", () => {
  parsed("a + b offset 5m * c", "(a + (b~300000 * c))");
  parsed("-a @ 10", "(-a@10000)");
  parsed("a @ 1 offset -1s + b offset 2s @ end()", "(a~-1000@1000 + b~2000@end)");
  parsed("sum(a) + rate(b[5m] offset 1m)", "(sum{}(a) + rate(b~60000[300000]))");
  parsed(
    "max_over_time((a + b)[1h:5m] offset 1d)",
    "max_over_time((a + b)[3600000:300000]~86400000)",
  );
  parsed("rate(a[1h] @ start())", "rate(a@start[3600000])");
  parsed("count_over_time(a[30])", "count_over_time(a[30000])");
});

test("literals", () => {
  parsed("1e3", "1000");
  parsed("0x1F", "31");
  parsed("017", "15");
  parsed("1_000.5", "1000.5");
  parsed("2.", "2");
  parsed("1./4.", "(1 / 4)");
  parsed(".5", "0.5");
  parsed("1h30m", "5400");
  parsed("inf + NaN", "(Infinity + NaN)");
  parsed(String.raw`"a\n\x41\u00e9\101"`, JSON.stringify("a\nAéA"));
  parsed("`a\\n`", JSON.stringify("a\\n"));
  parsed(`'it"s'`, JSON.stringify('it"s'));
});

test("selectors, aggregations, comments", () => {
  parsed(`{"a.b", "c.d"!="e", f=~"g.*"}`, "a.b,c.d!=e,f=~g.*");
  parsed(`sum by (b, a, "c d") (x)`, "sum{a,b,c d}(x)");
  parsed("SUM(x) WITHOUT (y,)", "sum-{y}(x)");
  parsed("topk(3, x) # the rest is silence", "topk{}(x)");
  parsed("# before\nx\n  # between\n+ y", "(x + y)");
  parsed("job:rate:sum", "job:rate:sum");
});

test("experimental features are refused unless enabled, and the error names the setting", () => {
  const cases = [
    ["mad_over_time(a[5m])", "mad_over_time", '1:1: parse error: function "mad_over_time" is'],
    ["step()", "step", '1:1: parse error: function "step" is'],
    ["limitk(1, a)", "limitk", "1:1: parse error: limitk() is experimental and"],
    ["a smoothed", "smoothed", "1:1: parse error: smoothed modifier is experimental and"],
    ["a[5m] anchored", "anchored", "1:1: parse error: anchored modifier is experimental and"],
    ["a + fill(0) b", "fill", "1:5: parse error: binop fill modifiers are experimental and"],
  ] as const;
  for (const [query, name, start] of cases) {
    refused(
      query,
      `${start} not enabled: add ${name} to the tenant's enabled_promql_experimental_functions (-query-frontend.enabled-promql-experimental-functions)`,
    );
    parseExpr(query, { experimentalFunctions: [name] });
  }
  parseExpr("first_over_time(a[max_of(step(), 5m * 2)]) </ 1");
  parsed("mad_over_time(a[5m])", "mad_over_time(a[300000])");
  parsed("a[5m * 2 - 1m]", "a[540000]");
  parsed("a offset (1m + 1s)", "a~61000");
  parsed("a offset -(2 ^ 3)", "a~-8000");
  // A literal is all of an offset, unless parentheses begin it.
  parsed("a offset 5m + 3", "(a~300000 + 3)");
  parsed("a offset (5m) + 3", "a~303000");
  refused("a[1m - 1m]", "2:9: duration must be greater than 0", ALL);
  refused("a[1m:5m / (1 - 1)]", "5:16: division by zero", ALL);
  const one: ParseOptions = { experimentalFunctions: ["limitk"] };
  assert.equal(parseExpr("limitk(1, a)", one).kind, "aggregate");
  assert.throws(
    () => parseExpr("mad_over_time(a[5m])", one),
    /"mad_over_time" is not enabled: add/,
  );
});

test("deep nesting is refused, not fatal", () => {
  const refusal = /^OpError: 1:\d+: parse error: expression is nested too deeply$/;
  const chain = (length: number) => Array.from({ length }, () => "a").join("+");
  for (const deep of [
    `${"(".repeat(10_000)}a${")".repeat(10_000)}`,
    `${"-".repeat(10_000)}a`,
    `${"abs(".repeat(10_000)}a${")".repeat(10_000)}`,
    `a[${"(".repeat(10_000)}5m${")".repeat(10_000)}]`,
    `a[${"-".repeat(10_000)}5m]`,
    chain(10_000),
  ]) {
    assert.throws(() => parseExpr(deep, ALL), refusal);
  }
  assert.equal(parseExpr(chain(900)).kind, "binary");
});

test("a foreign character is reported where it stands", async () => {
  const tokens = [
    "sum",
    "(",
    "rate",
    "(",
    "a",
    "{",
    "b",
    "=",
    '"c"',
    "}",
    "[",
    "5m",
    "]",
    ")",
    ")",
    "+",
    "1",
  ];
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: tokens.length }), (at) => {
      const before = tokens.slice(0, at).join(" ");
      const input = `${before} ~ ${tokens.slice(at).join(" ")}`;
      const column = before.length + 2;
      assert.throws(
        () => parseExpr(input),
        new RegExp(`^OpError: 1:${column}: parse error: unexpected`),
      );
    }),
  );
});

test("any text is a tree or an OpError", async () => {
  const words = fc.constantFrom(
    ..."sum by ( ) [ ] { } , : 5m 1 a b offset @ start() == + - ^ and on \" ' ` # bool rate without =~".split(
      " ",
    ),
  );
  const text = fc.oneof(
    fc.string(),
    fc.array(words, { maxLength: 12 }).map((list) => list.join(" ")),
  );
  await fc.assert(
    fc.property(text, (input) => {
      try {
        parseExpr(input, ALL);
      } catch (error) {
        assert.ok(error instanceof OpError, `${input}: ${String(error)}`);
      }
    }),
    { numRuns: 1000 },
  );
});
