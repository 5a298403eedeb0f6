import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { AGGREGATE_OPS, type Expr } from "../../src/promql/syntax/ast.ts";
import { type ParseOptions, parseExpr } from "../../src/promql/syntax/parser.ts";
import { printLine, printPretty, signedNumber } from "../../src/promql/syntax/printer.ts";

const ALL: ParseOptions = { experimentalFunctions: ["all"] };

test("one line", () => {
  for (const [query, wanted = query] of [
    ['"\\ufffd"'],
    ["sum by() (up)", "sum(up)"],
    ["sum(up) by (job,  a)", "sum by (job, a) (up)"],
    ["sum without() (up)", "sum without () (up)"],
    ['sum by("a.b", "c") (up)', 'sum by ("a.b", c) (up)'],
    ["topk(5, up)"],
    ["a - ignoring() c", "a - c"],
    ["a - on(b) group_left c", "a - on (b) group_left () c"],
    ['a * on("b.c") group_right("d.e") c', 'a * on ("b.c") group_right ("d.e") c'],
    // What follows is `a - c` in Prometheus 3.5, which is another question.
    ["a - ignoring() group_left c", "a - ignoring () group_left () c"],
    ["a >bool b", "a > bool b"],
    ["a AND b", "a and b"],
    ["a offset 7m @ 10", "a @ 10.000 offset 7m"],
    ["a[90s] @ start() offset -8d", "a[1m30s] @ start() offset -8d"],
    // Prometheus prints `a[0s]`, which it cannot parse.
    ["a[1e-4]", "a[0.0001]"],
    ["a[0.0009:1m]", "a[0.0001:1m]"],
    ["rate(a[5m])[1h:] offset 2w", "rate(a[5m])[1h:] offset 2w"],
    ['b{z="1", a!~"x|y", }', 'b{a!~"x|y",z="1"}'],
    ['{__name__="a"}'],
    ['{"a b", c="d"}', '{__name__="a b",c="d"}'],
    ['{"a.b"="c", "_0"="1"}', '{"a.b"="c",_0="1"}'],
    ["'it''s'".replace("''", "\\'"), '"it\'s"'],
    ['"\\u00e9\\x07\\u200b"', '"é\\a\\u200b"'],
    ["1e3 + 0x1f + 1_000.50", "1000 + 31 + 1000.5"],
    ["1e-7 * -Inf", "0.0000001 * -Inf"],
    ["- 1 + - - 2", "-1 + 2"],
    ["-1h30m ^ 2", "-1h30m ^ 2"],
    ["# what\n  (1)", "(1)"],
  ] as const) {
    assert.equal(printLine(parseExpr(query)), wanted, query);
  }
});

test("what is longer than a hundred bytes is taken apart, and only that", () => {
  const name = "a".repeat(94);
  assert.equal(printPretty(parseExpr(`sum(${name}1)`)), `sum(${name}1)`);
  assert.equal(printPretty(parseExpr(`sum(${name}12)`)), `sum(\n  ${name}12\n)`);
  // Bytes, not characters.
  const accents = "é".repeat(47);
  assert.equal(printPretty(parseExpr(`f{a="${accents}1"}`)), `f{a="${accents}1"}`);
  assert.equal(printPretty(parseExpr(`abs(f{a="${accents}"})`)), `abs(\n  f{a="${accents}"}\n)`);
});

test("every kind of expression in lines", () => {
  const query = `
    -histogram_quantile(0.99, sum by (le, cluster) (rate(request_duration_seconds_bucket_with_quite_a_long_name{cluster="one", job="api-gateway"}[5m:15s])))
    > bool on (cluster) group_left (owner)
    (topk(3, max_over_time(latency_objective_seconds_of_all{environment="production", tier="frontend", region="eu"}[1h])) or vector(1))`;
  assert.equal(
    printPretty(parseExpr(query)),
    `  -histogram_quantile(
    0.99,
    sum by (le, cluster) (
      rate(
request_duration_seconds_bucket_with_quite_a_long_name{cluster="one",job="api-gateway"}[5m:15s]
      )
    )
  )
> bool on (cluster) group_left (owner)
  (
      topk(
        3,
        max_over_time(
          latency_objective_seconds_of_all{environment="production",region="eu",tier="frontend"}[1h]
        )
      )
    or
      vector(1)
  )`,
  );
});

test("printing and parsing again gives the same expression [slow]", async () => {
  await fc.assert(
    fc.property(vector, (text) => {
      const expr = parseExpr(text, ALL);
      const line = printLine(expr);
      assert.deepEqual(meaning(parseExpr(line, ALL)), meaning(expr), line);
      const pretty = printPretty(expr);
      assert.deepEqual(meaning(parseExpr(pretty, ALL)), meaning(expr), pretty);
      assert.equal(printPretty(parseExpr(pretty, ALL)), pretty);
    }),
    { numRuns: 500 },
  );
});

test("a deep expression costs no more than its text, and an absurd one is refused", () => {
  const deep = `${"(".repeat(900)}up${")".repeat(900)}`;
  assert.equal(printLine(parseExpr(deep)), deep);
  assert.equal(printPretty(parseExpr(deep)).length > 900 * 900, true);
  const wide = `${"abs(".repeat(900)}label_join(up, "a", "b"${', "c"'.repeat(20_000)})${")".repeat(900)}`;
  assert.throws(
    () => printPretty(parseExpr(wide)),
    (error) => error instanceof OpError && error.code === "bad-data",
  );
});

