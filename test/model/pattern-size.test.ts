import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { RE2JS } from "re2js";
import { patternSize } from "../../src/model/pattern-size.ts";

test("the size of a pattern", () => {
  const sizes = {
    "": 0,
    abc: 3,
    "a{1000}": 1000,
    "(ab){3}c": 13,
    "(a{10}b){10}": 130,
    "(a{2,30}){2,}": 64,
    "a{,5}": 5,
    "a\\{5}": 4,
    "a{x}": 4,
    "((((": 8,
    "))))": 0,
  };
  const measured = Object.keys(sizes).map((pattern) => [pattern, patternSize(pattern)]);
  assert.deepEqual(Object.fromEntries(measured), sizes);
});

const { pattern } = fc.letrec<{ pattern: string }>((tie) => ({
  pattern: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom("a", ".", "\\d", "é", "^", "$", "\\pL", "\\{", "[a-c]", "[^x{3}]"),
    fc.tuple(tie("pattern"), tie("pattern")).map(([left, right]) => left + right),
    fc.tuple(tie("pattern"), tie("pattern")).map(([left, right]) => `(?:${left}|${right})`),
    fc
      .tuple(tie("pattern"), fc.constantFrom("*", "+", "?", "{3}", "{2,5}", "{4,}", "{0,9}"))
      .map(([inner, times]) => `(${inner})${times}`),
  ),
}));

test("is not far below what the engine makes of it [slow]", async () => {
  await fc.assert(
    fc.property(pattern, (text) => {
      let regex: RE2JS;
      try {
        regex = RE2JS.compile(text);
      } catch {
        return;
      }
      assert.ok(regex.programSize() <= 4 * patternSize(text) + 10, `${regex.programSize()}`);
    }),
    { numRuns: 3000 },
  );
});

test("a wide range that ignores case counts by its width: each of its characters is folded", () => {
  for (const flags of ["(?i)", "(?si:a)"]) {
    for (const range of ["[A-\\x{1e900}]", "[^A-\u{1e900}]"])
      assert.ok(patternSize(flags + range.repeat(30)) > 32_768, flags + range);
  }
  assert.ok(patternSize("[A-\\x{1e900}]") < 20);
  assert.ok(patternSize("(?i)[a-z0-9][а-я]") < 50);
});
