import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "yaml";
import type { MetricRelabelConfig } from "../../src/model/limits.ts";
import { compileRelabel } from "../../src/model/relabel.ts";
import { dropRules } from "../../src/usage/drop-rule.ts";
import { SEED } from "../testkit/seed.ts";

function dropped(names: readonly string[], candidates: readonly string[]): string[] {
  const relabel = compileRelabel(parse(dropRules(names)) as MetricRelabelConfig[], "utf8");
  return candidates.filter((name) => !relabel(new Map([["__name__", name]])));
}

test("the rule drops exactly its names, whatever they contain", async () => {
  const awkward = fc.constantFrom(
    ...Array.from("a.|*\\'\"$#{}()[]^ \n\r\t\0\u0085\u00a0\u2028\ufeffé😀"),
  );
  const unit = fc.oneof(awkward, fc.string({ unit: "binary", minLength: 1, maxLength: 1 }));
  const names = fc.array(fc.string({ unit, minLength: 1, maxLength: 6 }), {
    minLength: 1,
    maxLength: 4,
  });
  const property = fc.property(names, names, (listed, others) => {
    const near = listed.flatMap((name) => [`${name}x`, `x${name}`, name.replaceAll(".", "x")]);
    const all = [...listed, ...others, ...near];
    assert.deepEqual(
      dropped(listed, all),
      all.filter((name) => listed.includes(name)),
    );
    assert.doesNotMatch(dropRules(listed), /\$/);
  });
  await fc.assert(property, { seed: SEED, numRuns: 25 });
});

test("ordinary names stay readable, and long lists are split", () => {
  assert.equal(
    dropRules(["job:up:sum", "http.größe"]),
    "- source_labels: [__name__]\n  regex: 'job:up:sum|http\\.größe'\n  action: drop\n",
  );
  const names = Array.from({ length: 12 }, (_, i) => `${i}_${"x".repeat(400)}`);
  assert.equal(dropRules(names).match(/action/g)?.length, 2);
  assert.deepEqual(dropped(names, [...names, "up"]), names);
});
