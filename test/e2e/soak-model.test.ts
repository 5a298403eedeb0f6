import assert from "node:assert/strict";
import { test } from "node:test";
import { compare, type Family, membersOf } from "../../e2e/soak/model.ts";

test("the soak's comparison notices each way an answer can be wrong", () => {
  const family: Family = {
    tenant: "a",
    name: "m",
    first: 1,
    count: 2,
    labels: () => ({ job: "j" }),
    timesMs: [5000],
  };
  const one = { metric: { __name__: "m", id: "1", job: "j" }, values: [[5, "1000005.5"]] } as const;
  const two = { metric: { __name__: "m", id: "2", job: "j" }, values: [[5, "2000005.5"]] } as const;
  compare([two, one], membersOf(family));
  for (const wrong of [
    [one],
    [one, two, two],
    [one, { ...two, values: one.values }],
    [one, { ...two, values: [] }],
    [one, { ...two, values: [[6, "2000005.5"]] as const }],
    [one, { ...two, metric: { ...two.metric, __name__: "up" } }],
    [one, { ...two, metric: { ...two.metric, extra: "x" } }],
  ]) {
    assert.throws(() => compare(wrong, membersOf(family)), assert.AssertionError);
  }
});
