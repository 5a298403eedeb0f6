import assert from "node:assert/strict";
import { test } from "node:test";
import { querierOptions } from "../../src/app/options.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Assignment } from "../../src/ruler/inputs.ts";
import { planGroup } from "../../src/ruler/plan.ts";
import { storedGroup } from "../../src/ruler/store/source.ts";
import { groupOf } from "./fixture.ts";

const CONFIG = defaultConfig();

/** Each group has rules by their names. Returns the groups whose owners they get. */
function leaders(groups: Record<string, Record<string, string>>, isCorrected = true): string {
  const plans = Object.entries(groups).map(([name, exprs]) => {
    const rules = Object.entries(exprs).map(([record, expr]) => ({
      record,
      expr,
      labels: { of: name },
    }));
    return planGroup(storedGroup("t", "ns", groupOf({ name, rules })), CONFIG.limits, 60_000);
  });
  const ids = plans.map(({ stored }) => stored.id);
  const rulerOf = (id: string) => plans[ids.indexOf(id)]?.stored.name;
  const evaluation = isCorrected ? querierOptions(CONFIG) : undefined;
  const assignment = new Assignment(ids, rulerOf, () => plans, 0, evaluation);
  return ids.map((id) => assignment.ownerOf(id)).join("");
}

test("the groups of a circle have one owner, and so have circles that share a group", () => {
  assert.equal(leaders({ c: { x: "y" }, b: { y: "z" }, a: { z: "x" }, d: { w: "x" } }), "aaad");
  assert.equal(leaders({ a: { x: "y" }, b: { y: "x", v: "w" }, c: { w: "v" } }), "aaa");
  assert.equal(leaders({ a: { x: 'count({job="j"})' }, b: { y: "x" }, c: { z: "up" } }), "aac");
});

test("groups keep their own owners if their rules form no circle, or while nothing is corrected", () => {
  assert.equal(leaders({ a: { x: "up", z: "y" }, b: { y: "x" } }), "ab");
  assert.equal(leaders({ a: { x: 'y{of="c"}' }, b: { y: "x" } }), "ab");
  assert.equal(leaders({ a: { x: "y" }, b: { y: "x" } }, false), "ab");
});