/** The tree without its places in the text, and with what Prometheus takes for the same. */
function meaning(expr: Expr): unknown {
  const plain = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(plain);
    if (typeof value !== "object" || value === null) return value;
    const node = value as Expr;
    const literal = node.kind === undefined ? undefined : signedNumber(node);
    const members = Object.entries(literal ?? node).filter(
      ([name]) => name !== "from" && name !== "to",
    );
    const matchers = members.find(([name]) => name === "matchers");
    if (matchers !== undefined) {
      matchers[1] = (matchers[1] as unknown[]).map((matcher) => JSON.stringify(matcher)).sort();
    }
    return Object.fromEntries(members.map(([name, member]) => [name, plain(member)]));
  };
  return plain(expr);
}

const labelName = fc.constantFrom("job", "instance", '"a.b"', '"ü b"', "by", '"colon:name"');
const names = fc.array(labelName, { maxLength: 3 }).map((list) => [...new Set(list)].join(", "));
const duration = fc.constantFrom("5m", "90s", "1h30m", "8d", "2w", "1y", "1ms", "86400", "0.5");
const offset = fc.oneof(
  fc.constant(""),
  duration.map((text) => ` offset ${text}`),
  duration.map((text) => ` offset -${text}`),
);
const at = fc.constantFrom("", "", " @ 12.345", " @ start()", " @ end()", " @ -1");
const text = fc.string({ unit: "binary", maxLength: 6 }).map((value) =>
  JSON.stringify(value)
    .replaceAll(/\\u(d[89a-f]..)/g, "x")
    .replaceAll("\ufffd", "\\ufffd"),
);
const matcher = fc
  .tuple(labelName, fc.constantFrom("=", "!="), text)
  .map((parts) => parts.join(""));
const selector = fc.oneof(
  fc.constantFrom("up", "a:b", "sum", "some_metric_with_a_long_name_that_fills_the_line_soon"),
  fc.array(matcher, { minLength: 1, maxLength: 4 }).map((list) => `up{${list.join()}}`),
  fc.array(matcher, { maxLength: 2 }).map((list) => `{${['"ü.x"', ...list].join()}}`),
);
/** Not infinity: Prometheus prints it with a sign, which in `+Inf ^ 2` is that of the power. */
const number = fc.oneof(
  fc.double().map((value) => (Number.isFinite(value) ? String(value) : "NaN")),
  fc.constantFrom("5m", "0x1F", "1e300", "-1", "- 2", "+3"),
);

const { vector } = fc.letrec<{ vector: string; range: string; scalar: string }>((tie) => ({
  scalar: fc.oneof(
    { maxDepth: 4, depthIdentifier: "expr" },
    number,
    fc
      .tuple(tie("scalar"), fc.constantFrom("+", "^", "%", "atan2"), tie("scalar"))
      .map((parts) => parts.join(" ")),
    tie("vector").map((inner) => `scalar(${inner})`),
    tie("scalar").map((inner) => `-(${inner})`),
  ),
  range: fc.oneof(
    { maxDepth: 4, depthIdentifier: "expr" },
    fc
      .tuple(selector, duration, at, offset)
      .map(([name, range, ...rest]) => `${name}[${range}]${rest.join("")}`),
    fc
      .tuple(tie("vector"), duration, fc.option(duration, { nil: "" }), at, offset)
      .map(([inner, range, step, ...rest]) => `(${inner})[${range}:${step}]${rest.join("")}`),
  ),
  vector: fc.oneof(
    { maxDepth: 4, depthIdentifier: "expr" },
    fc.tuple(selector, at, offset).map((parts) => parts.join("")),
    tie("vector").map((inner) => `(${inner})`),
    tie("vector").map((inner) => `-${inner}`),
    fc
      .tuple(tie("scalar"), fc.constantFrom("*", "^", "> bool", "=="), tie("vector"))
      .map((parts) => `(${parts.join(" ")})`),
    fc
      .tuple(
        tie("vector"),
        fc.constantFrom("+", "<", "== bool", "^"),
        fc.constantFrom("on", "ignoring"),
        names,
        fc.constantFrom("", "group_left ()", "group_right ()", "group_left (x)"),
        tie("vector"),
      )
      .map(
        ([left, op, how, list, group, right]) => `${left} ${op} ${how} (${list}) ${group} ${right}`,
      ),
    fc
      .tuple(tie("vector"), fc.constantFrom("and", "or", "unless"), tie("vector"))
      .map((parts) => parts.join(" ")),
    fc
      .tuple(
        fc.constantFrom(...AGGREGATE_OPS),
        fc.constantFrom("by", "without"),
        names,
        tie("vector"),
        tie("scalar"),
      )
      .map(([op, how, list, inner, scalar]) => {
        const parameters: Readonly<Record<string, string>> = {
          topk: scalar,
          bottomk: scalar,
          quantile: scalar,
          limitk: scalar,
          limit_ratio: scalar,
          count_values: '"x"',
        };
        const parameter = parameters[op] === undefined ? "" : `${parameters[op]}, `;
        return `${op} ${how} (${list}) (${parameter}${inner})`;
      }),
    tie("range").map((inner) => `rate(${inner})`),
    tie("vector").map((inner) => `label_replace(${inner}, "a", "$1", "b", "(.*)")`),
    fc.tuple(tie("scalar"), tie("range")).map(([q, inner]) => `quantile_over_time(${q}, ${inner})`),
  ),
}));
